//! crm shell syntax: any text either parses or is rejected with a position. Parsed text can be
//! printed, and the output round-trips.
#![no_main]

use libfuzzer_sys::fuzz_target;
use systole::language::{Document, Mode, parse_all, statements};
use systole::xml::Element;

fn document(source: &str) -> Option<Document> {
    let mut document = Document::new(Element::new("configuration"));
    document.put_all(parse_all(source).ok()?, Mode::Create).ok()?;
    Some(document)
}

fuzz_target!(|source: &str| {
    if let Err(error) = statements(source) {
        let _ = error.to_string();
    }
    let Some(first) = document(source) else { return };
    let printed = first.show(|_, _| true);
    let Some(second) = document(&printed) else {
        panic!("the printed configuration does not parse:\n{printed}");
    };
    assert_eq!(second.show(|_, _| true), printed, "printing is stable");
});
