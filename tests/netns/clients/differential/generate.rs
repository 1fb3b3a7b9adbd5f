//! Generates a sequence from a seed.
//!
//! The outcome of a step should not depend on timing. Every resource therefore has a different
//! preference for each node, constraints form no cycle, and either one node is down or all are.

use super::rng::Dice;
use super::sequence::{Configuration, Event, Fault, Place, Sequence, Step, hosts};

/// Returns the sequence of a seed. Fewer steps give a prefix of the same sequence.
pub(super) fn generate(seed: u64, steps: usize) -> Sequence {
    let is_pair = seed.is_multiple_of(3);
    let mut generator = Generator {
        hosts: hosts(is_pair),
        dice: Dice::new(seed),
        resources: Vec::new(),
        constraints: Vec::new(),
        last_id: 0,
        has_fencing: false,
        steps: Vec::new(),
        scheduled: Vec::new(),
    };
    let configuration = generator.configuration();
    while generator.steps.len() < steps {
        generator.add_step();
    }
    generator.steps.truncate(steps);
    Sequence {
        is_pair,
        configuration,
        steps: generator.steps,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Primitive,
    Group,
    Clone,
    Promotable,
}

/// A top-level resource.
#[derive(Debug, Clone)]
struct Resource {
    id: String,
    shape: Shape,
    primitives: Vec<Primitive>,
}

impl Resource {
    fn is_clone(&self) -> bool {
        matches!(self.shape, Shape::Clone | Shape::Promotable)
    }

    /// Returns the options that select `id` for a cleanup or refresh in the same way on both
    /// stacks. Pacemaker extends a member to its group unless forced, and if forced, limits a
    /// cloned primitive to one instance.
    fn scope(&self, id: &str) -> String {
        match self.is_clone() && id != "missing" {
            true => format!("--resource {}", self.id),
            false => format!("--resource {id} --force"),
        }
    }
}

#[derive(Debug, Clone)]
struct Primitive {
    id: String,
    /// Whether its monitor runs every second, so that it detects a failure within a step.
    has_fast_monitor: bool,
}

struct Generator {
    hosts: &'static [&'static str],
    dice: Dice,
    resources: Vec<Resource>,
    /// IDs of the constraints that a step may delete.
    constraints: Vec<String>,
    last_id: usize,
    has_fencing: bool,
    steps: Vec<Step>,
    /// Events that undo earlier ones, each with the number of steps after which it is due. They
    /// keep a sequence from spending most of its steps in maintenance or with everything stopped.
    scheduled: Vec<(usize, Event)>,
}

fn nvpair(set: &str, name: &str, value: &str) -> String {
    format!(r#"<nvpair id="{set}-{name}" name="{name}" value="{value}"/>"#)
}

fn attribute_set(tag: &str, owner: &str, pairs: &[(&str, String)]) -> String {
    if pairs.is_empty() {
        return String::new();
    }
    let id = format!("{owner}-{tag}");
    let pairs = pairs.iter().map(|(name, value)| nvpair(&id, name, value));
    format!(r#"<{tag} id="{id}">{}</{tag}>"#, pairs.collect::<String>())
}

impl Generator {
    fn new_id(&mut self, prefix: &str) -> String {
        self.last_id += 1;
        format!("{prefix}{}", self.last_id)
    }

    fn host(&mut self) -> &'static str {
        self.dice.pick(self.hosts)
    }

    /// Draws options. Each row has a name, its probability in percent, and the possible values.
    fn options(&mut self, rows: &[(&'static str, usize, &[&str])]) -> Vec<(&'static str, String)> {
        let mut chosen = Vec::new();
        for (name, percent, values) in rows {
            if self.dice.chance(*percent) {
                chosen.push((*name, self.dice.pick(values).to_owned()));
            }
        }
        chosen
    }

    fn configuration(&mut self) -> Configuration {
        let mut parts = Configuration::default();
        self.has_fencing = self.dice.chance(70) || self.hosts.len() == 2;
        let mut properties = self.options(&[
            ("start-failure-is-fatal", 25, &["false"]),
            ("stonith-action", 25, &["off"]),
        ]);
        properties.push(("stonith-enabled", self.has_fencing.to_string()));
        for (name, value) in properties {
            let pair = nvpair("cib-bootstrap-options", name, &value);
            parts.properties.push(pair);
        }
        for (name, value) in self.options(&[
            ("resource-stickiness", 60, &["1", "150", "5000", "INFINITY"]),
            ("migration-threshold", 40, &["1", "2", "3"]),
        ]) {
            parts.defaults.push(nvpair("defaults", name, &value));
        }
        if self.has_fencing {
            let parameters = [
                ("pcmk_host_list", self.hosts.join(" ")),
                ("label", "rack".to_owned()),
            ];
            let parameters = attribute_set("instance_attributes", "power", &parameters);
            parts.resources.push(format!(
                r#"<primitive id="power" class="stonith" type="fence_recorder">{parameters}</primitive>"#
            ));
            self.add_preferences("power", &mut parts);
        }
        for _ in 0..self.dice.range(2, 4) {
            self.add_resource(&mut parts);
        }
        for _ in 0..self.dice.range(1, 3) {
            self.add_constraint(&mut parts);
        }
        parts
    }

    fn add_resource(&mut self, parts: &mut Configuration) {
        use Shape::{Clone, Group, Primitive, Promotable};
        let shapes = [
            Primitive, Primitive, Primitive, Group, Group, Clone, Promotable,
        ];
        let shape = self.dice.one_of(&shapes);
        let count = match shape {
            Group => self.dice.range(2, 3),
            Clone if self.dice.chance(25) => 2,
            _ => 1,
        };
        let (primitives, mut xml): (Vec<_>, String) =
            (0..count).map(|_| self.primitive(shape)).unzip();
        let mut id = primitives[0].id.clone();
        if count > 1 {
            id = self.new_id("group");
            xml = format!(r#"<group id="{id}">{xml}</group>"#);
        }
        if matches!(shape, Clone | Promotable) {
            id = self.new_id("clone");
            let mut meta = self.options(&[
                ("notify", 50, &["true"]),
                ("interleave", 50, &["true"]),
                ("clone-max", 25, &["2"]),
            ]);
            meta.extend((shape == Promotable).then(|| ("promotable", "true".to_owned())));
            let meta = attribute_set("meta_attributes", &id, &meta);
            xml = format!(r#"<clone id="{id}">{meta}{xml}</clone>"#);
        }
        parts.resources.push(xml);
        self.add_preferences(&id, parts);
        self.resources.push(Resource {
            id,
            shape,
            primitives,
        });
    }

    fn primitive(&mut self, parent: Shape) -> (Primitive, String) {
        let id = self.new_id("r");
        let has_fast_monitor = self.resources.is_empty() || self.dice.chance(25);
        let mut parameters = vec![("value", "0".to_owned()), ("soft", "0".to_owned())];
        let mut meta = self.options(&[
            ("migration-threshold", 20, &["1", "2"]),
            ("resource-stickiness", 15, &["0", "700"]),
        ]);
        if parent == Shape::Primitive {
            meta.extend(self.options(&[("allow-migrate", 30, &["true"])]));
        }
        let on_fail = self.options(&[("on-fail", 25, &["stop", "block", "ignore", "standby"])]);
        let on_fail: String = (on_fail.iter())
            .map(|(name, value)| format!(r#" {name}="{value}""#))
            .collect();
        let monitor = |interval: &str, role: &str| {
            format!(
                r#"<op id="{id}-monitor-{interval}" name="monitor" interval="{interval}"{role}{on_fail}/>"#
            )
        };
        let (first, second) = match has_fast_monitor {
            true => ("1s", "1100ms"),
            false => ("1h", "2h"),
        };
        // Without fencing, Systole waits for the stop timeouts of a lost node's resources.
        let mut operations =
            format!(r#"<op id="{id}-stop" name="stop" interval="0" timeout="8s"/>"#);
        if parent == Shape::Promotable {
            operations += &monitor(first, r#" role="Promoted""#);
            operations += &monitor(second, r#" role="Unpromoted""#);
            let scores = self.ranking().into_iter();
            let scores = scores.map(|(host, score)| format!("{host}={}", score * 10));
            parameters.push(("scores", scores.collect::<Vec<_>>().join(" ")));
        } else {
            operations += &monitor(first, "");
        }
        let xml = format!(
            r#"<primitive id="{id}" class="ocf" provider="test" type="Recorder">{}{}<operations>{operations}</operations></primitive>"#,
            attribute_set("instance_attributes", &id, &parameters),
            attribute_set("meta_attributes", &id, &meta),
        );
        let primitive = Primitive {
            id,
            has_fast_monitor,
        };
        (primitive, xml)
    }

    /// Returns a different positive score for each host.
    fn ranking(&mut self) -> Vec<(&'static str, usize)> {
        let mut hosts = self.hosts.to_vec();
        let mut score = 0;
        let mut ranking = Vec::new();
        while !hosts.is_empty() {
            score += self.dice.range(11, 140);
            ranking.push((hosts.remove(self.dice.below(hosts.len())), score));
        }
        ranking
    }

    fn add_preferences(&mut self, id: &str, parts: &mut Configuration) {
        for (host, score) in self.ranking().into_iter().skip(1) {
            parts.constraints.push(format!(
                r#"<rsc_location id="{id}-on-{host}" rsc="{id}" node="{host}" score="{score}"/>"#
            ));
        }
    }

    /// Adds a constraint. A resource depends only on earlier ones.
    fn add_constraint(&mut self, parts: &mut Configuration) {
        let index = self.dice.range(1, self.resources.len() - 1);
        let dependent = self.resources[index].clone();
        let primary = self.dice.one_of(&self.resources[..index]);
        let on_promoted = primary.shape == Shape::Promotable && self.dice.chance(70);
        let id = self.new_id("constraint");
        let (rsc, with) = (&dependent.id, &primary.id);
        let xml = match self.dice.below(10) {
            0..=3 if !dependent.is_clone() || (primary.is_clone() && !on_promoted) => {
                let score = self
                    .dice
                    .pick(&["INFINITY", "INFINITY", "-INFINITY", "333"]);
                let role = match on_promoted {
                    true => r#" with-rsc-role="Promoted""#,
                    false => "",
                };
                format!(
                    r#"<rsc_colocation id="{id}" rsc="{rsc}" with-rsc="{with}" score="{score}"{role}/>"#
                )
            }
            0..=7 => {
                let kind = self.dice.pick(&["Mandatory", "Mandatory", "Optional"]);
                let action = if on_promoted { "promote" } else { "start" };
                format!(
                    r#"<rsc_order id="{id}" first="{with}" first-action="{action}" then="{rsc}" then-action="start" kind="{kind}"/>"#
                )
            }
            8 => {
                let policy = self.dice.pick(&["stop", "freeze", "demote"]);
                let grant = self.command("crm_ticket --ticket site --grant --force".to_owned());
                self.schedule(grant);
                format!(
                    r#"<rsc_ticket id="{id}" rsc="{rsc}" ticket="site" loss-policy="{policy}"/>"#
                )
            }
            _ => {
                let score = self.dice.pick(&["-INFINITY", "777"]);
                format!(
                    r#"<rsc_location id="{id}" rsc="{rsc}"><rule id="{id}-rule" score="{score}"><expression id="{id}-test" attribute="zone" operation="eq" value="1"/></rule></rsc_location>"#
                )
            }
        };
        parts.constraints.push(xml);
        self.constraints.push(id);
    }

    fn command(&mut self, line: String) -> Event {
        let host = self.host().to_owned();
        Event::Command { host, line }
    }

    fn push(&mut self, event: Event) {
        self.steps.push(Step { event, fault: None });
    }

    fn run(&mut self, line: String) {
        let event = self.command(line);
        self.push(event);
    }

    fn schedule(&mut self, event: Event) {
        let due = self.steps.len() + self.dice.below(4);
        self.scheduled.push((due, event));
    }

    /// Runs a command now, and the one that undoes it a few steps later.
    fn run_and_undo(&mut self, line: String, undo: String) {
        self.run(line);
        let undo = self.command(undo);
        self.schedule(undo);
    }

    fn add_step(&mut self) {
        let now = self.steps.len();
        if let Some(due) = self.scheduled.iter().position(|(due, _)| *due <= now) {
            let (_, event) = self.scheduled.remove(due);
            return self.push(event);
        }
        let resource = self.dice.one_of(&self.resources);
        match self.dice.below(100) {
            0..=31 => self.operate_resource(&resource),
            32..=45 => self.operate_cluster(),
            46..=55 => self.reconfigure(&resource),
            56..=73 => self.fail_resource(&resource),
            74..=81 => self.fail_minor_action(&resource),
            _ => self.lose_nodes(),
        }
    }

    fn lose_nodes(&mut self) {
        let (host, kind) = (self.host().to_owned(), self.dice.below(12));
        let maintenance = "crm_attribute --name maintenance-mode";
        if kind == 11 {
            self.run_and_undo(
                format!("{maintenance} --update true"),
                format!("{maintenance} --delete"),
            );
        }
        let fault = (kind == 0).then(|| Fault {
            resource: "fencing".into(),
            action: "any".into(),
            place: Place::Host(host.clone()),
            code: 1,
        });
        let event = match kind {
            0..=2 => Event::Crash(host),
            3..=5 => Event::Partition(host),
            6 | 7 => Event::Stop(host),
            8 | 9 => Event::CrashAll,
            _ => Event::StopAll,
        };
        self.steps.push(Step { event, fault });
        match kind {
            0..=7 => self.schedule(Event::Return),
            _ => self.push(Event::Return),
        }
    }

    /// Fails a probe, a reload or a notification.
    fn fail_minor_action(&mut self, resource: &Resource) {
        let (id, value) = (
            self.dice.one_of(&resource.primitives).id,
            self.steps.len() + 1,
        );
        let set =
            |name| format!("--resource {id} --set-parameter {name} --parameter-value {value}");
        let (action, options) = match self.dice.below(if resource.is_clone() { 5 } else { 2 }) {
            0 => ("probe", format!("--refresh {}", resource.scope(&id))),
            1 => ("reload-agent", set("soft")),
            _ => ("notify", set("value")),
        };
        let event = self.command(format!("crm_resource {options}"));
        let fault = Some(Fault {
            resource: id,
            action: action.into(),
            place: Place::Active,
            code: 1,
        });
        self.steps.push(Step { event, fault });
    }

    fn operate_resource(&mut self, resource: &Resource) {
        let primitive = self.dice.one_of(&resource.primitives).id;
        let id = match self.dice.below(100) {
            0..=2 => "missing",
            3..=27 => &primitive,
            _ => &resource.id,
        };
        let host = self.host();
        let tool = format!("crm_resource --resource {id}");
        let meta = |name: &str, value: &str| {
            format!("{tool} --meta --set-parameter {name} --parameter-value {value}")
        };
        let role = match resource.shape == Shape::Promotable && self.dice.chance(60) {
            true => " --promoted",
            false => "",
        };
        let node = match self.dice.chance(65) {
            true => format!(" --node {host}"),
            false => String::new(),
        };
        // Without a node, a move or ban of a cloned primitive applies to its first instance, and
        // instances are numbered in the order in which the nodes joined.
        let is_cloned = matches!(resource.shape, Shape::Clone | Shape::Promotable);
        let source = match is_cloned && id == primitive {
            true => format!(" --node {host}"),
            false => node.clone(),
        };
        match self.dice.below(13) {
            0 | 1 => {
                let target = if role.is_empty() {
                    "Stopped"
                } else {
                    "Unpromoted"
                };
                let undo = format!("{tool} --meta --delete-parameter target-role");
                let undo = self.dice.one_of(&[undo, meta("target-role", "Started")]);
                self.run_and_undo(meta("target-role", target), undo);
            }
            2 | 3 => self.run(format!("{tool} --move{source}{role}")),
            4 => self.run_and_undo(
                format!("{tool} --ban{source}{role}"),
                format!("{tool} --clear"),
            ),
            5 => self.run(format!("{tool} --clear{node}")),
            6 => self.run(format!(
                "crm_resource --refresh {}{node}",
                resource.scope(id)
            )),
            7 => self.run(format!("{tool} --restart --timeout 20s{node}")),
            8 => self.run_and_undo(meta("is-managed", "false"), meta("is-managed", "true")),
            9 => self.run_and_undo(meta("maintenance", "true"), meta("maintenance", "false")),
            10 => {
                let name = self
                    .dice
                    .pick(&["resource-stickiness", "migration-threshold"]);
                let value = self.dice.pick(&["0", "1", "900"]);
                self.run(meta(name, value));
            }
            _ => {
                let name = self.dice.pick(&["value", "soft"]);
                let value = self.steps.len() + 1;
                self.run(format!(
                    "crm_resource --resource {primitive} --set-parameter {name} --parameter-value {value}"
                ));
            }
        }
    }

    fn operate_cluster(&mut self) {
        let host = self.host();
        let lifetime = self.dice.pick(&["forever", "reboot"]);
        let attribute = format!("crm_attribute --node {host} --lifetime {lifetime} --name");
        let toggle =
            |tool: String, on: &str| (format!("{tool} --update {on}"), format!("{tool} --delete"));
        let (line, undo) = match self.dice.below(10) {
            0..=3 => toggle(format!("{attribute} standby"), "on"),
            4 | 5 => toggle("crm_attribute --name maintenance-mode".to_owned(), "true"),
            6 => toggle(
                format!("crm_attribute --node {host} --name maintenance"),
                "true",
            ),
            7 => toggle(format!("{attribute} zone"), "1"),
            8 => toggle(format!("attrd_updater --node {host} --name zone"), "1"),
            _ => {
                let tool = "crm_ticket --ticket site --force";
                (format!("{tool} --revoke"), format!("{tool} --grant"))
            }
        };
        self.run_and_undo(line, undo);
    }

    fn reconfigure(&mut self, resource: &Resource) {
        let mut parts = Configuration::default();
        let primitive = self.dice.one_of(&resource.primitives).id;
        match self.dice.below(7) {
            0 if self.resources.len() < 5 => {
                self.add_resource(&mut parts);
                self.run(parts.command());
            }
            1 if self.resources.len() > 2 => {
                // A resource cannot be deleted while a constraint refers to it.
                let id = &resource.id;
                let tests = ["rsc", "with-rsc", "first", "then"].map(|it| format!("@{it}='{id}'"));
                let path = format!("//constraints/*[{}]", tests.join(" or "));
                self.run(format!(r#"cibadmin --delete-all --force --xpath "{path}""#));
                let tag = match resource.shape {
                    Shape::Primitive => "primitive",
                    Shape::Group => "group",
                    Shape::Clone | Shape::Promotable => "clone",
                };
                self.run(format!(
                    "crm_resource --resource {id} --delete --resource-type {tag}"
                ));
                self.resources.retain(|other| other.id != *id);
            }
            2 if !self.constraints.is_empty() => {
                let id = self
                    .constraints
                    .remove(self.dice.below(self.constraints.len()));
                self.run(format!(r#"cibadmin --delete --xpath "//*[@id='{id}']""#));
            }
            3 => {
                let id = self.new_id("op");
                let minutes = self.last_id;
                self.run_and_undo(
                    format!(
                        r#"cibadmin --modify --xml-text '<primitive id="{primitive}"><operations><op id="{id}" name="monitor" interval="{minutes}min" timeout="9s"><instance_attributes id="{id}-set">{}</instance_attributes></op></operations></primitive>'"#,
                        nvpair(&id, "OCF_CHECK_LEVEL", "10")
                    ),
                    format!(r#"cibadmin --delete --xml-text '<op id="{id}"/>'"#),
                );
            }
            4 | 5 if resource.shape == Shape::Promotable => {
                let (host, score) = (self.host(), self.dice.pick(&["-1", "9000"]));
                self.run(format!(
                    "crm_attribute --node {host} --lifetime reboot --name master-{primitive} --update={score}"
                ));
            }
            _ => {
                self.add_constraint(&mut parts);
                self.run(parts.command());
            }
        }
    }

    /// Fails a monitor or another action, and usually cleans up a few steps later.
    fn fail_resource(&mut self, resource: &Resource) {
        let primitive = self.dice.one_of(&resource.primitives);
        let id = primitive.id;
        let fails_monitor = primitive.has_fast_monitor && self.dice.chance(85);
        let event = if fails_monitor {
            Event::SetState {
                resource: id.clone(),
                place: Place::Active,
                code: self.dice.one_of(&[7, 7, 7, 1, 1, 1, 2, 6]),
            }
        } else if self.dice.chance(15) {
            // The service is started by hand, and a probe finds it.
            let place = Place::Host(self.host().to_owned());
            self.push(Event::SetState {
                resource: id.clone(),
                place,
                code: 0,
            });
            return self.run(format!("crm_resource --refresh {}", resource.scope(&id)));
        } else if self.dice.chance(50) {
            let host = self.host();
            self.command(format!(
                "crm_resource --resource {} --move --node {host}",
                resource.id
            ))
        } else {
            let value = self.steps.len() + 1;
            self.command(format!(
                "crm_resource --resource {id} --set-parameter value --parameter-value {value}"
            ))
        };
        let fault = (!fails_monitor || self.dice.chance(35)).then(|| self.fault(resource, &id));
        let fences = self.has_fencing && fault.as_ref().is_some_and(|it| it.action == "stop");
        self.steps.push(Step { event, fault });
        if fences {
            self.schedule(Event::Return);
        }
        let cleanups = [
            "crm_resource --cleanup".to_owned(),
            format!("crm_resource --cleanup {}", resource.scope(&id)),
            format!("crm_resource --resource {} --cleanup", resource.id),
            format!("crm_resource --resource {} --refresh", resource.id),
            format!(
                "crm_failcount --resource {id} --delete --node {}",
                self.host()
            ),
        ];
        if self.dice.chance(70) {
            let line = self.dice.one_of(&cleanups);
            let cleanup = self.command(line);
            self.schedule(cleanup);
        }
    }

    fn fault(&mut self, resource: &Resource, primitive: &str) -> Fault {
        let action = match resource.shape {
            Shape::Promotable => self.dice.pick(&["start", "stop", "promote", "demote"]),
            Shape::Primitive => self.dice.pick(&[
                "start",
                "start",
                "stop",
                "stop",
                "migrate_to",
                "migrate_from",
            ]),
            Shape::Group | Shape::Clone => self.dice.pick(&["start", "start", "stop"]),
        };
        let place = match action {
            "start" if !resource.is_clone() && self.dice.chance(50) => Place::Everywhere,
            "migrate_from" => Place::Everywhere,
            _ => Place::Active,
        };
        Fault {
            resource: primitive.to_owned(),
            action: action.to_owned(),
            place,
            code: match action {
                "start" => self.dice.one_of(&[1, 1, 1, 5, 6]),
                _ => 1,
            },
        }
    }
}
