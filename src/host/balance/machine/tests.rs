//! Tests of the state machine, with effects rendered as text: `10.0.1.1=3` is a server in the table
//! and its weight.

use std::sync::Arc;

use super::{CheckResult, CheckScope, Effect, Event, LocalAddress, Machine, PersistedState};
use crate::balance::config::{CheckKind, read};
use crate::clock::Mono;

struct Harness {
    machine: Machine,
    now: Mono,
    /// Servers whose checks fail.
    failing: Vec<&'static str>,
    change: i64,
    checks_run: Vec<(u64, String)>,
    output: Vec<String>,
    saved: PersistedState,
}

impl Harness {
    fn new(config: &str) -> Self {
        let mut harness = Self {
            machine: Machine::default(),
            now: Mono(1000),
            failing: Vec::new(),
            change: 0,
            checks_run: Vec::new(),
            output: Vec::new(),
            saved: PersistedState::default(),
        };
        harness.configure("web", config, &[], None);
        harness
    }

    fn configure(
        &mut self,
        name: &str,
        config: &str,
        drained: &[&str],
        saved: Option<PersistedState>,
    ) {
        let service = read("192.0.2.100 80", config).unwrap_or_else(|error| panic!("{error}"));
        self.event(Event::Configured {
            name: name.into(),
            service: Arc::new(service),
            drained: drained.iter().map(|text| text.parse().unwrap()).collect(),
            known: saved,
        });
    }

    /// Feeds an event and completes all resulting checks immediately.
    fn event(&mut self, event: Event) {
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            let mut effects = Vec::new();
            self.machine.step(self.now, event, &mut effects);
            for effect in effects {
                match effect {
                    Effect::RunCheck {
                        check,
                        what: definition,
                        part,
                    } => {
                        let text = definition.probe.to_string();
                        let part = if let CheckScope::One(n) = part {
                            format!("#{n}")
                        } else {
                            String::new()
                        };
                        self.checks_run.push((self.now.0, format!("{text}{part}")));
                        let result = match self.failing.iter().any(|failing| text.contains(failing))
                        {
                            true => CheckResult::Bad("refused".into()),
                            false if matches!(definition.probe, CheckKind::Program(_)) => {
                                CheckResult::Good(self.change)
                            }
                            false => CheckResult::Good(0),
                        };
                        events.push(Event::CheckCompleted {
                            check,
                            answer: result,
                        });
                    }
                    Effect::Table { table, is_wanted } => {
                        let one =
                            |s: &crate::balance::table::Server| format!("{}={}", s.ip, s.weight);
                        let text = table.servers.iter().map(one).collect::<Vec<_>>().join(" ");
                        let text = if is_wanted { text } else { "gone".into() };
                        self.output.push(format!("{}: table {text}", table.name));
                    }
                    Effect::Call { name, program } => self
                        .output
                        .push(format!("{name}: call {}", program.words.join(" "))),
                    Effect::Write { line, .. } => self.output.push(line),
                    Effect::PublishStatus {
                        name,
                        quorum,
                        servers,
                        known: saved,
                        ..
                    } => {
                        self.saved = saved;
                        self.output
                            .push(format!("{name}: tell {} {servers}", u8::from(quorum)));
                    }
                    Effect::CancelCheck(_) | Effect::Log(_) => {}
                }
            }
        }
    }

    fn advance(&mut self, ms: u64) {
        let end = self.now.plus(ms);
        while let Some(next) = self.machine.next_wake().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            self.event(Event::Tick);
        }
        self.now = end;
    }

    /// Returns the output since the last call.
    fn output(&mut self) -> String {
        std::mem::take(&mut self.output).join("\n")
    }
}

const THREE: &str = "protocol TCP; delay_loop 2; retry 0; quorum 3; hysteresis 1; quorum_up /up; quorum_down /down;\
    real_server 10.0.0.1 80 { weight 2; notify_up \"/rs up\"; notify_down \"/rs down\"; TCP_CHECK { } };\
    real_server 10.0.0.2 80 { TCP_CHECK { } }; real_server 10.0.0.3 80 { TCP_CHECK { } };";

#[test]
fn servers_start_up_with_quorum_before_first_check() {
    let mut harness = Harness::new(&format!("{THREE} warmup 1"));
    assert_eq!(
        harness.output(),
        "web: call /up\nweb: table 10.0.0.1=2 10.0.0.2=1 10.0.0.3=1\n\
         web: tell 1 10.0.0.1:80=2 10.0.0.2:80=1 10.0.0.3:80=1"
    );
}

#[test]
fn quorum_changes_with_hysteresis() {
    let mut harness = Harness::new(THREE);
    harness.advance(2000);
    harness.output();
    // The weight drops from 4 to 2, which is not below 3 - 1.
    harness.failing = vec!["10.0.0.1:"];
    harness.advance(2000);
    assert_eq!(
        harness.output(),
        "web: call /rs down\nweb: table 10.0.0.2=1 10.0.0.3=1\nweb: tell 1 10.0.0.1:80=down:TCP_CHECK 10.0.0.2:80=1 10.0.0.3:80=1"
    );
    // A total weight of 1 is below 3 - 1, so quorum is lost. Without a sorry server, the remaining
    // servers keep serving.
    harness.failing = vec!["10.0.0.1:", "10.0.0.2:"];
    harness.advance(2000);
    assert_eq!(
        harness.output(),
        "web: call /down\nweb: table 10.0.0.3=1\n\
         web: tell 0 10.0.0.1:80=down:TCP_CHECK 10.0.0.2:80=down:TCP_CHECK 10.0.0.3:80=1"
    );
    // The weight equals the quorum of 3, but regaining quorum takes a weight of 3 + 1.
    harness.failing = vec!["10.0.0.3:"];
    harness.advance(2000);
    assert!(
        !harness.output().contains("/up"),
        "a weight of 3 must not regain quorum"
    );
    harness.failing.clear();
    harness.advance(2000);
    assert!(harness.output().contains("web: call /up"));
}

#[test]
fn only_sorry_server_serves_without_quorum() {
    let config = "protocol TCP; delay_loop 2; retry 0; quorum 2; sorry_server 10.0.0.9 80; \
        real_server 10.0.0.1 80 { TCP_CHECK { } }; real_server 10.0.0.2 80 { TCP_CHECK { } };";
    let mut harness = Harness::new(config);
    harness.advance(2000);
    harness.output();
    harness.failing = vec!["10.0.0.1:"];
    harness.advance(2000);
    assert_eq!(
        harness.output(),
        "web: table 10.0.0.9=1\nweb: tell 0 10.0.0.1:80=down:TCP_CHECK 10.0.0.2:80=1 10.0.0.9:80=sorry"
    );
    harness.failing.clear();
    harness.advance(2000);
    assert!(
        harness
            .output()
            .starts_with("web: table 10.0.0.1=1 10.0.0.2=1\n")
    );

    let mut harness = Harness::new(&format!(
        "{config} inhibit_on_failure; sorry_server_inhibit"
    ));
    assert!(
        harness
            .output()
            .contains("table 10.0.0.1=1 10.0.0.2=1 10.0.0.9=0")
    );
    harness.failing = vec!["10.0.0."];
    harness.advance(4000);
    assert!(
        harness
            .output()
            .contains("table 10.0.0.1=0 10.0.0.2=0 10.0.0.9=1"),
        "connections are kept"
    );
}

#[test]
fn alpha_starts_with_all_servers_down() {
    let mut harness = Harness::new(&format!("{THREE} alpha"));
    assert_eq!(
        harness.output(),
        "web: table \nweb: tell 0 10.0.0.1:80=down:TCP_CHECK 10.0.0.2:80=down:TCP_CHECK 10.0.0.3:80=down:TCP_CHECK"
    );
    harness.advance(2000);
    let output = harness.output();
    assert!(
        output.contains("/rs up") && output.ends_with("10.0.0.1:80=2 10.0.0.2:80=1 10.0.0.3:80=1"),
        "{output}"
    );
}

#[test]
fn retries_use_retry_delay() {
    let mut harness = Harness::new(
        "protocol TCP; delay_loop 10; warmup 0; retry 2; delay_before_retry 1; real_server 10.0.0.1 80 { TCP_CHECK { } }",
    );
    harness.output();
    harness.failing = vec!["10.0.0.1"];
    harness.advance(40_000);
    let times: Vec<u64> = harness.checks_run.iter().map(|(at, _)| *at).collect();
    // Passes at 1 s and fails from 11 s: two retries, then the normal interval.
    assert_eq!(times, [1000, 11_000, 12_000, 13_000, 23_000, 33_000]);
    assert_eq!(
        harness.output(),
        "web: table \nweb: tell 0 10.0.0.1:80=down:TCP_CHECK"
    );
    harness.failing.clear();
    harness.advance(10_000);
    assert_eq!(
        harness.output(),
        "web: table 10.0.0.1=1\nweb: tell 1 10.0.0.1:80=1",
        "one passed check brings the server up"
    );
}

#[test]
fn recovering_server_is_checked_one_url_per_interval() {
    let http_config = |more: &str| {
        format!(
            "protocol TCP; delay_loop 2; warmup 0; retry 0; alpha; real_server 10.0.0.1 80 {{ HTTP_GET {{ {more} \
             url {{ path /a }}; url {{ path /b }}; url {{ path /c }} }} }}"
        )
    };
    let mut harness = Harness::new(&http_config(""));
    harness.advance(6000);
    let checks_run: Vec<String> = harness
        .checks_run
        .iter()
        .map(|(at, definition)| format!("{at}{}", &definition[23..]))
        .collect();
    assert_eq!(checks_run, ["1000#0", "3000#1", "5000#2", "7000"]);
    let mut harness = Harness::new(&http_config("fast_recovery;"));
    assert!(harness.output().ends_with("tell 1 10.0.0.1:80=1"));
    assert_eq!(harness.checks_run.len(), 1);
}

#[test]
fn script_sets_weight() {
    let mut harness = Harness::new(
        "protocol TCP; delay_loop 2; warmup 0; real_server 10.0.0.1 80 { weight 3; \
         MISC_CHECK { misc_path /a; misc_dynamic }; MISC_CHECK { misc_path /b; misc_dynamic } }",
    );
    harness.output();
    harness.change = 4;
    harness.advance(2000);
    assert!(
        harness.output().ends_with("tell 1 10.0.0.1:80=11"),
        "weight 3 plus two adjustments of 4"
    );
    harness.change = -2;
    harness.advance(2000);
    assert_eq!(
        harness.output().lines().last(),
        Some("web: tell 0 10.0.0.1:80=0"),
        "the weight is clamped at 0"
    );
}

#[test]
fn a_drained_server_keeps_its_connections() {
    let config = "protocol TCP; delay_loop 2; retry 0; real_server 10.0.0.1 80 { TCP_CHECK { } }; real_server 10.0.0.2 80";
    let mut harness = Harness::new(config);
    harness.advance(2000);
    harness.output();
    harness.configure("web", config, &["10.0.0.1:80"], None);
    assert_eq!(
        harness.output(),
        "web: table 10.0.0.1=0 10.0.0.2=1\nweb: tell 1 10.0.0.1:80=drained 10.0.0.2:80=1"
    );
    harness.failing = vec!["10.0.0.1"];
    harness.advance(2000);
    assert!(
        harness.output().starts_with("web: table 10.0.0.2=1\n"),
        "a drained server is removed when it fails"
    );
}

#[test]
fn identical_checks_run_once() {
    let mut harness = Harness::new(THREE);
    harness.configure("other", &THREE.replace("quorum 3", "quorum 2"), &[], None);
    harness.advance(2000);
    harness.checks_run.clear();
    harness.output();
    harness.failing = vec!["10.0.0.3"];
    harness.advance(2000);
    assert_eq!(harness.checks_run.len(), 3, "{:?}", harness.checks_run);
    assert_eq!(
        harness.output().matches("=down:TCP_CHECK").count(),
        2,
        "both virtual servers get the result"
    );
    harness.event(Event::Removed { name: "web".into() });
    assert_eq!(harness.output(), "web: table gone");
    harness.advance(2000);
    assert_eq!(
        harness.checks_run.len(),
        6,
        "the remaining virtual server still uses the checks"
    );
    harness.event(Event::Removed {
        name: "other".into(),
    });
    assert_eq!(harness.machine.next_wake(), None);
}

#[test]
fn reconfiguration_preserves_server_state() {
    let mut harness = Harness::new(THREE);
    harness.failing = vec!["10.0.0.3"];
    harness.advance(2000);
    harness.output();
    harness.configure(
        "web",
        &THREE.replace(
            "real_server 10.0.0.2 80",
            "real_server 10.0.0.2 80 { weight 5 }; real_server 10.0.0.4 80",
        ),
        &[],
        None,
    );
    assert_eq!(
        harness.output().lines().next(),
        Some("web: table 10.0.0.1=2 10.0.0.2=5 10.0.0.4=1"),
        "no script runs, and a server that was down stays down"
    );
}

#[test]
fn new_process_resumes_saved_state() {
    let saved = PersistedState {
        up: vec![
            "10.0.0.1:80".parse().unwrap(),
            "10.0.0.2:80".parse().unwrap(),
        ],
        down: vec!["10.0.0.3:80".parse().unwrap()],
        quorum: true,
        ..PersistedState::default()
    };
    let mut harness = Harness::new("real_server 10.0.0.8 80");
    harness.output();
    harness.failing = vec!["10.0.0.3"];
    harness.configure("old", THREE, &[], Some(saved));
    assert_eq!(
        harness.output().lines().next(),
        Some("old: table 10.0.0.1=2 10.0.0.2=1"),
        "no script runs for restored state"
    );
}

#[test]
fn new_process_restores_dynamic_weights() {
    let config = "protocol TCP; delay_loop 2; real_server 10.0.0.1 80 { weight 3; MISC_CHECK { misc_path /a; misc_dynamic } }; \
        real_server 10.0.0.2 80 { MISC_CHECK { misc_path /b } }";
    let mut harness = Harness::new(config);
    harness.change = 4;
    harness.advance(4000);
    let saved = serde_json::to_string(&harness.saved).unwrap();
    let mut next = Harness::new("real_server 10.0.0.8 80");
    next.output();
    next.configure(
        "next",
        config,
        &[],
        Some(serde_json::from_str(&saved).unwrap()),
    );
    assert_eq!(
        next.output().lines().next(),
        Some("next: table 10.0.0.1=7 10.0.0.2=5"),
        "weights are restored before the first check"
    );
    let older = r#"{"up":["10.0.0.1:80"],"down":[],"quorum":true}"#;
    assert!(serde_json::from_str::<PersistedState>(older).is_ok());
}

#[test]
fn fifo_lines_use_keepalived_format() {
    let config = "protocol TCP; delay_loop 2; retry 0; real_server 10.0.0.1 80 { TCP_CHECK { } }";
    let mut harness = Harness::new("real_server 10.0.0.8 80");
    let mut service = read("192.0.2.100 80, fwmark 7", config).unwrap();
    service.pipes = vec!["/run/told".into()];
    harness.output();
    harness.event(Event::Configured {
        name: "mail".into(),
        service: Arc::new(service),
        drained: Vec::new(),
        known: None,
    });
    harness.failing = vec!["10.0.0.1"];
    harness.advance(4000);
    let output = harness.output();
    let lines: Vec<&str> = output
        .lines()
        .filter(|line| !line.contains("mail:"))
        .collect();
    assert_eq!(
        lines,
        [
            "VS [192.0.2.100]:tcp:80 UP",
            "VS FWM 7 UP",
            "RS [10.0.0.1]:tcp:80 [192.0.2.100]:tcp:80 DOWN",
            "RS [10.0.0.1]:tcp:80 FWM 7 DOWN",
            "VS [192.0.2.100]:tcp:80 DOWN",
            "VS FWM 7 DOWN",
        ]
    );
}

#[test]
fn omega_runs_down_scripts_on_stop() {
    let mut harness = Harness::new(&format!("{THREE} omega"));
    harness.output();
    harness.event(Event::Removed { name: "web".into() });
    assert_eq!(
        harness.output(),
        "web: call /rs down\nweb: call /down\nweb: table gone"
    );
}

fn address(text: &str, is_on_loopback: bool) -> LocalAddress {
    LocalAddress {
        ip: text.parse().unwrap(),
        is_on_loopback,
        is_silent: is_on_loopback,
    }
}

#[test]
fn director_that_is_real_server_has_table_only_with_address() {
    let config = "lvs_method DR; real_server 10.0.0.1 80; real_server 10.0.0.2 80";
    assert!(read("192.0.2.100 80", config).unwrap().needs_addresses());
    let mut harness = Harness::new(config);
    harness.output();
    let own = address("10.0.0.1", false);
    harness.event(Event::Addresses(vec![own, address("192.0.2.100", true)]));
    assert_eq!(harness.output(), "web: table gone");
    harness.event(Event::Addresses(vec![
        own,
        address("192.0.2.100", true),
        address("192.0.2.100", false),
    ]));
    assert_eq!(harness.output(), "web: table 10.0.0.1=1 10.0.0.2=1");

    // The addresses are known before the first table is built, so no table is installed even
    // briefly.
    harness.event(Event::Addresses(vec![own]));
    harness.output();
    harness.configure("other", config, &[], None);
    assert_eq!(harness.output().lines().next(), Some("other: table gone"));
    harness.configure("nat", &config.replace("DR", "NAT"), &[], None);
    let output = harness.output();
    assert!(output.starts_with("nat: table 10.0.0.1=1"), "{output}");
}

#[test]
fn ha_suspend_skips_checks_without_address() {
    let mut harness =
        Harness::new("delay_loop 2; ha_suspend; real_server 10.0.0.1 80 { TCP_CHECK { } }");
    harness.advance(10_000);
    assert!(harness.checks_run.is_empty(), "{:?}", harness.checks_run);
    harness.event(Event::Addresses(vec![address("192.0.2.100", false)]));
    harness.advance(1000);
    assert_eq!(harness.checks_run.len(), 1);
}

#[test]
fn suspended_checks_resume_immediately_with_address() {
    let mut harness =
        Harness::new("delay_loop 60; ha_suspend; real_server 10.0.0.1 80 { TCP_CHECK { } }");
    let here = || Event::Addresses(vec![address("192.0.2.100", false)]);
    harness.event(here());
    assert_eq!(harness.checks_run.len(), 1);
    harness.event(Event::Addresses(Vec::new()));
    harness.advance(90_000);
    assert_eq!(harness.checks_run.len(), 1);
    harness.event(here());
    assert_eq!(harness.checks_run.len(), 2);
}
