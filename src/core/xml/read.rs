//! XML parser with source positions. Input is untrusted: entity definitions are rejected, only the
//! predefined entities are accepted, and every dimension of a document is bounded.

use quick_xml::{
    Reader,
    events::{BytesStart, Event},
};

use crate::terms::encoding::{self, REPLACEMENT};

use super::{
    Element, Node,
    characters::{forbidden, is_allowed, replace_forbidden},
    element::push_value,
    shape::{Shape, ShapeTrie},
};

/// Parser limits and options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size in bytes.
    pub bytes: usize,
    /// Maximum nesting depth.
    pub depth: usize,
    /// Maximum total number of elements.
    pub elements: usize,
    /// Maximum number of attributes per element.
    pub attributes: usize,
    /// Whether to keep text between elements. A CIB has no meaningful text.
    pub keep_text: bool,
    /// Whether to skip a DOCTYPE instead of rejecting it. A DOCTYPE that defines entities is always
    /// rejected.
    pub allow_doctype: bool,
    /// Whether to replace forbidden characters with U+FFFD instead of rejecting them.
    pub mend_characters: bool,
}

impl Limits {
    /// Limits for a CIB or CIB fragment from an external source.
    pub const CIB: Limits = Limits {
        bytes: 64 << 20,
        depth: 128,
        elements: 2_000_000,
        attributes: 256,
        keep_text: false,
        allow_doctype: false,
        mend_characters: false,
    };

    /// Larger limits for data that Systole wrote. Forbidden characters are replaced, not rejected:
    /// release 0.1.0 stored agent output verbatim, so its logs and messages contain them, and
    /// rejecting them would make a node's log unreadable. Earlier releases also stored documents
    /// that exceed the depth and attribute limits of [`Limits::CIB`].
    pub const STORED: Limits = Limits {
        bytes: 1 << 30,
        depth: 512,
        elements: 50_000_000,
        attributes: 8_192,
        mend_characters: true,
        ..Limits::CIB
    };

    /// Limits for agent metadata. Keeps text and allows the DOCTYPE that most agents print.
    pub const METADATA: Limits = Limits {
        bytes: 4 << 20,
        elements: 50_000,
        keep_text: true,
        allow_doctype: true,
        ..Limits::CIB
    };
}

impl Default for Limits {
    fn default() -> Self {
        Limits::CIB
    }
}

/// A parse error and its position. Lines and columns start at 1; columns count characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {problem}")]
pub struct ReadError {
    /// Line.
    pub line: u32,
    /// Column.
    pub column: u32,
    /// The cause.
    pub problem: Problem,
}

/// The cause of a parse error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages are the documentation")]
pub enum Problem {
    #[error("the document has {0} bytes, more than the {1} allowed")]
    TooBig(usize, usize),
    #[error("elements are nested more than {0} deep")]
    TooDeep(usize),
    #[error("more than {0} elements")]
    TooManyElements(usize),
    #[error("<{0}> has more than {1} attributes")]
    TooManyAttributes(String, usize),
    #[error("a document type (DTD) is not accepted; remove the <!DOCTYPE> line")]
    Doctype,
    #[error(
        "entity &{0}; is not accepted; only &amp; &lt; &gt; &quot; &apos; and character references are"
    )]
    Entity(String),
    #[error("&{0}; is not a valid XML character")]
    CharacterReference(String),
    #[error("unescaped & character; write &amp;")]
    BareAmpersand,
    #[error("character U+{0:04X} is not allowed in XML")]
    Character(u32),
    #[error(
        "not UTF-8 or the declared encoding; if it is Latin-1, declare that in the first line: <?xml version=\"1.0\" \
         encoding=\"ISO-8859-1\"?>"
    )]
    Encoding,
    #[error("encoding {0} is not supported; convert the document to UTF-8")]
    UnknownEncoding(String),
    #[error("`{0}` is not a valid XML name")]
    Name(String),
    #[error("attribute {0} of <{1}> is given twice")]
    DuplicateAttribute(String, String),
    #[error("unescaped < in the value of attribute {0}; write &lt;")]
    BareLess(String),
    #[error("mismatched end tag: found </{found}>, expected </{expected}>")]
    Mismatched { expected: String, found: String },
    #[error("</{0}> has no matching start tag")]
    Unopened(String),
    #[error("<{0}>, opened on line {1}, is not closed")]
    Unclosed(String, u32),
    #[error("the document has more than one root element")]
    SecondRoot,
    #[error("text is not allowed outside the root element")]
    OutsideText,
    #[error("the document has no root element")]
    Empty,
    #[error("{0}")]
    Syntax(String),
}

/// Parses a document.
pub fn parse(text: impl AsRef<[u8]>, limits: &Limits) -> Result<Element, ReadError> {
    let bytes = text.as_ref();
    if bytes.len() > limits.bytes {
        let problem = Problem::TooBig(bytes.len(), limits.bytes);
        return Err(ReadError {
            line: 1,
            column: 1,
            problem,
        });
    }
    let read = encoding::read(bytes).map_err(|it| locate("", 0, Problem::UnknownEncoding(it.0)))?;
    let text = &*read.text;
    if read.is_lossy
        && let Some(at) = find_undecodable(text)
    {
        return Err(locate(text, at, Problem::Encoding));
    }
    if limits.mend_characters {
        return Parser::new(&replace_forbidden(text), limits).run();
    }
    Parser::new(text, limits).run()
}

/// Returns the offset of the first replaced byte that is not in a comment.
pub fn find_undecodable(text: &str) -> Option<usize> {
    let mut reader = Reader::from_str(text);
    loop {
        let start = offset(reader.buffer_position());
        let end = match reader.read_event() {
            Ok(Event::Comment(_)) => continue,
            Ok(Event::Eof) => return None,
            Err(_) => return text.get(start..)?.find(REPLACEMENT).map(|at| start + at),
            Ok(_) => offset(reader.buffer_position()),
        };
        if let Some(at) = text.get(start..end).and_then(|it| it.find(REPLACEMENT)) {
            return Some(start + at);
        }
    }
}

struct Parser<'a> {
    text: &'a str,
    limits: &'a Limits,
    shapes: ShapeTrie,
    open: Vec<OpenElement>,
    root: Option<Element>,
    elements: usize,
    /// The last offset whose line number was computed, and that line.
    last_position: (usize, u32),
    scratch: String,
    values: String,
}

/// An element whose end tag has not been seen yet.
struct OpenElement {
    shape: std::sync::Arc<Shape>,
    values: Box<str>,
    nodes: Vec<Node>,
    line: u32,
}

/// A problem and its byte offset.
type ProblemAt = (usize, Problem);

impl<'a> Parser<'a> {
    fn new(text: &'a str, limits: &'a Limits) -> Self {
        Self {
            text,
            limits,
            shapes: ShapeTrie::default(),
            open: Vec::new(),
            root: None,
            elements: 0,
            last_position: (0, 1),
            scratch: String::new(),
            values: String::new(),
        }
    }

    fn run(mut self) -> Result<Element, ReadError> {
        let mut reader = Reader::from_str(self.text);
        let config = reader.config_mut();
        config.check_end_names = false;
        config.allow_unmatched_ends = true;
        config.check_comments = true;
        config.allow_dangling_amp = true;
        loop {
            let start = offset(reader.buffer_position());
            let event = match reader.read_event() {
                Ok(event) => event,
                Err(error) => {
                    let at = offset(reader.error_position());
                    let cause = std::error::Error::source(&error).unwrap_or(&error);
                    return Err(locate(self.text, at, Problem::Syntax(cause.to_string())));
                }
            };
            match self.handle_event(event, start) {
                Ok(true) => break,
                Ok(false) => {}
                Err((at, problem)) => return Err(locate(self.text, at, problem)),
            }
        }
        self.root
            .ok_or_else(|| locate(self.text, self.text.len(), Problem::Empty))
    }

    /// Handles one event that starts at this offset. Returns true at the end of input.
    fn handle_event(&mut self, event: Event<'_>, start: usize) -> Result<bool, ProblemAt> {
        match event {
            Event::Start(tag) => {
                let open = self.open_element(&tag, start)?;
                self.open.push(open);
            }
            Event::Empty(tag) => {
                let open = self.open_element(&tag, start)?;
                self.close_element(open);
            }
            Event::End(tag) => {
                let found = tag.name().as_ref().trim_end().to_owned();
                let Some(open) = self.open.pop() else {
                    return Err((start, Problem::Unopened(found)));
                };
                if *open.shape.tag != *found {
                    let expected = open.shape.tag.to_string();
                    return Err((start, Problem::Mismatched { expected, found }));
                }
                self.close_element(open);
            }
            Event::Text(text) => self.handle_text(&text, start)?,
            Event::CData(text) => self.push_text(&text, start)?,
            Event::GeneralRef(reference) => {
                self.scratch.clear();
                let mut decoded = std::mem::take(&mut self.scratch);
                decode_reference(&reference, &mut decoded).map_err(|problem| (start, problem))?;
                let result = self.push_text(&decoded, start);
                self.scratch = decoded;
                result?;
            }
            Event::Comment(text) => {
                check_characters(&text).map_err(|(at, problem)| (start + 4 + at, problem))?;
                if let Some(open) = self.open.last_mut() {
                    open.nodes.push(Node::comment(&text));
                }
            }
            Event::Decl(_) => {
                if start != 0 {
                    return Err((start, Problem::Syntax("<?xml?> must come first".into())));
                }
            }
            Event::DocType(text) => {
                // Entities allow expansion attacks. Other DTD declarations do not affect the
                // content.
                let with_entities = text.contains("<!ENTITY") || text.contains('%');
                let in_place = self.root.is_none() && self.open.is_empty();
                if !self.limits.allow_doctype || with_entities || !in_place {
                    return Err((start, Problem::Doctype));
                }
            }
            Event::PI(_) => {}
            Event::Eof => {
                if let Some(open) = self.open.last() {
                    let problem = Problem::Unclosed(open.shape.tag.to_string(), open.line);
                    return Err((start, problem));
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn open_element(
        &mut self,
        tag: &BytesStart<'_>,
        start: usize,
    ) -> Result<OpenElement, ProblemAt> {
        if self.open.is_empty() && self.root.is_some() {
            return Err((start, Problem::SecondRoot));
        }
        if self.open.len() >= self.limits.depth {
            return Err((start, Problem::TooDeep(self.limits.depth)));
        }
        self.elements += 1;
        if self.elements > self.limits.elements {
            return Err((start, Problem::TooManyElements(self.limits.elements)));
        }
        let name = tag.name();
        let name = name.as_ref();
        let mut position = match self.shapes.tag(name) {
            Some(known) => known,
            None => {
                check_name(name).map_err(|problem| (start + 1, problem))?;
                self.shapes.add_tag(name)
            }
        };
        self.values.clear();
        // Skip quick-xml's duplicate attribute check: names are checked once, when they are added
        // to the shape trie.
        for (count, attribute) in tag.attributes().with_checks(false).enumerate() {
            let attribute =
                attribute.map_err(|error| (start + 1, attribute_problem(tag, error)))?;
            if count >= self.limits.attributes {
                let problem = Problem::TooManyAttributes(name.into(), self.limits.attributes);
                return Err((start, problem));
            }
            let key = attribute.key;
            let key = key.as_ref();
            let at = self.offset_of(key).unwrap_or(start);
            position = match self.shapes.attribute(position, key) {
                Some(known) => known,
                None => {
                    check_name(key).map_err(|problem| (at, problem))?;
                    if self.shapes.has(position, key) {
                        let problem = Problem::DuplicateAttribute(key.into(), name.into());
                        return Err((start + 1, problem));
                    }
                    self.shapes.add_attribute(position, key)
                }
            };
            let raw: &str = &attribute.value;
            if is_plain(raw) {
                push_value(&mut self.values, raw);
            } else {
                let at = self.offset_of(raw).unwrap_or(at);
                self.scratch.clear();
                decode_value(raw, key, &mut self.scratch)
                    .map_err(|(inside, problem)| (at + inside, problem))?;
                push_value(&mut self.values, &self.scratch);
            }
        }
        let shape = self.shapes.shape(position);
        let line = self.line_at(start);
        Ok(OpenElement {
            shape,
            values: self.values.as_str().into(),
            nodes: Vec::new(),
            line,
        })
    }

    fn close_element(&mut self, mut open: OpenElement) {
        open.nodes.shrink_to_fit();
        let element = Element::assemble(open.shape, open.values, open.nodes, open.line);
        match self.open.last_mut() {
            Some(parent) => parent.nodes.push(Node::Element(element)),
            None => self.root = Some(element),
        }
    }

    fn handle_text(&mut self, raw: &str, start: usize) -> Result<(), ProblemAt> {
        if raw.bytes().all(|b| b.is_ascii_whitespace()) {
            return Ok(());
        }
        if let Some(at) = raw.find('&') {
            return Err((start + at, Problem::BareAmpersand));
        }
        self.push_text(raw, start)
    }

    fn push_text(&mut self, text: &str, start: usize) -> Result<(), ProblemAt> {
        check_characters(text).map_err(|(at, problem)| (start + at, problem))?;
        let Some(open) = self.open.last_mut() else {
            return Err((start, Problem::OutsideText));
        };
        if self.limits.keep_text {
            match open.nodes.last_mut() {
                Some(Node::Text(before)) => {
                    std::sync::Arc::make_mut(before).push_str(text);
                }
                _ => open.nodes.push(Node::text(text)),
            }
        }
        Ok(())
    }

    /// Returns the line of an offset. Offsets must be passed in ascending order.
    fn line_at(&mut self, offset: usize) -> u32 {
        let (from, line) = self.last_position;
        let newlines = memchr::memchr_iter(b'\n', &self.text.as_bytes()[from..offset]).count();
        let line = line.saturating_add(u32::try_from(newlines).unwrap_or(u32::MAX));
        self.last_position = (offset, line);
        line
    }

    /// Returns the offset of `piece`, if it is a slice of the input.
    fn offset_of(&self, piece: &str) -> Option<usize> {
        let offset = (piece.as_ptr() as usize).checked_sub(self.text.as_ptr() as usize)?;
        (offset <= self.text.len()).then_some(offset)
    }
}

fn offset(position: u64) -> usize {
    usize::try_from(position).unwrap_or(usize::MAX)
}

fn locate(text: &str, offset: usize, problem: Problem) -> ReadError {
    let mut offset = offset.min(text.len());
    while !text.is_char_boundary(offset) {
        offset -= 1;
    }
    let before = &text[..offset];
    let line = before.bytes().filter(|b| *b == b'\n').count() + 1;
    let column = before.rsplit('\n').next().unwrap_or("").chars().count() + 1;
    let to_u32 = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    ReadError {
        line: to_u32(line),
        column: to_u32(column),
        problem,
    }
}

fn attribute_problem(
    tag: &BytesStart<'_>,
    error: quick_xml::events::attributes::AttrError,
) -> Problem {
    Problem::Syntax(format!("in <{}>: {error}", tag.name().as_ref()))
}

/// Whether a value needs no decoding and has no forbidden characters.
fn is_plain(raw: &str) -> bool {
    // No early exit, so that the loop can be vectorized.
    raw.bytes().fold(true, |plain, b| {
        plain & (b >= 0x20) & (b != b'&') & (b != b'<') & (b != 0xEF)
    })
}

fn decode_value(raw: &str, name: &str, out: &mut String) -> Result<(), ProblemAt> {
    let mut rest = raw;
    loop {
        let special = rest.find(['&', '<', '\t', '\n', '\r']);
        let plain = &rest[..special.unwrap_or(rest.len())];
        let at = raw.len() - rest.len();
        check_characters(plain).map_err(|(inside, problem)| (at + inside, problem))?;
        out.push_str(plain);
        let Some(special) = special else {
            return Ok(());
        };
        let at = at + special;
        rest = &rest[special..];
        match rest.as_bytes()[0] {
            b'<' => return Err((at, Problem::BareLess(name.into()))),
            b'&' => {
                let end = rest.find(';').ok_or((at, Problem::BareAmpersand))?;
                decode_reference(&rest[1..end], out).map_err(|problem| (at, problem))?;
                rest = &rest[end + 1..];
            }
            // Literal whitespace in a value is normalized to a space. CR LF counts as one line
            // break.
            _ => {
                out.push(' ');
                rest = rest.strip_prefix("\r\n").unwrap_or(&rest[1..]);
            }
        }
    }
}

/// Decodes the reference between `&` and `;`.
fn decode_reference(name: &str, out: &mut String) -> Result<(), Problem> {
    if let Some(number) = name.strip_prefix('#') {
        let code = match number.strip_prefix('x') {
            Some(hex) if hex.bytes().all(|b| b.is_ascii_hexdigit()) => {
                u32::from_str_radix(hex, 16).ok()
            }
            None if number.bytes().all(|b| b.is_ascii_digit()) => number.parse().ok(),
            _ => None,
        };
        let character = code.and_then(char::from_u32).filter(|c| is_allowed(*c));
        out.push(character.ok_or_else(|| Problem::CharacterReference(truncate_name(name)))?);
        return Ok(());
    }
    out.push(match name {
        "amp" => '&',
        "lt" => '<',
        "gt" => '>',
        "quot" => '"',
        "apos" => '\'',
        _ if check_name(name).is_ok() => return Err(Problem::Entity(truncate_name(name))),
        _ => return Err(Problem::BareAmpersand),
    });
    Ok(())
}

fn check_characters(text: &str) -> Result<(), ProblemAt> {
    match forbidden(text) {
        Some((at, c)) => Err((at, Problem::Character(u32::from(c)))),
        None => Ok(()),
    }
}

pub(super) fn check_name(name: &str) -> Result<(), Problem> {
    let beyond_ascii = |c: char| c >= '\u{c0}' && c.is_alphanumeric();
    let mut characters = name.chars();
    let first = characters
        .next()
        .is_some_and(|c| c.is_ascii_alphabetic() || c == '_' || c == ':' || beyond_ascii(c));
    let others = characters.all(|c| {
        c.is_ascii_alphanumeric()
            || matches!(c, '_' | ':' | '-' | '.' | '\u{b7}')
            || beyond_ascii(c)
    });
    if first && others && name.len() <= 1024 {
        Ok(())
    } else {
        Err(Problem::Name(truncate_name(name)))
    }
}

/// Truncates an untrusted name for use in a message.
fn truncate_name(text: &str) -> String {
    match text.char_indices().nth(40) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text.into(),
    }
}

#[cfg(test)]
mod tests;
