//! Tests of each row of the spec's tables, and of two speakers on an unreliable network.

use proptest::prelude::*;

use super::*;

const S: u64 = 1_000_000;
const MAC: Mac = [2, 0, 0, 0, 0, 9];

fn settings(priority: u8) -> Settings {
    Settings {
        priority,
        version: Version::V2,
        interval_us: S,
        missed: 3,
        preempt: true,
        preempt_delay_us: 0,
        ask: false,
        answer_lower: true,
        last_word: false,
        source: "192.0.2.5".parse().unwrap(),
        startup_delay_us: 0,
        boot_delay_us: 0,
    }
}

fn advert_from(from: &str, priority: u8) -> Event {
    Event::Advert {
        from: from.parse().unwrap(),
        priority,
        interval_us: S,
    }
}

/// Returns the effects of one event.
fn step(machine: &mut Machine, now_us: u64, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    machine.step(now_us, event, &mut effects);
    effects
}

/// Advances time without input and returns the effects with their times.
fn advance_to(machine: &mut Machine, until_us: u64) -> Vec<(u64, Effect)> {
    let mut timeline = Vec::new();
    while let Some(at_us) = machine.wake_us().filter(|at| *at <= until_us) {
        let effects = step(machine, at_us, Event::Tick);
        timeline.extend(effects.into_iter().map(|effect| (at_us, effect)));
    }
    timeline
}

fn backup(settings: Settings) -> Machine {
    let mut machine = Machine::new(settings);
    assert_eq!(step(&mut machine, 0, Event::InterfaceUsable), []);
    machine
}

fn master(settings: Settings) -> Machine {
    let mut machine = backup(settings);
    let effects = step(&mut machine, 0, Event::Inherited);
    let priority = machine.settings().priority;
    assert_eq!(
        effects,
        [
            Effect::Advertise(priority),
            Effect::AddAddresses,
            Effect::Announce
        ]
    );
    machine
}

fn becomes_master_at(machine: &mut Machine) -> u64 {
    let timeline = advance_to(machine, 100 * S);
    timeline
        .iter()
        .find(|(_, effect)| *effect == Effect::AddAddresses)
        .expect("the speaker becomes master")
        .0
}

/// Matches three timeouts measured with keepalived, to 10 ms.
#[test]
fn master_down_interval_matches_keepalived() {
    let down = |settings| becomes_master_at(&mut backup(settings)) / 10_000;
    assert_eq!(down(settings(100)), 360);
    let probing = Settings {
        ask: true,
        ..settings(100)
    };
    assert_eq!(down(probing), 360, "a port may pass nothing after a boot");
    let slow = |version| Settings {
        version,
        interval_us: 4 * S,
        ..settings(10)
    };
    assert_eq!(down(slow(Version::V2)), 1296);
    assert_eq!(down(slow(Version::V3)), 1584);
}

#[test]
fn backup_handles_adverts_per_spec() {
    for (other, preempt, resets_timer) in [
        (advert_from("192.0.2.1", 101), true, true),
        (advert_from("192.0.2.9", 100), true, true),
        (advert_from("192.0.2.1", 100), true, true),
        (advert_from("192.0.2.9", 99), true, false),
        (advert_from("192.0.2.9", 99), false, true),
    ] {
        let mut machine = backup(Settings {
            preempt,
            ..settings(100)
        });
        assert_eq!(step(&mut machine, 2 * S, other.clone()), []);
        let expected = if resets_timer { 560 } else { 360 };
        assert_eq!(
            becomes_master_at(&mut machine) / 10_000,
            expected,
            "{other:?}, preempt {preempt}"
        );
    }
    let mut machine = backup(settings(100));
    step(&mut machine, S, advert_from("192.0.2.1", 0));
    assert_eq!(
        becomes_master_at(&mut machine),
        S + 609_375,
        "after a priority 0 advert, only the skew time remains"
    );
}

#[test]
fn master_handles_adverts_per_spec() {
    let yields = [Effect::RemoveAddresses].as_slice();
    let stays = [Effect::Advertise(100), Effect::Announce].as_slice();
    for (other, expected) in [
        (advert_from("192.0.2.1", 101), yields),
        (advert_from("192.0.2.9", 100), yields),
        (advert_from("192.0.2.1", 100), stays),
        (advert_from("192.0.2.9", 99), stays),
        (advert_from("192.0.2.9", 0), &stays[..1]),
    ] {
        let mut machine = master(settings(100));
        assert_eq!(
            step(&mut machine, S / 2, other.clone()),
            expected,
            "{other:?}"
        );
        let is_master = *machine.state() == State::Master;
        assert_eq!(is_master, expected != yields, "{other:?}");
        if is_master {
            assert_eq!(
                machine.wake_us(),
                Some(S + S / 2),
                "the advert timer restarts"
            );
        }
    }
    let mut quiet = master(Settings {
        answer_lower: false,
        last_word: true,
        ..settings(100)
    });
    assert_eq!(
        step(&mut quiet, 1, advert_from("192.0.2.9", 9)),
        [Effect::Announce]
    );
    assert_eq!(
        step(&mut quiet, 1, advert_from("192.0.2.9", 200)),
        [Effect::Advertise(100), Effect::RemoveAddresses]
    );
}

#[test]
fn stop_and_fault_follow_spec() {
    let resignation = [Effect::Advertise(0), Effect::RemoveAddresses].as_slice();
    let unfit = || Event::InterfaceUnusable("no link".to_owned());
    for (event, expected) in [
        (unfit(), resignation),
        (Event::Stopped, resignation),
        (Event::HandedOver, &resignation[1..]),
    ] {
        let mut machine = master(settings(100));
        assert_eq!(step(&mut machine, 1, event.clone()), expected);
        assert_eq!(machine.wake_us(), None);
        assert_eq!(step(&mut backup(settings(100)), 1, event), []);
    }
    let mut machine = master(settings(100));
    step(&mut machine, 1, unfit());
    assert_eq!(step(&mut machine, S, advert_from("192.0.2.1", 9)), []);
    assert_eq!(step(&mut machine, 2 * S, Event::InterfaceUsable), []);
    assert_eq!(becomes_master_at(&mut machine) / 10_000, 560);
    let mut owner = Machine::new(settings(255));
    assert_eq!(
        step(&mut owner, 0, Event::InterfaceUsable)[1],
        Effect::AddAddresses,
        "an owner does not wait"
    );
}

#[test]
fn new_priority_applies_to_next_advert() {
    let mut machine = master(settings(100));
    assert_eq!(step(&mut machine, 1, Event::Configured(settings(120))), []);
    assert_eq!(advance_to(&mut machine, S), [(S, Effect::Advertise(120))]);
    let mut machine = backup(settings(100));
    step(&mut machine, 1, Event::Configured(settings(80)));
    step(&mut machine, 2 * S, advert_from("192.0.2.1", 90));
    assert!(
        becomes_master_at(&mut machine) > 5 * S,
        "priority 90 now outranks ours"
    );
}

/// With `preempt_delay` 2, a backup defers to a lower-priority master for 2 s after its first
/// advert. The delay does not apply if no master is heard.
#[test]
fn preemption_can_be_delayed() {
    let delayed = Settings {
        preempt_delay_us: 2 * S,
        ..settings(200)
    };
    let mut machine = backup(delayed.clone());
    for second in 1..9 {
        advance_to(&mut machine, second * S);
        if *machine.state() == State::Master {
            break;
        }
        step(&mut machine, second * S, advert_from("192.0.2.1", 9));
    }
    // The adverts at 1 s and 2 s reset the timer; the one at 3 s comes after the delay.
    let Some(next) = machine.wake_us() else {
        panic!("no timer is set")
    };
    assert_eq!(
        next / 10_000,
        621,
        "master at 5.21 s, next advert a second later"
    );
    assert_eq!(becomes_master_at(&mut backup(delayed)) / 10_000, 321);
}

#[test]
fn interval_of_the_master_is_learnt_with_version_3() {
    let mut machine = backup(Settings {
        version: Version::V3,
        ..settings(128)
    });
    let slow = Event::Advert {
        from: "192.0.2.1".parse().unwrap(),
        priority: 200,
        interval_us: 2 * S,
    };
    step(&mut machine, S, slow);
    assert_eq!(becomes_master_at(&mut machine), S + 7 * S);
    assert_eq!(machine.wake_us().map(|at| at % S), Some(0));
}

#[test]
fn a_silent_master_that_answers_keeps_its_addresses() {
    let probing = Settings {
        ask: true,
        ..settings(100)
    };
    let mut machine = backup(probing.clone());
    step(&mut machine, S, advert_from("192.0.2.1", 200));
    let probes = advance_to(&mut machine, 4 * S);
    assert_eq!(
        probes[0],
        (3 * S + S / 4, Effect::Probe),
        "probing starts after two missed adverts"
    );
    assert!(probes.iter().all(|(_, effect)| *effect == Effect::Probe));
    for _ in 0..20 {
        let now_us = machine.wake_us().unwrap();
        if step(&mut machine, now_us, Event::Tick) == [Effect::Probe] {
            step(&mut machine, now_us + 100, Event::Claimed(MAC));
        }
        assert_eq!(*machine.state(), State::Contested(MAC));
    }
    let last_us = machine.wake_us().unwrap();
    let timeline = advance_to(&mut machine, last_us + 2 * S);
    assert!(timeline.iter().filter(|(_, e)| *e == Effect::Probe).count() == 3);
    assert_eq!(
        *machine.state(),
        State::Master,
        "takes over once probes go unanswered"
    );

    // A lower-priority master that is still heard is not probed: it yields to our advert.
    let mut machine = backup(probing);
    for half in 1..9 {
        let now_us = half * S / 2;
        let timeline = advance_to(&mut machine, now_us);
        assert!(!timeline.iter().any(|(_, effect)| *effect == Effect::Probe));
        if *machine.state() == State::Master {
            return;
        }
        step(&mut machine, now_us, advert_from("192.0.2.1", 9));
    }
    panic!("never took over from a lower-priority master");
}

#[test]
fn stalled_speaker_listens_before_becoming_master() {
    let mut late = master(Settings {
        ask: true,
        ..settings(100)
    });
    assert_eq!(
        step(&mut late, 5 * S, Event::Tick),
        [Effect::RemoveAddresses]
    );
    assert_eq!(*late.state(), State::Backup(None));
    let mut waiting = backup(Settings {
        ask: true,
        ..settings(100)
    });
    assert_eq!(step(&mut waiting, 50 * S, Event::Tick), [Effect::Probe]);
    step(&mut waiting, 50 * S + 9, Event::Claimed(MAC));
    assert_eq!(*waiting.state(), State::Contested(MAC));
}

/// Two speakers and the messages in flight between them.
struct Network {
    machines: [Machine; 2],
    has_addresses: [bool; 2],
    in_flight: Vec<(u64, usize, Event)>,
    now_us: u64,
    seed: u64,
}

impl Network {
    fn chance(&mut self, percent: u64) -> bool {
        self.random() % 100 < percent
    }

    /// SplitMix64, so that a seed reproduces a run.
    fn random(&mut self) -> u64 {
        self.seed = self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.seed;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn send(&mut self, to: usize, event: &Event, is_lossy: bool) {
        for _ in 0..if is_lossy && self.chance(20) { 2 } else { 1 } {
            if is_lossy && self.chance(40) {
                continue;
            }
            let delay_us = if is_lossy {
                self.random() % (3 * S)
            } else {
                200
            };
            self.in_flight
                .push((self.now_us + delay_us, to, event.clone()));
        }
    }

    fn run(&mut self, until_us: u64, is_lossy: bool) {
        loop {
            let arrival = self.in_flight.iter().map(|(at, ..)| *at).min();
            let wake = self.machines.iter().filter_map(Machine::wake_us).min();
            let next_us = arrival.into_iter().chain(wake).min().unwrap_or(until_us);
            if next_us >= until_us {
                self.now_us = until_us;
                return;
            }
            self.now_us = self.now_us.max(next_us);
            let message = self.in_flight.iter().position(|(at, ..)| *at <= next_us);
            let (index, event) = match message.map(|at| self.in_flight.swap_remove(at)) {
                Some((_, index, event)) => (index, event),
                None => {
                    let due = |m: &Machine| m.wake_us().is_some_and(|at| at <= next_us);
                    (usize::from(!due(&self.machines[0])), Event::Tick)
                }
            };
            self.step(index, event, is_lossy);
        }
    }

    fn step(&mut self, index: usize, event: Event, is_lossy: bool) {
        let other = 1 - index;
        for effect in step(&mut self.machines[index], self.now_us, event) {
            let settings = self.machines[index].settings();
            match effect {
                Effect::Advertise(priority) => {
                    let event = Event::Advert {
                        from: settings.source,
                        priority,
                        interval_us: settings.interval_us,
                    };
                    self.send(other, &event, is_lossy);
                }
                Effect::AddAddresses => self.has_addresses[index] = true,
                Effect::RemoveAddresses => self.has_addresses[index] = false,
                Effect::Probe if self.has_addresses[other] => {
                    self.send(index, &Event::Claimed(MAC), is_lossy);
                }
                Effect::Probe | Effect::Announce => {}
            }
        }
        let is_master = *self.machines[index].state() == State::Master;
        assert_eq!(self.has_addresses[index], is_master, "seed {}", self.seed);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn one_master_when_faults_stop(
        seed: u64,
        priorities in prop::array::uniform2(1_u8..=255),
        preempt in prop::array::uniform2(any::<bool>()),
        ask in prop::array::uniform2(any::<bool>()),
        is_v3: bool,
    ) {
        let machine = |i: usize| Machine::new(Settings {
            version: if is_v3 { Version::V3 } else { Version::V2 },
            preempt: preempt[i],
            ask: ask[i],
            source: ["192.0.2.1", "192.0.2.2"][i].parse().unwrap(),
            ..settings(priorities[i])
        });
        let mut network = Network {
            machines: [machine(0), machine(1)],
            has_addresses: [false; 2],
            in_flight: Vec::new(),
            now_us: 0,
            seed,
        };
        for index in 0..2 {
            network.step(index, Event::InterfaceUsable, true);
        }
        network.run(60 * S, true);
        // Delayed messages arrive within 3 s; then every speaker's timer expires once.
        network.run(75 * S, false);
        for _ in 0..50 {
            let until_us = network.now_us + S / 10;
            network.run(until_us, false);
            prop_assert_eq!(network.has_addresses.iter().filter(|has| **has).count(), 1);
        }
        if preempt == [true; 2] && priorities[0] != priorities[1] {
            prop_assert_eq!(network.has_addresses[1], priorities[1] > priorities[0]);
        }
    }
}

/// The members of a sync group win or lose an election together.
#[test]
fn sync_group_members_follow_each_other() {
    let mut machine = master(settings(100));
    let waits = Event::SyncGroup(SyncGroupState::Wait);
    let resigns = [Effect::Advertise(0), Effect::RemoveAddresses];
    assert_eq!(step(&mut machine, S / 2, waits.clone()), resigns);
    assert_eq!(
        advance_to(&mut machine, 30 * S),
        [],
        "stays backup while another member cannot be master"
    );
    step(&mut machine, 30 * S, Event::SyncGroup(SyncGroupState::Free));
    let at_us = becomes_master_at(&mut machine);
    assert!((30 * S..32 * S).contains(&at_us), "{at_us}");

    let leads = Event::SyncGroup(SyncGroupState::Lead);
    let takes = [
        Effect::Advertise(100),
        Effect::AddAddresses,
        Effect::Announce,
    ];
    assert_eq!(
        step(&mut backup(settings(100)), S, leads.clone()),
        [],
        "a new speaker listens for one interval first"
    );
    assert_eq!(
        step(&mut backup(settings(100)), 2 * S, leads.clone()),
        takes
    );
    let mut machine = backup(settings(100));
    step(&mut machine, S, advert_from("192.0.2.1", 101));
    assert_eq!(machine.defers_until_us(), 3 * S);
    assert_eq!(
        step(&mut machine, 2 * S, leads.clone()),
        [],
        "defers to a higher-priority master"
    );
    assert_eq!(
        step(&mut machine, 3 * S, leads.clone()),
        takes,
        "takes over once that master's advert is overdue"
    );
    let mut machine = backup(settings(100));
    step(&mut machine, S, advert_from("192.0.2.1", 99));
    assert_eq!(
        step(&mut machine, 2 * S, leads),
        takes,
        "does not defer to a lower-priority master"
    );
    let mut owner = Machine::new(settings(255));
    step(&mut owner, 0, waits);
    assert_eq!(step(&mut owner, 0, Event::InterfaceUsable), []);
}

#[test]
fn startup_delay_postpones_election() {
    let mut machine = backup(Settings {
        startup_delay_us: 5 * S,
        ..settings(255)
    });
    assert_eq!(becomes_master_at(&mut machine), 8 * S + 3906);
}

#[test]
fn boot_delay_postpones_only_an_early_election() {
    for (start_s, master_s) in [(10, 33), (50, 53)] {
        let mut machine = Machine::new(Settings {
            boot_delay_us: 30 * S,
            ..settings(100)
        });
        step(&mut machine, start_s * S, Event::InterfaceUsable);
        assert_eq!(becomes_master_at(&mut machine) / S, master_s);
    }
}
