//! Arbitrary bytes as a CIB: parsed, validated, upgraded, scheduled and serialized again.
#![no_main]

use libfuzzer_sys::fuzz_target;
use systole::cib::{Cib, schema, upgrade};
use systole::graph;
use systole::policy::{self, Input};
use systole::xml::{self, Limits, write};

fuzz_target!(|bytes: &[u8]| {
    let Ok(root) = xml::parse(bytes, &Limits::default()) else {
        return;
    };
    let text = write::compact(&root);
    let again = xml::parse(&text, &Limits::default()).expect("serialized XML parses");
    assert_eq!(root, again, "serialization is lossless");
    let faults = schema::check(&Cib::new(root.clone()));
    // Admission checks reject invalid configurations, but the policy engine must still survive them.
    let latest = upgrade::latest(&root).unwrap_or(root);
    let outcome = policy::schedule(&latest, &Input::at(1_717_600_000));
    if faults.is_empty() {
        let element = graph::write(&outcome.graph);
        assert_eq!(graph::read(&element).as_ref(), Ok(&outcome.graph));
    }
});
