//! Property test with lost messages, failing agents and new terms: every request completes
//! exactly once, and every reported success is real.

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Step {
    Fence(usize, usize, bool),
    End(usize, u8),
    Disconnect(usize),
    ReconnectAll,
    Wait(u64),
    Term(usize, u64),
    Unreachable(usize, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let one = prop_oneof![
        3 => (0..3usize, 0..3usize, any::<bool>()).prop_map(|(a, b, c)| Step::Fence(a, b, c)),
        4 => (0..4usize, 0..3u8).prop_map(|(at, how)| Step::End(at, how)),
        1 => (0..3usize).prop_map(Step::Disconnect),
        1 => Just(Step::ReconnectAll),
        2 => (1..8000u64).prop_map(Step::Wait),
        1 => (0..3usize, 1..4u64).prop_map(|(node, term)| Step::Term(node, term)),
        1 => (0..3usize, 0..3usize).prop_map(|(node, peer)| Step::Unreachable(node, peer)),
    ];
    proptest::collection::vec(one, 1..40)
}

const NODES: [&str; 3] = ["h1", "h2", "h3"];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_request_completes_once_without_false_success(steps in steps(), levels in any::<bool>()) {
        let mut net = Network::new(&NODES);
        let levels: &[&str] = if levels { &["a,b", "c"] } else { &[] };
        net.configure(&NODES, &[("a", ALL), ("b", ALL), ("c", ALL)], levels);
        let mut requested = 0;
        // Targets against which an agent has succeeded.
        let mut proven: BTreeSet<String> = BTreeSet::new();
        let mut done = 0;
        let mut check = |net: &mut Network, proven: &BTreeSet<String>| {
            for line in std::mem::take(&mut net.log) {
                let Some((_, rest)) = line.split_once(": done ") else { continue };
                done += 1;
                let (target, result) = rest.split_once(' ').expect("a result");
                if result.starts_with("by ") {
                    assert!(proven.contains(target), "success was reported although no agent succeeded: {line}");
                }
            }
            done
        };
        for step in &steps {
            match step {
                Step::Fence(owner, target, reboot) => {
                    let action = if *reboot { Action::Reboot } else { Action::Off };
                    let term = net.nodes[&NodeName::from(NODES[*owner])].newest;
                    let request =
                        Request { action, term: Some(term), ..request(NODES[*target]) };
                    requested += 1;
                    net.fence_with(NODES[*owner], request);
                }
                Step::End(at, how) if *at < net.runs.len() => {
                    net.runs.swap(0, *at);
                    let call = &net.runs[0].2;
                    let target = call.input.iter().find(|(name, _)| name == "nodename");
                    if *how == 0 && call.action != "on" {
                        proven.extend(target.map(|(_, value)| value.clone()));
                    }
                    let timed_out = || Err(Failure::TimedOut("late".into()));
                    net.finish_run_with([Ok(0), Ok(1), timed_out()][usize::from(*how)].clone(), "");
                }
                Step::End(..) => {}
                Step::Disconnect(node) => drop(net.disconnected.insert(NODES[*node].into())),
                Step::ReconnectAll => net.disconnected.clear(),
                Step::Wait(ms) => net.advance_to(net.ms + ms),
                Step::Term(node, term) => net.send_event(NODES[*node], Event::TermSeen(Term(*term))),
                Step::Unreachable(node, peer) => {
                    net.send_event(NODES[*node], Event::Unreachable(NODES[*peer].into()));
                }
            }
            check(&mut net, &proven);
        }
        // Let all agents finish and all timers expire.
        for _ in 0..60 {
            while !net.runs.is_empty() {
                net.finish_run(1);
            }
            net.advance_to(net.ms + 10_000);
        }
        prop_assert_eq!(check(&mut net, &proven), requested);
    }
}
