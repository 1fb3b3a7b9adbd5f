use super::*;

const REPLACE_AFTER_MS: u64 = 600_000;

/// Parses members, which are numbered from 1. Each is `ROLE[ORIGIN][@DOMAIN][:STATE]`: the role is
/// `v`, `l` or `w`; `!` marks it as assigned and `?` as inherited. Member 1 leads.
fn members(text: &str) -> Vec<ObservedMember> {
    let member = |(id, spec): (u32, &str)| {
        let (spec, state) = spec.split_once(':').unwrap_or((spec, ""));
        let (spec, domain) = spec.split_once('@').unwrap_or((spec, ""));
        let role = match &spec[..1] {
            "v" => MemberRole::Voter,
            "l" => MemberRole::Learner,
            _ => MemberRole::Witness,
        };
        let online = |online_ms| (MemberHealth::Healthy { online_ms }, 0);
        let (health, silent_ms) = match state {
            "" | "changing" => online(SETTLE_MS),
            "new" => online(0),
            "unfit" => (MemberHealth::Unfit, 0),
            "leaving" => (MemberHealth::Leaving, 0),
            "lost" => (MemberHealth::Lost, 1_000),
            "stuck" => (MemberHealth::Lost, SETTLE_MS),
            "down" | "unstarted" => (MemberHealth::Down, 6_000),
            "overdue" => (MemberHealth::Lost, REPLACE_AFTER_MS + 1),
            _ => panic!("unknown state {state}"),
        };
        ObservedMember {
            id: NodeId(id),
            role,
            origin: match &spec[1..] {
                "!" => RoleOrigin::Assigned,
                "?" => RoleOrigin::Inherited,
                _ => RoleOrigin::Automatic,
            },
            has_vote: role.votes() != matches!(state, "changing" | "unstarted"),
            is_leader: id == 1,
            domain: (!domain.is_empty()).then(|| domain.to_owned()),
            health,
            silent_ms,
        }
    };
    (1..).zip(text.split_whitespace()).map(member).collect()
}

/// Applies changes until there is none. Returns them as `+ID` and `-ID`.
fn settle(members: &mut [ObservedMember], replace_after_ms: u64) -> String {
    let mut steps = Vec::new();
    while let Some(change) = next_role_change(members, replace_after_ms) {
        let member = &mut members[change.id.0 as usize - 1];
        (member.role, member.has_vote) = (change.role, change.role.votes());
        let sign = if member.has_vote { '+' } else { '-' };
        steps.push(format!("{sign}{}", change.id));
        assert!(steps.len() < 30, "does not converge: {steps:?} {members:?}");
    }
    steps.join(" ")
}

#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (text, steps) in cases {
        assert_eq!(
            settle(&mut members(text), REPLACE_AFTER_MS),
            *steps,
            "{text}"
        );
    }
}

#[test]
fn five_members_vote() {
    check(&[
        ("v v v v", ""),
        ("v v v v v l l", ""),
        ("v v v l l:unfit l l", "+4 +6"),
        ("v v v v v v v", "-7 -6"),
        ("v v v v v w!", "-5"),
        ("v v! v! v! v! v!", "-1"),
        ("l v! v! v! v! v! v!", "+1"),
    ]);
}

#[test]
fn vote_moves_once_its_holder_is_down() {
    check(&[
        ("v v:down v v v l l", "+6 -2"),
        (
            "v:leaving v:leaving v:leaving v v l l l",
            "+6 -3 +7 -2 +8 -1",
        ),
        ("v v v v v:unstarted l", "+6 -5"),
        ("v v:down v v v l:new l", "+7 -2"),
        ("v v:down v v v l:new", "+6 -2"),
        ("v v:overdue v v v l", "+6 -2"),
        ("v v:stuck v v v l", ""),
        ("v v:unfit v v v l", ""),
        ("v v:down v v v l:unfit l:down l:leaving", ""),
    ]);
}

#[test]
fn small_cluster_keeps_its_voters() {
    check(&[
        ("v v:overdue l", ""),
        ("v v v:overdue", ""),
        ("v v v v:down", ""),
        ("v v v v:overdue", "-4"),
        ("v v v v v:overdue", ""),
    ]);
}

#[test]
fn recovery_goes_first_unless_a_voter_is_about_to_exit() {
    check(&[
        ("v v:down v v v l l:lost", ""),
        ("v v:down v v v l l:stuck", "+6 -2"),
        ("v v:leaving v v v l l:lost", "+6 -2"),
    ]);
}

#[test]
fn one_change_is_made_at_a_time() {
    check(&[
        ("v v:down v v v v:changing l", ""),
        ("v l:changing v:down v v v l", ""),
        // The successor has failed before it got its vote.
        ("v v:down v v v v:unstarted l", "-6 +7 -2"),
        ("v v v v v w!:unstarted", ""),
        ("v v:down v v v v?:unstarted l", ""),
    ]);
}

#[test]
fn assigned_roles_never_change() {
    check(&[
        ("v v v!:overdue v v l", ""),
        ("v v v:overdue l!", ""),
        ("v v w!:overdue l!", ""),
        ("v v l! l!", ""),
        ("v! v! v! v! v! v! v!", ""),
    ]);
}

#[test]
fn inherited_roles_change_only_to_replace_an_overdue_voter() {
    check(&[
        ("v? v? v? v? v? v? v? v?", ""),
        ("v? v? l?", ""),
        ("v? v? v?:down l?", ""),
        ("v? v? v?:overdue l?", "+4 -3"),
        ("v? v? w?:overdue l?", ""),
        ("v? v?:overdue l?", ""),
        ("v? v? v? v? v? v? v?:overdue l? l", "+9 -7"),
        ("v?@a v?@a v?@a v?@a v?@a l@b", ""),
    ]);
}

#[test]
fn votes_spread_across_fault_domains() {
    check(&[
        ("v@a v@a v@a v@a v@a l@b l@b l@c l@c", "+6 -5 +8 -4 +7 -3"),
        ("v@a v@a v@a v@b v@b l@b l@a", ""),
        ("v@a v@a v@a v@b w! l@b", "+6 -3"),
        ("v@a v@a v@b v@b v@c:down l@a l@c", "+7 -5"),
        ("v@a v@a v@a v@a v@a l@b:new", ""),
        ("v@a v@a v@a v@a v@a:unfit l@b", ""),
    ]);
}

#[test]
fn no_vote_moves_if_replacement_is_off() {
    let steps = |text| settle(&mut members(text), 0);
    assert_eq!(steps("v v:overdue v:down v:leaving v l"), "");
    assert_eq!(steps("v@a v@a v@a v@a v@a l@b"), "");
    assert_eq!(steps("v v v v l"), "+5");
}

#[test]
fn leaving_voter_waits_only_if_it_will_be_relieved() {
    let waits = |text| awaits_successor(&members(text), NodeId(1), REPLACE_AFTER_MS);
    assert!(waits("v:leaving v v v v l"));
    assert!(waits("v:leaving v v v v v"));
    assert!(waits("l:changing v v v v v"));
    for text in [
        "v:leaving v v v v",
        "v:leaving v v v v l:leaving l! l?",
        "v!:leaving v v v v l",
        "v?:leaving v v v v l",
        "v:leaving v l",
        "l:leaving v v v v v l",
    ] {
        assert!(!waits(text), "{text}");
    }
}

/// Settles clusters of up to ten members that are drawn from all kinds.
#[test]
fn every_cluster_settles_without_losing_a_working_vote_that_it_needs() {
    let mut seed = 1_u64;
    let mut pick = |choices: &[&'static str]| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        choices[(seed >> 33) as usize % choices.len()]
    };
    for size in (3..=10).cycle().take(20_000) {
        let specs = (0..size).map(|_| {
            let role = pick(&[
                "v", "v", "v", "v", "l", "l", "l", "v!", "l!", "w!", "v?", "l?",
            ]);
            let state = pick(&["", "", "", "", "", "new", "leaving", "down", "overdue"]);
            format!("{role}@{}:{state}", pick(&["", "a", "a", "b", "c"]))
        });
        let text = specs.collect::<Vec<_>>().join(" ");
        let (before, mut after) = (members(&text), members(&text));
        settle(&mut after, REPLACE_AFTER_MS);
        for (old, new) in before.iter().zip(&after) {
            assert!(
                old.origin != RoleOrigin::Assigned || old.role == new.role,
                "{text}"
            );
            assert!(old.has_vote || !new.has_vote || new.is_healthy(), "{text}");
        }
        // How many further failures quorum survives. More than five voters are not kept for that.
        let margin = |members: &[ObservedMember]| {
            let voters = || members.iter().filter(|it| it.has_vote);
            let healthy = voters().filter(|it| it.is_healthy()).count();
            healthy
                .checked_sub(voters().count() / 2 + 1)
                .map(|it| it.min(2))
        };
        assert!(margin(&after) >= margin(&before), "{text}");
    }
}
