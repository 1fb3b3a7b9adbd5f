//! Checks for linear scaling: user input is parsed, loaded and simulated at one size and at ten
//! times that size.
//!
//! Expected: each pair of lines differs by a factor of 10 to 15. A larger factor means that some
//! code scans the whole document for each object.

use std::fmt::Write as _;

use systole_core::cib::upgrade;
use systole_core::language::{Document, Mode, parse_all};
use systole_core::policy::{Input, schedule};
use systole_core::simulate::{KnownResources, WorkingCib, execute};
use systole_core::xml::{Element, Limits, parse};

fn main() {
    divan::main();
}

/// Lines of a crm script.
const LINES: [usize; 2] = [2_000, 20_000];

/// Number of resources in a 16-node cluster. The CIB is large because it has a history entry per
/// resource and node.
const RESOURCES: [usize; 2] = [250, 2_500];

/// Generates a typical crm script: sites with an address, a service and a store each.
fn script(lines: usize) -> String {
    let mut text = String::new();
    for site in 0..lines / 6 {
        let _ = write!(
            text,
            "primitive ip{site} ocf:heartbeat:IPaddr2 params ip=10.{}.{}.1 cidr_netmask=24 op monitor interval=10s timeout=20s\n\
             primitive web{site} ocf:heartbeat:Dummy params fake={site} op monitor interval=30s meta migration-threshold=3\n\
             primitive store{site} ocf:heartbeat:Dummy op monitor interval=20s\n\
             group site{site} ip{site} web{site}\n\
             colocation with{site} inf: site{site} store{site}\n\
             order after{site} Mandatory: store{site} site{site}\n",
            site / 256,
            site % 256,
        );
    }
    text
}

/// Generates a CIB with operation history for every resource on every node.
fn cluster(resources: usize) -> String {
    let mut text = String::from(
        "<cib validate-with=\"pacemaker-3.0\" have-quorum=\"1\" admin_epoch=\"0\" epoch=\"1\" num_updates=\"0\"><configuration>\
         <crm_config><cluster_property_set id=\"o\"><nvpair id=\"o-f\" name=\"stonith-enabled\" value=\"false\"/>\
         </cluster_property_set></crm_config><nodes>",
    );
    for node in 0..16 {
        let _ = write!(text, "<node id=\"{node}\" uname=\"node{node}\"/>");
    }
    text.push_str("</nodes><resources>");
    for rsc in 0..resources {
        let _ = write!(
            text,
            "<primitive id=\"r{rsc}\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"><operations>\
             <op id=\"r{rsc}-m\" name=\"monitor\" interval=\"10s\" timeout=\"20s\"/></operations></primitive>"
        );
    }
    text.push_str("</resources><constraints/></configuration><status>");
    for node in 0..16 {
        let _ = write!(
            text,
            "<node_state id=\"{node}\" uname=\"node{node}\" in_ccm=\"true\" crmd=\"online\" join=\"member\" expected=\"member\">\
             <lrm id=\"{node}\"><lrm_resources>"
        );
        for rsc in 0..resources {
            let _ = write!(
                text,
                "<lrm_resource id=\"r{rsc}\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"><lrm_rsc_op id=\"r{rsc}_last_0\" \
                 operation_key=\"r{rsc}_monitor_0\" operation=\"monitor\" crm-debug-origin=\"controller\" crm_feature_set=\"3.19.0\" \
                 transition-key=\"2:0:7:8a2b4d1e-0000-4000-8000-1234567890ab\" \
                 transition-magic=\"0:7;2:0:7:8a2b4d1e-0000-4000-8000-1234567890ab\" exit-reason=\"\" on_node=\"node{node}\" \
                 call-id=\"{rsc}\" rc-code=\"7\" op-status=\"0\" interval=\"0\" last-rc-change=\"1700000000\" exec-time=\"10\" \
                 queue-time=\"0\" op-digest=\"f2317cad3d54cec5d7d7aa7d0bf35cf8\"/></lrm_resource>"
            );
        }
        text.push_str("</lrm_resources></lrm></node_state>");
    }
    text.push_str("</status></cib>");
    text
}

fn read(text: &str) -> Element {
    parse(text, &Limits::STORED).expect("well-formed")
}

/// `crm configure load`: parses the statements and applies them.
#[divan::bench(args = LINES, sample_count = 5)]
fn load_script(bencher: divan::Bencher<'_, '_>, lines: usize) {
    let text = script(lines);
    bencher.bench(|| {
        let mut document = Document::new(Element::new("configuration"));
        let objects = parse_all(&text).expect("statements");
        document
            .put_all(objects, Mode::Define)
            .expect("nothing refers to what is not there");
        document
    });
}

/// Parses an imported CIB and upgrades it to the latest schema.
#[divan::bench(args = RESOURCES, sample_count = 5)]
fn read_and_upgrade(bencher: divan::Bencher<'_, '_>, resources: usize) {
    let text = cluster(resources);
    bencher
        .counter(divan::counter::BytesCount::of_str(&text))
        .bench(|| upgrade::latest(&read(&text)));
}

/// `crm simulate`: all resources start.
#[divan::bench(args = RESOURCES, sample_count = 3)]
fn simulate(bencher: divan::Bencher<'_, '_>, resources: usize) {
    let cib = read(&cluster(resources));
    let input = Input::at(1_700_001_000);
    bencher.bench(|| {
        let outcome = schedule(&cib, &input);
        let mut draft = WorkingCib::new(&cib, 1_700_001_000);
        execute(
            &outcome.graph,
            &mut draft,
            &KnownResources::from_facts(&outcome.facts),
            &[],
        )
    });
}
