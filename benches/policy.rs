//! Duration of one policy engine run, from a parsed CIB to the transition graph.
//!
//! Clusters come from the generator next to the project (`../shared/bench/gen_cib.py`, seed 1) if
//! it and python3 are available, otherwise from a simple built-in generator. `SYSTOLE_BENCH=large`
//! adds sizes that are slow to generate, and `SYSTOLE_BENCH=huge` also adds the largest ones.
//!
//! Expected before measuring: reading the facts visits each history entry once, so a run costs a
//! few microseconds per entry. 3 nodes x 100 resources have 309 entries, 16 x 500 have 8 256, and
//! 16 x 2 000 have 32 256.

mod clusters;

use systole::policy::{Input, SchedulerCache, facts, schedule, schedule_cached};
use systole::xml::{Element, Limits, parse};

use clusters::{cluster, sizes, text};

/// The same allocator as in the `systole` binary.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    divan::main();
}

/// Expected: milliseconds at 3 x 100, tens at 16 x 500, under half a second at 16 x 2 000.
#[divan::bench(args = sizes(), sample_count = 10)]
fn decide(bencher: divan::Bencher<'_, '_>, size: (usize, usize, &'static str)) {
    let cib = cluster(size);
    let input = Input {
        causes: false,
        sanitized: true,
        ..Input::at(1_700_001_000)
    };
    bencher.bench(|| schedule(&cib, &input));
}

/// The same run as `decide`, but recording the cause of each decision. Expected: at most 20 %
/// slower.
#[divan::bench(args = sizes(), sample_count = 10)]
fn decide_with_causes(bencher: divan::Bencher<'_, '_>, size: (usize, usize, &'static str)) {
    let cib = cluster(size);
    let input = Input {
        sanitized: true,
        ..Input::at(1_700_001_000)
    };
    bencher.bench(|| schedule(&cib, &input));
}

/// Incremental run, as in the daemon, after one node attribute and one operation result have
/// changed. Expected: the time of a full run without `read_facts`, plus a few nanoseconds per
/// history entry.
#[divan::bench(args = sizes(), sample_count = 20)]
fn decide_after_a_change(bencher: divan::Bencher<'_, '_>, size: (usize, usize, &'static str)) {
    let before = cluster(size);
    let cibs = [before.clone(), changed(&before)];
    let input = Input {
        causes: false,
        scores: false,
        ..Input::at(1_700_001_000)
    };
    let kept = std::cell::RefCell::new(SchedulerCache::default());
    let turn = std::cell::Cell::new(0);
    for cib in &cibs {
        drop(schedule_cached(cib, &input, &mut kept.borrow_mut()));
    }
    bencher.bench_local(|| {
        turn.set(1 - turn.get());
        schedule_cached(&cibs[turn.get()], &input, &mut kept.borrow_mut())
    });
}

/// Returns the CIB with an attribute set on the first node and one of its operation results
/// updated.
fn changed(cib: &Element) -> Element {
    let mut cib = cib.clone();
    let Some(state) = cib
        .child_mut("status")
        .and_then(|status| status.child_mut("node_state"))
    else {
        return cib;
    };
    let set = Element::new("instance_attributes")
        .with("id", "changed")
        .with_child(
            Element::new("nvpair")
                .with("id", "changed-1")
                .with("name", "pingd")
                .with("value", "100"),
        );
    state.push(
        Element::new("transient_attributes")
            .with("id", "1")
            .with_child(set),
    );
    let result = state
        .child_mut("lrm")
        .and_then(|lrm| lrm.child_mut("lrm_resources"))
        .and_then(|resources| resources.child_mut("lrm_resource"))
        .and_then(|resource| resource.child_mut("lrm_rsc_op"));
    if let Some(result) = result {
        result.set("exec-time", "1");
    }
    cib
}

/// Reads the facts from the CIB, the first step of a run. Expected: this step takes most of the
/// time of `decide` if no actions are needed.
#[divan::bench(args = sizes(), sample_count = 10)]
fn read_facts(bencher: divan::Bencher<'_, '_>, size: (usize, usize, &'static str)) {
    let cib = cluster(size);
    let input = Input {
        causes: false,
        sanitized: true,
        ..Input::at(1_700_001_000)
    };
    bencher.bench(|| facts::read(&cib, &input));
}

/// Expected: 100 MB/s.
#[divan::bench(args = sizes(), sample_count = 10)]
fn read_xml(bencher: divan::Bencher<'_, '_>, size: (usize, usize, &'static str)) {
    let text = text(size);
    bencher
        .counter(divan::counter::BytesCount::of_str(&text))
        .bench(|| parse(&text, &Limits::STORED).expect("generated XML is well-formed"));
}
