//! Tool output in the requested format: text lines or a single XML document.
//!
//! A tool does not check the format. It calls `line` for text, `element` for XML and `error` for
//! both; the envelope with the exit code is written once, at the end.
//! (rules/simulation §15)

use std::{io::Write, time::Duration};

use crate::{
    access::Access,
    api_version,
    failure::Failure,
    out::OutputWriter,
    show,
    terms::{CrmExit, span},
    xml::{Element, write},
};

/// The context of a running tool.
pub struct Tool {
    /// The cluster or a file.
    pub access: Box<dyn Access>,
    /// Standard output.
    pub out: OutputWriter,
    /// Output that is buffered until the end.
    pub(crate) output: ToolOutput,
}

/// The output format of a tool (`--output-as`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Format {
    /// Plain text.
    #[default]
    Text,
    /// A `pacemaker-result` document.
    Xml,
    /// Nothing but the exit code.
    None,
}

/// The buffered output of a tool.
#[derive(Debug, Default)]
pub(crate) struct ToolOutput {
    /// The requested format.
    pub(crate) format: Format,
    /// The command line, as echoed in the XML document.
    pub(crate) request: String,
    elements: Vec<Element>,
    errors: Vec<String>,
    /// Warnings about options and arguments that had no effect.
    pub(crate) warnings: Vec<String>,
    /// The tag of an empty element, and the text to write into it as a CDATA section.
    cdata: Option<(&'static str, String)>,
}

impl ToolOutput {
    /// Creates an empty result for this command line.
    pub(crate) fn new(name: &str, args: &[String]) -> Self {
        let words = std::iter::once(name).chain(args.iter().map(String::as_str));
        ToolOutput {
            request: words.collect::<Vec<_>>().join(" "),
            ..ToolOutput::default()
        }
    }
}

impl Tool {
    /// Sets the format from the value of `--output-as`.
    ///
    /// # Errors
    /// Returns a usage error for an unknown format.
    pub(crate) fn set_output_format(&mut self, name: &str) -> Result<(), Failure> {
        self.output.format = match name {
            "text" => Format::Text,
            "xml" => Format::Xml,
            "none" => Format::None,
            other => {
                return Err(Failure::usage(format!("unknown output format `{other}`"))
                    .with_hint("--output-as=text, xml or none"));
            }
        };
        Ok(())
    }

    /// Redirects the output to the file named by `--output-to`.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub(crate) fn redirect_output(&mut self, name: &str) -> Result<(), Failure> {
        if name == "-" {
            return Ok(());
        }
        let file = std::fs::File::create(name).map_err(|error| {
            let text = format!("failed to write {name}: {error}");
            Failure::new(CrmExit::CANNOT_CREATE, text)
        })?;
        self.out = OutputWriter::from_writer(file);
        Ok(())
    }

    /// Applies the value of `--timeout`. As in Pacemaker, zero or an invalid value keeps the
    /// default.
    pub(crate) fn set_timeout(&mut self, value: &str) {
        if let Ok(ms @ 1..) = span::parse_ms(value) {
            self.access.set_timeout(Duration::from_millis(ms));
        }
    }

    /// Whether XML output was requested.
    pub(crate) fn is_xml(&self) -> bool {
        self.output.format == Format::Xml
    }

    /// Prints a line in text mode.
    ///
    /// # Errors
    /// Fails if standard output is closed.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), Failure> {
        if self.output.format == Format::Text {
            writeln!(self.out, "{text}")?;
        }
        Ok(())
    }

    /// Adds an element in XML mode.
    pub(crate) fn element(&mut self, element: Element) {
        if self.is_xml() {
            self.output.elements.push(element);
        }
    }

    /// Adds an element whose text is not escaped, for scripts that search the raw output. A
    /// document has at most one such element.
    pub(crate) fn cdata_element(&mut self, tag: &'static str, text: &str) {
        self.element(Element::new(tag));
        self.output.cdata = Some((tag, text.replace("]]>", "]]]]><![CDATA[>")));
    }

    /// Reports an error message; the caller decides whether to continue and which exit code to use.
    pub(crate) fn error(&mut self, text: &str) {
        if self.is_xml() {
            self.output.errors.push(text.to_owned());
        } else {
            // Nothing can be reported if standard error is closed.
            let _ = writeln!(OutputWriter::from_stream(std::io::stderr()), "{text}");
        }
    }

    /// Records a warning about the command line. It is printed only if standard error is a
    /// terminal, because agents and other clients often parse both output streams together.
    pub(crate) fn warn(&mut self, text: String) {
        self.output.warnings.push(text);
    }

    /// Reports the result, writes the XML document if requested, and returns the exit code.
    pub(crate) fn finish(&mut self, name: &str, result: Result<(), Failure>) -> CrmExit {
        let mut errors = OutputWriter::from_stream(std::io::stderr());
        if errors.is_terminal() {
            for warning in &self.output.warnings {
                // Nothing can be reported if standard error is closed.
                let _ = writeln!(errors, "{name}: warning: {warning}");
            }
        }
        let finds_nothing = |failure: &Failure| failure.exit == CrmExit::NO_SUCH;
        if result.as_ref().err().is_none_or(finds_nothing)
            && let Some(warning) = self.access.doubt()
        {
            self.error(&format!("{name}: {warning}"));
        }
        let exit = match result {
            Ok(()) => CrmExit::OK,
            Err(failure) => {
                if !failure.message.is_empty() {
                    self.error(&format!("{name}: {failure}"));
                    if let (false, Some(help)) = (self.is_xml(), &failure.help) {
                        self.error(&format!("  {help}"));
                    }
                }
                failure.exit
            }
        };
        let written = if self.is_xml() {
            let buffered = std::mem::take(&mut self.output);
            let document =
                show::xml::envelope(&buffered.request, buffered.elements, exit, &buffered.errors);
            let document = api_version::adapt_to_local_clients(document);
            let mut document = write::pretty(&document);
            // The XML tree cannot represent CDATA, so insert the section into the serialized text.
            if let Some((tag, text)) = buffered.cdata {
                let filled = format!("<{tag}><![CDATA[{text}]]></{tag}>");
                document = document.replacen(&format!("<{tag}/>"), &filled, 1);
            }
            self.out
                .write_all(document.as_bytes())
                .and_then(|()| self.out.flush())
        } else {
            self.out.flush()
        };
        match written {
            // A closed output pipe is not an error.
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => CrmExit::IO,
            _ => exit,
        }
    }
}
