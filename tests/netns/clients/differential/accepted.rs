//! The intended differences. Each is a row of a table in `docs/reference/compatibility.md`.

use std::collections::BTreeSet;

use super::causes::{add_colocated, add_dependents, primitives_in, words};
use super::compare::Difference;
use super::facts::{Facts, Key, Kind};
use super::sequence::{Event, Step};

/// The heading of the page's table.
const HEADING: &str = "## Differences that agents and scripts can see";

/// The topic of differences that `systole watch` attributes to a known change of the scheduler.
pub(super) const SCHEDULER_VERSION: &str = "Scheduler version";

/// The step in which a difference occurred, and all facts of Pacemaker and Systole.
pub(super) struct Context<'a> {
    pub(super) step: &'a Step,
    pub(super) facts: &'a [Facts; 2],
    /// The facts of Systole after the previous step.
    pub(super) before: Option<&'a Facts>,
    /// The facts of both stacks after each earlier step.
    pub(super) earlier: &'a [[Facts; 2]],
}

impl Context<'_> {
    fn has_fencing(&self) -> bool {
        let mut keys = self.facts[1].keys();
        keys.any(|key| key.kind == Kind::Calls && key.subject.starts_with("fencing "))
    }

    fn had_property(&self, name: &str, value: &str) -> bool {
        let key = Key::new(Kind::Configuration, name);
        (self.before.and_then(|facts| facts.get(&key))).is_some_and(|it| it == value)
    }

    /// Returns the resource of a fact about a node that is absent now.
    fn resource_on_absent_node(&self, key: &Key) -> Option<String> {
        let (id, host) = key.subject.split_once(" on ")?;
        let state = self.facts[1].get(&Key::new(Kind::Node, host));
        state
            .is_none_or(|it| it != "running")
            .then(|| id.to_owned())
    }

    fn is_cleanup(&self) -> bool {
        matches!(&self.step.event, Event::Command { line, .. }
            if ["--cleanup", "--refresh", "crm_failcount"].iter().any(|word| line.contains(word)))
    }
}

/// An intended difference.
pub(super) struct Accepted {
    /// The first cell of its row.
    pub(super) topic: &'static str,
    /// The variables and attributes that differ, which the row must name. A final `*` matches any
    /// text. If there are none, `applies` alone decides.
    names: &'static [&'static str],
    applies: fn(&Difference, &Context<'_>) -> bool,
}

const ACCEPTED: &[Accepted] = &[
    Accepted {
        topic: "Settings of Pacemaker's daemons",
        names: &[
            "HA_cluster_type",
            "HA_quorum_type",
            "HA_mcp",
            "HA_logfile",
            "HA_LOGFILE",
            "PCMK_cluster_type",
            "PCMK_quorum_type",
            "PCMK_mcp",
            "PCMK_debug",
            "PCMK_logfile",
            "PCMK_watchdog",
            "OCF_OUTPUT_FORMAT",
        ],
        applies: |it, _| it.systole.is_none(),
    },
    Accepted {
        topic: "Variables for one kind of agent",
        names: &["PCMK_service", "HA_debug"],
        applies: |it, _| {
            let is_fence_agent = ["power ", "fencing "].map(|id| it.key.subject.starts_with(id));
            it.systole.is_none() && is_fence_agent.contains(&true) == (it.key.name == "HA_debug")
        },
    },
    Accepted {
        topic: "Additional variables",
        names: &[
            "HOME",
            "HA_RSCTMP",
            "HA_SBIN_DIR",
            "SYSTOLE_DIR",
            "SYSTOLE_NODE",
            "PYTHONWARNINGS",
            "OCF_RESKEY_CRM_meta_op_target_rc",
        ],
        applies: |it, _| it.pacemaker.is_none(),
    },
    Accepted {
        topic: "Locale",
        names: &["LANG", "LC_ALL"],
        applies: |it, _| matches!(it.values(), (Some("C"), None) | (None, Some("C"))),
    },
    Accepted {
        topic: "Directories",
        names: &["PATH", "PWD"],
        applies: |it, _| match it.values() {
            (Some(path), Some(ours)) if it.key.name == "PATH" => ours.contains(path),
            (_, ours) => ours == Some("/"),
        },
    },
    Accepted {
        topic: "Feature set",
        names: &["OCF_RESKEY_crm_feature_set", "#feature-set"],
        applies: |it, _| it.pacemaker.is_some() && it.systole.is_some(),
    },
    Accepted {
        topic: "Order of node lists",
        names: &[
            "OCF_RESKEY_CRM_meta_notify_all_uname",
            "OCF_RESKEY_CRM_meta_notify_available_uname",
        ],
        applies: |it, _| sorted_words(&it.pacemaker) == sorted_words(&it.systole),
    },
    Accepted {
        topic: "Failure policy of a demotion",
        names: &["OCF_RESKEY_CRM_meta_on_fail"],
        applies: |it, _| it.pacemaker.is_none() && it.key.call.ends_with(":demote"),
    },
    Accepted {
        topic: "Parameters of a stop",
        names: &[],
        applies: |it, context| {
            let name = it.key.name.trim_start_matches("OCF_RESKEY_");
            let calls = context.facts[1].get(&Key::new(Kind::Calls, &it.key.subject));
            let service = Key::new(Kind::Service, &it.key.subject);
            let service = context.before.and_then(|facts| facts.get(&service));
            let is_in_use = |value: &String| {
                words(service.map(String::as_str)).contains(&format!("{name}={value}").as_str())
                    // An injected state has no record of the parameters.
                    || service.is_some_and(|state| !state.contains('='))
                    || calls.is_some_and(|calls| calls.contains("start="))
            };
            let is_intended = match name {
                "value" | "soft" => it.systole.as_ref().is_some_and(is_in_use),
                "OCF_CHECK_LEVEL" => it.systole.is_none(),
                "scores" => it.pacemaker.is_none(),
                _ => false,
            };
            // Without its parameters, the agent does not delete its promotion score.
            let is_stale_score = it.systole.is_none()
                && (name.strip_prefix("master-")).is_some_and(|id| {
                    !context.facts[0].contains_key(&Key::new(Kind::Configuration, id))
                });
            it.key.call.ends_with(":stop") && is_intended || is_stale_score
        },
    },
    Accepted {
        topic: "Dependents during a cleanup",
        names: &[],
        applies: |it, context| {
            let (theirs, ours) = it.values();
            let is_disruptive =
                |call: &&str| call.starts_with("stop") || call.starts_with("demote");
            let is_check = |call: &&str| call.starts_with("probe") || call.starts_with("monitor");
            let is_notified = |call: &&str| matches!(*call, "pre-stop" | "pre-demote");
            context.is_cleanup()
                && matches!(it.key.kind, Kind::Calls | Kind::Order)
                && (words(theirs).iter()).any(|call| is_disruptive(call) || is_notified(call))
                && words(ours).iter().all(is_check)
        },
    },
    Accepted {
        topic: "Configuration after a restart",
        names: &[],
        applies: |it, context| {
            let has_children = |facts: &Facts| {
                let place = format!(" in {} ", it.key.subject);
                facts.values().any(|value| value.contains(&place))
            };
            it.key.kind == Kind::Configuration
                && it.key.subject.ends_with("-meta_attributes")
                && it.systole.is_none()
                && !has_children(&context.facts[0])
        },
    },
    Accepted {
        topic: "Restart of a blocked resource",
        names: &[],
        applies: |it, context| {
            let Event::Command { line, .. } = &context.step.event else {
                return false;
            };
            let named = primitives_in(line);
            let is_start = |(key, calls): (&Key, &String)| {
                key.kind == Kind::Calls
                    && words(Some(calls)).contains(&"start")
                    && (named.is_empty() || named == primitives_in(&key.subject))
            };
            line.contains("--restart")
                && it.key.kind == Kind::Exit
                && it.values() == (Some("0"), Some("1"))
                && !context.facts[0].iter().any(is_start)
        },
    },
    Accepted {
        topic: "Restart of a clone instance",
        names: &[],
        applies: |it, context| {
            let Event::Command { line, .. } = &context.step.event else {
                return false;
            };
            let [pacemaker, systole] = context.facts;
            let has_moved = |id: &String| {
                pacemaker.iter().any(|(key, calls)| {
                    key.kind == Kind::Calls
                        && key.subject.starts_with(&format!("{id} "))
                        && calls.starts_with("start")
                        && !systole.contains_key(key)
                })
            };
            let (theirs, ours) = it.values();
            let mut theirs = words(theirs).into_iter();
            line.contains("--restart")
                && line.contains("--node")
                && primitives_in(&it.key.subject).iter().any(has_moved)
                && match it.key.kind {
                    Kind::Calls => words(ours).iter().all(|call| theirs.any(|it| it == *call)),
                    Kind::Order => ours.is_none(),
                    Kind::Environment => it.key.name.contains("_notify_"),
                    _ => false,
                }
        },
    },
    Accepted {
        topic: "Ignored failures",
        names: &[],
        applies: |it, context| {
            let is_ignored = |id: &String| {
                context.facts[1].iter().any(|(key, value)| {
                    key.subject.starts_with(&format!("{id}-monitor"))
                        && value.contains(r#""on-fail": "ignore""#)
                })
            };
            let is_count = |key: &Key| {
                key.name.starts_with("fail-count-")
                    && (key.name.contains("#monitor") || key.name.contains("#demote"))
                    && !context.facts[1].contains_key(key)
                    && primitives_in(&key.name).iter().any(is_ignored)
            };
            // The count can reach `migration-threshold`, so that only Pacemaker moves the resource.
            let has_moved = matches!(&context.step.event, Event::SetState { resource, .. }
                if is_ignored(resource) && primitives_in(&it.key.subject).contains(resource))
                && context.facts[0].keys().any(is_count)
                && !context.facts[1].keys().any(|key| key.kind == Kind::Calls);
            is_count(&it.key) || has_moved && it.key.kind != Kind::Environment
        },
    },
    Accepted {
        topic: "Resources left on a stopped node",
        names: &[],
        applies: |it, context| {
            let ours = &context.facts[1];
            let services = ours.keys().filter(|key| key.kind == Kind::Service);
            let mut left = services
                .filter_map(|key| key.subject.split_once(" on "))
                .filter(|(_, host)| {
                    (ours.get(&Key::new(Kind::Node, host))).is_some_and(|it| it != "running")
                });
            left.any(|(id, _)| match it.key.kind {
                Kind::Rest => true,
                Kind::Service => it.systole.is_none() && primitives_in(&it.key.subject) == [id],
                _ => false,
            })
        },
    },
    Accepted {
        topic: "Node lost in maintenance mode",
        names: &[],
        applies: |it, context| {
            it.key == Key::new(Kind::Rest, "")
                && matches!(context.step.event, Event::Crash(_))
                && context.had_property("maintenance-mode", "true")
                && context.had_property("stonith-enabled", "false")
        },
    },
    Accepted {
        topic: "Unmanaged resource on a lost node",
        names: &[],
        applies: |it, context| {
            let is_managed_again = matches!(&context.step.event, Event::Command { line, .. }
                if line.ends_with("is-managed --parameter-value true"));
            let vanished = context.earlier.windows(2).flat_map(|pair| {
                let (before, after) = (&pair[0][1], &pair[1][1]);
                before.keys().filter(|key| {
                    key.kind == Kind::Service
                        && !after.contains_key(key)
                        && !after.contains_key(&Key::new(Kind::Calls, &key.subject))
                })
            });
            let mut blocked = vanished
                .filter_map(|key| context.resource_on_absent_node(key))
                .collect();
            add_dependents(&mut blocked, &context.facts[1]);
            let is_blocked = |key: &Key| {
                key.kind == Kind::Service
                    && !context.facts[1].contains_key(key)
                    && primitives_in(&key.subject)
                        .iter()
                        .any(|id| blocked.contains(id))
            };
            is_managed_again
                && context.had_property("stonith-enabled", "false")
                && (is_blocked(&it.key)
                    || it.key.kind == Kind::Rest && context.facts[0].keys().any(is_blocked))
        },
    },
    Accepted {
        topic: "Cleanup of an offline node",
        names: &[],
        applies: |it, context| {
            let earlier = context.earlier.iter().flat_map(|[theirs, _]| theirs);
            let mut cleared = earlier
                .filter(|(key, calls)| key.kind == Kind::Calls && calls.contains("=6"))
                .filter_map(|(key, _)| context.resource_on_absent_node(key))
                .collect();
            add_dependents(&mut cleared, &context.facts[1]);
            context.is_cleanup()
                && matches!(
                    it.key.kind,
                    Kind::Service | Kind::Calls | Kind::Order | Kind::Monitors
                )
                && matches!(it.values(), (None | Some("probe=7"), Some(_)))
                && primitives_in(&it.key.subject)
                    .iter()
                    .any(|id| cleared.contains(id))
        },
    },
    Accepted {
        topic: "Inconclusive probe of a started resource",
        names: &[],
        applies: |it, context| {
            let [pacemaker, systole] = context.facts;
            let is_left_running = |(key, calls): &(&Key, &String)| {
                key.kind == Kind::Calls
                    && matches!(calls.as_str(), "probe=2" | "probe=5")
                    && systole.contains_key(&Key::new(Kind::Service, &key.subject))
            };
            let left = pacemaker.iter().filter(is_left_running);
            let mut blocked = left
                .flat_map(|(key, _)| primitives_in(&key.subject))
                .collect();
            add_dependents(&mut blocked, pacemaker);
            let is_blocked = |id| blocked.contains(&id);
            match it.key.kind {
                Kind::Rest => !blocked.is_empty(),
                Kind::Service => {
                    it.systole.is_none()
                        && primitives_in(&it.key.subject).into_iter().any(is_blocked)
                }
                _ => false,
            }
        },
    },
    Accepted {
        topic: "Repeated notifications",
        names: &[],
        applies: |it, context| {
            let (theirs, ours) = it.values();
            // A node's return and a promotion score can abort a transition of Systole as well.
            let may_repeat = matches!(context.step.event, Event::Return)
                || (context.facts[1].keys()).any(|key| key.name.starts_with("master-"));
            it.key.kind == Kind::Calls
                && without_repeats(words(theirs)) == without_repeats(words(ours))
                && (may_repeat || words(ours).len() < words(theirs).len())
        },
    },
    Accepted {
        topic: "Stops when a node returns",
        names: &[
            "OCF_RESKEY_CRM_meta_notify_active_resource",
            "OCF_RESKEY_CRM_meta_notify_active_uname",
            "OCF_RESKEY_CRM_meta_notify_inactive_resource",
            "OCF_RESKEY_CRM_meta_notify_stop_resource",
            "OCF_RESKEY_CRM_meta_notify_stop_uname",
        ],
        applies: |it, context| {
            let id = primitives_in(&it.key.subject);
            let has_stopped = (context.facts[1].keys())
                .any(|key| key.call.ends_with(":stop") && primitives_in(&key.subject) == id);
            matches!(context.step.event, Event::Return) && has_stopped
        },
    },
    Accepted {
        topic: "Notifications during a cleanup",
        names: &[],
        applies: |it, context| {
            let [theirs, ours] = [&it.pacemaker, &it.systole].map(|calls| {
                let mut calls = words(calls.as_deref());
                for (pre, post) in [("pre-start", "post-start"), ("pre-stop", "post-stop")] {
                    let is_aborted = !calls.contains(&post);
                    calls.retain(|call| !(is_aborted && *call == pre));
                }
                calls
            });
            context.is_cleanup() && it.key.kind == Kind::Calls && theirs == ours
        },
    },
    Accepted {
        topic: "Notification of a fenced instance",
        names: &[],
        applies: |it, context| {
            let [theirs, ours] = [&it.pacemaker, &it.systole].map(|calls| {
                let mut calls = without_repeats(words(calls.as_deref()));
                calls.sort_by_key(|call| *call == "post-stop");
                calls
            });
            it.key.kind == Kind::Calls && context.has_fencing() && theirs == ours
        },
    },
    Accepted {
        topic: "Notifications after the DC is fenced",
        names: &[],
        applies: |it, context| {
            let [theirs, ours] =
                [&it.pacemaker, &it.systole].map(|calls| without_repeats(words(calls.as_deref())));
            let others = |calls: &[&str]| {
                let is_teardown = |call: &str| call.ends_with("-stop") || call.ends_with("-demote");
                let others = calls.iter().filter(|call| !is_teardown(call));
                others.copied().collect::<Vec<_>>().join(" ")
            };
            let lists_fenced_node = |facts: &Facts| {
                let mut key = it.key.clone();
                "OCF_RESKEY_CRM_meta_notify_stop_uname".clone_into(&mut key.name);
                let hosts = words(facts.get(&key).map(String::as_str));
                let fencing = |host| Key::new(Kind::Calls, &format!("fencing on {host}"));
                hosts.iter().any(|host| facts.contains_key(&fencing(host)))
            };
            context.has_fencing()
                && context
                    .step
                    .fault
                    .as_ref()
                    .is_some_and(|fault| fault.action == "stop")
                && match it.key.kind {
                    Kind::Calls => theirs.len() < ours.len() && others(&theirs) == others(&ours),
                    Kind::Environment => {
                        it.key.name.contains("_notify_")
                            && context.facts.each_ref().map(lists_fenced_node) == [false, true]
                    }
                    _ => false,
                }
        },
    },
    Accepted {
        topic: "Resource on a node in maintenance",
        names: &[],
        applies: |it, context| {
            let ours = &context.facts[1];
            let runs_in_maintenance = |id: &String| {
                ours.iter().any(|(key, value)| {
                    let host = key.subject.split(' ').next().unwrap_or_default();
                    (key.name.as_str(), value.as_str()) == ("maintenance", "true")
                        && ours.contains_key(&Key::new(Kind::Service, &format!("{id} on {host}")))
                })
            };
            let mut theirs = words(it.pacemaker.as_deref());
            theirs.retain(|call| !call.starts_with("monitor"));
            matches!(it.key.kind, Kind::Calls | Kind::Monitors)
                && theirs == words(it.systole.as_deref())
                && primitives_in(&it.key.subject)
                    .iter()
                    .any(runs_in_maintenance)
        },
    },
    Accepted {
        topic: "Probes after a cleanup",
        names: &[],
        applies: |it, context| {
            let [theirs, ours] = [&it.pacemaker, &it.systole].map(|calls| {
                let mut calls = words(calls.as_deref());
                calls.retain(|call| !call.starts_with("probe"));
                // A monitor runs again if its history is deleted after it was started.
                calls.dedup_by(|a, b| a == b && a.starts_with("monitor"));
                without_repeats(calls)
            });
            context.is_cleanup()
                && it.key.kind == Kind::Calls
                && theirs.contains(&"start")
                && theirs == ours
        },
    },
    Accepted {
        topic: "Cleanup in maintenance mode",
        names: &[],
        applies: |it, context| {
            let (id, host) = it.key.subject.split_once(" on ").unwrap_or_default();
            let had_failed = context.before.into_iter().flat_map(Facts::keys).any(|key| {
                key.subject.starts_with(host) && key.name.starts_with(&format!("fail-count-{id}#"))
            });
            let (theirs, ours) = it.values();
            context.is_cleanup()
                && context.had_property("maintenance-mode", "true")
                && it.key.kind == Kind::Calls
                && had_failed
                && theirs.is_none()
                && words(ours).iter().all(|call| call.starts_with("probe"))
        },
    },
    Accepted {
        topic: "Attributes of an absent node",
        names: &[],
        applies: |it, context| {
            let host = it.key.subject.trim_end_matches(" (reboot)");
            let fact = |kind, subject| context.facts[1].get(&Key::new(kind, subject));
            let is_absent = fact(Kind::Node, host).is_none_or(|state| state != "running");
            let is_unproven = fact(Kind::Unclean, host).is_some();
            let is_set_now = matches!(&context.step.event, Event::Command { line, .. }
                if [format!("--node {host} --lifetime reboot"), format!("attrd_updater --node {host}")]
                    .iter().any(|start| line.contains(&format!("{start} --name {} ", it.key.name))));
            let was_absent_with_it = context.before.is_some_and(|facts| {
                let state = facts.get(&Key::new(Kind::Node, host));
                facts.contains_key(&it.key)
                    && state.is_none_or(|state| state != "running")
                    && !facts.contains_key(&Key::new(Kind::Unclean, host))
            });
            it.key.kind == Kind::Attribute
                && it.key.subject != host
                && it.pacemaker.is_none()
                && is_absent
                && (it.key.name == "shutdown" || is_unproven || is_set_now || was_absent_with_it)
        },
    },
    Accepted {
        topic: "Notification of a fenced group",
        names: &[
            "OCF_RESKEY_CRM_meta_notify_stop_resource",
            "OCF_RESKEY_CRM_meta_notify_stop_uname",
        ],
        applies: |it, context| {
            let (theirs, ours) = it.values();
            context.has_fencing()
                && theirs.is_some_and(|member| {
                    words(ours).contains(&member)
                        || [member, ours.unwrap_or_default()]
                            .iter()
                            .all(|list| primitives_in(list).len() == 1)
                })
        },
    },
    Accepted {
        topic: "Reload after a probe",
        names: &[],
        applies: |it, context| {
            let Event::Command { line, .. } = &context.step.event else {
                return false;
            };
            let (theirs, ours) = it.values();
            let theirs = theirs.unwrap_or_default();
            let has_reloaded =
                (context.facts[1].keys()).any(|key| key.call.ends_with(":reload-agent"));
            let mut affected = primitives_in(line).into_iter().collect();
            add_dependents(&mut affected, &context.facts[1]);
            let is_affected = |id: &String| affected.contains(id);
            let ids = primitives_in(&it.key.subject);
            let is_reloaded = ours.is_some_and(|it| it.contains("reload-agent"));
            line.contains("--set-parameter soft")
                && has_reloaded
                && match it.key.kind {
                    Kind::Calls if is_reloaded => {
                        let is_reload =
                            |it: &&str| *it == "reload-agent" || it.starts_with("monitor");
                        let is_restart = |it: &&str| it.ends_with("stop") || it.ends_with("demote");
                        words(ours).iter().all(is_reload)
                            && words(Some(theirs)).iter().any(is_restart)
                    }
                    Kind::Calls | Kind::Order => {
                        ours.is_none() && !theirs.contains("reload") && ids.iter().any(is_affected)
                    }
                    // A dependent may start again on another node.
                    Kind::Service | Kind::Monitors => {
                        ids != primitives_in(line) && ids.iter().any(is_affected)
                    }
                    _ => false,
                }
        },
    },
    Accepted {
        topic: "Restart after a probe",
        names: &[],
        applies: |it, context| {
            let Event::Command { line, .. } = &context.step.event else {
                return false;
            };
            let is_changed = |key: &Key| primitives_in(&key.subject) == primitives_in(line);
            let is_interrupted = |key: &Key| {
                let has =
                    |facts: &Facts, call| words(facts.get(key).map(String::as_str)).contains(&call);
                let [theirs, ours] = context.facts;
                (context.earlier.iter()).any(|[it, _]| has(it, "probe") || has(it, "probe=8"))
                    && has(ours, "stop")
                    && has(ours, "start")
                    && has(theirs, "stop")
                    && !has(theirs, "start")
            };
            let mut calls = context.facts[1]
                .keys()
                .filter(|key| key.kind == Kind::Calls);
            line.contains("--set-parameter value")
                && matches!(it.key.kind, Kind::Calls | Kind::Service | Kind::Monitors)
                && is_changed(&it.key)
                && calls.any(|key| is_changed(key) && is_interrupted(key))
        },
    },
    Accepted {
        topic: "Parameter change after a failed start",
        names: &[],
        applies: |it, context| {
            let Event::Command { line, .. } = &context.step.event else {
                return false;
            };
            let (theirs, ours) = it.values();
            let mut calls = context.facts[0].keys();
            line.contains("--set-parameter value")
                && calls.any(|key| key.call.ends_with(":reload-agent"))
                && match it.key.kind {
                    Kind::Calls => {
                        theirs
                            .map(|it| it.replace("reload-agent", "stop start"))
                            .as_deref()
                            == ours
                    }
                    Kind::Order => theirs.is_none(),
                    _ => false,
                }
        },
    },
    Accepted {
        topic: "Role after a reload",
        names: &[],
        applies: |it, context| {
            let service = Key::new(Kind::Service, &it.key.subject);
            let was_reloaded_when_promoted = (context.before.and_then(|facts| facts.get(&service)))
                .is_some_and(|state| state.starts_with("8 ") && !state.ends_with("soft=0"));
            let mut theirs = words(it.pacemaker.as_deref());
            theirs.retain(|call| *call != "promote");
            it.key.kind == Kind::Calls
                && was_reloaded_when_promoted
                && !theirs.contains(&"demote")
                && theirs == words(it.systole.as_deref())
        },
    },
    Accepted {
        topic: "Notifications of a reload",
        names: &[],
        applies: |it, _| {
            let (theirs, ours) = it.values();
            let mut theirs = words(theirs);
            theirs.retain(|call| !matches!(*call, "pre-stop" | "pre-demote"));
            it.key.kind == Kind::Calls && theirs.contains(&"reload-agent") && theirs == words(ours)
        },
    },
    Accepted {
        topic: "Failed reload",
        names: &[],
        applies: |it, context| {
            let failed = context.facts[1].iter().filter(|(key, calls)| {
                key.kind == Kind::Calls
                    && calls.contains("reload-agent=1")
                    // A blocked dependent prevents the restart on both stacks.
                    && (words(Some(calls)).contains(&"stop") || context.facts[0].get(key) == Some(calls))
            });
            let mut affected = failed
                .flat_map(|(key, _)| primitives_in(&key.subject))
                .collect();
            add_colocated(&mut affected, &context.facts[1]);
            primitives_in(&it.key.to_string())
                .iter()
                .any(|id| affected.contains(id))
        },
    },
    Accepted {
        topic: "First fence device of two nodes",
        names: &[],
        applies: |it, context| {
            let (theirs, ours) = it.values();
            let mut ours = words(ours);
            ours.dedup_by(|a, b| a == b && a.starts_with("probe"));
            context.earlier.is_empty()
                && !context.facts[1].contains_key(&Key::new(Kind::Node, "host3"))
                && it.key.kind == Kind::Calls
                && words(theirs) == ours
        },
    },
    Accepted {
        topic: "Probes after a partition",
        names: &[],
        applies: |it, context| {
            let (theirs, ours) = it.values();
            let mut ours = words(ours);
            ours.retain(|call| *call != "probe=7");
            let kept = context.facts[0].keys().filter(|key| {
                key.name.starts_with("fail-count-") && !context.facts[1].contains_key(key)
            });
            let mut failed = kept.flat_map(|key| primitives_in(&key.name)).collect();
            add_dependents(&mut failed, &context.facts[1]);
            matches!(context.step.event, Event::Return)
                && context.had_property("stonith-enabled", "false")
                && (it.key.kind == Kind::Calls && words(theirs) == ours
                    || primitives_in(&it.key.to_string())
                        .iter()
                        .any(|id| failed.contains(id)))
        },
    },
    Accepted {
        topic: "Move of an unmanaged group",
        names: &[],
        applies: |it, context| {
            context.facts[0]
                .get(&Key::new(Kind::Exit, ""))
                .is_some_and(|it| it == "109")
                && (context.had_property("maintenance-mode", "true")
                    || context.facts[0]
                        .keys()
                        .any(|key| key.subject.ends_with("-is-managed")))
                && matches!(&context.step.event, Event::Command { line, .. } if line.contains(" group") && line.contains("--move"))
                && (it.key.kind == Kind::Exit || it.key.subject.starts_with("cli-prefer-"))
        },
    },
    Accepted {
        topic: "Failed probe after a refresh",
        names: &[],
        applies: |it, context| {
            context
                .step
                .fault
                .as_ref()
                .is_some_and(|it| it.action == "probe")
                && it.key.kind == Kind::Environment
                && it.key.name.contains("_notify_")
        },
    },
    Accepted {
        topic: "Survivor of two nodes",
        names: &[],
        applies: |it, context| {
            let [theirs, ours] = [&it.pacemaker, &it.systole].map(|calls| {
                let mut calls = words(calls.as_deref());
                calls.retain(|call| {
                    !["probe", "monitor"].iter().any(|it| call.starts_with(it))
                        && !["-stop", "-demote"].iter().any(|it| call.ends_with(it))
                });
                without_repeats(calls)
            });
            let is_pair = context
                .earlier
                .first()
                .is_some_and(|[_, it]| !it.contains_key(&Key::new(Kind::Node, "host3")));
            is_pair && context.has_fencing() && it.key.kind == Kind::Calls && theirs == ours
        },
    },
    Accepted {
        topic: "Second copy found by a cleanup",
        names: &[],
        applies: |it, context| {
            let was_active_twice = |id: &String| {
                let [before, after] = [context.before, Some(&context.facts[1])].map(|facts| {
                    let keys = facts.into_iter().flat_map(Facts::keys);
                    keys.filter(|key| {
                        key.kind == Kind::Service && key.subject.starts_with(&format!("{id} "))
                    })
                    .count()
                });
                before > 1 && after == 1
            };
            let (theirs, ours) = it.values();
            context.is_cleanup()
                && primitives_in(&it.key.subject).iter().any(was_active_twice)
                && match it.key.kind {
                    Kind::Calls => {
                        ours.map(|it| it.replace(" stop start", "")).as_deref() == theirs
                    }
                    Kind::Order => theirs.is_none(),
                    _ => false,
                }
        },
    },
];

/// Removes each pre-notification that is sent again before any other kind of call.
fn without_repeats(calls: Vec<&str>) -> Vec<&str> {
    let is_repeated = |index: usize| {
        let mut rest = calls[index..]
            .iter()
            .take_while(|it| it.starts_with("pre-"));
        rest.next().is_some_and(|first| rest.any(|it| it == first))
    };
    let kept = (0..calls.len()).filter(|index| !is_repeated(*index));
    kept.map(|index| calls[index]).collect()
}

fn sorted_words(text: &Option<String>) -> Vec<&str> {
    let mut words = words(text.as_deref());
    words.sort_unstable();
    words
}

/// Returns the intended difference that explains an observed one.
pub(super) fn find(difference: &Difference, context: &Context<'_>) -> Option<&'static Accepted> {
    let name = &difference.key.name;
    let matches = |pattern: &&str| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    };
    ACCEPTED.iter().find(|accepted| {
        (accepted.names.is_empty() || accepted.names.iter().any(matches))
            && (accepted.applies)(difference, context)
    })
}

/// Checks that the page's table has exactly the accepted differences, with their variables.
pub(super) fn check_page() {
    let page = include_str!("../../../../docs/reference/compatibility.md");
    let (_, section) = page.split_once(HEADING).expect("the page has the heading");
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rows = lines.filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
    let rows: Vec<(&str, &str)> = rows.skip(1).collect();
    let documented: BTreeSet<&str> = rows.iter().map(|(topic, _)| *topic).collect();
    let topics = ACCEPTED.iter().map(|accepted| accepted.topic);
    assert_eq!(documented, topics.chain([SCHEDULER_VERSION]).collect());
    for Accepted { topic, names, .. } in ACCEPTED {
        let (_, text) = rows.iter().find(|(row, _)| row == topic).unwrap();
        for name in *names {
            let name = name
                .trim_start_matches("OCF_RESKEY_")
                .trim_start_matches("stdin_");
            assert!(
                text.contains(&format!("`{name}`")),
                "the row `{topic}` does not name {name}"
            );
        }
    }
}
