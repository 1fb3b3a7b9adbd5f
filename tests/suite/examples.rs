//! Loads every file in `cib-examples/` as a user would. It must load without warnings, start all
//! its resources, and recover when a node is put in standby or lost. The expected results are
//! derived from the file's own groups, colocations, orderings and clones.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test that starts the program as a person does"
)]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use systole::xml::{self, Element, Limits, write};

use crate::SYSTOLE;

/// Text that identifies the message about an agent that is not installed.
const NO_AGENT: &str = "there is no agent ";

struct Example {
    name: String,
    path: PathBuf,
    text: String,
}

fn examples() -> Vec<Example> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("cib-examples");
    let files = fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    paths.retain(|path| path.is_file());
    paths.sort();
    assert!(!paths.is_empty());
    let read = |path: PathBuf| Example {
        name: path.file_name().unwrap().to_str().unwrap().to_owned(),
        text: fs::read_to_string(&path).unwrap(),
        path,
    };
    paths.into_iter().map(read).collect()
}

impl Example {
    fn has_fence_devices(&self) -> bool {
        self.text.contains(" stonith:")
    }

    /// Returns the node sets to test with: the hosts that its fence devices list, or else two and
    /// three nodes.
    fn clusters(&self) -> Vec<Vec<String>> {
        let mut known: Vec<String> = Vec::new();
        for word in self.text.split([' ', '\n']) {
            let Some((_, hosts)) = word.split_once("pcmk_host_list=") else {
                continue;
            };
            known.extend(hosts.trim_matches('"').split(',').map(str::to_owned));
        }
        if self.has_fence_devices() {
            assert!(
                known.len() > 1,
                "{}: its fence devices list fewer than two hosts",
                self.name
            );
            return vec![known];
        }
        let hosts = |count: usize| (1..=count).map(|at| format!("host{at}")).collect();
        vec![hosts(2), hosts(3)]
    }
}

/// A simulated cluster in a CIB file.
struct Cluster {
    example: String,
    folder: tempfile::TempDir,
}

impl Cluster {
    /// Creates a quorate cluster without resources.
    fn empty(example: &Example, hosts: &[String]) -> Self {
        let (mut nodes, mut status) = (Element::new("nodes"), Element::new("status"));
        for (at, host) in hosts.iter().enumerate() {
            let id = (at + 1).to_string();
            nodes.push(Element::new("node").with("id", &id).with("uname", host));
            let state = Element::new("node_state")
                .with("id", &id)
                .with("uname", host)
                .with("in_ccm", "true")
                .with("crmd", "online")
                .with("join", "member")
                .with("expected", "member");
            status.push(state);
        }
        let configuration = Element::new("configuration")
            .with_child(Element::new("crm_config"))
            .with_child(nodes)
            .with_child(Element::new("resources"))
            .with_child(Element::new("constraints"));
        let cib = Element::new("cib")
            .with("validate-with", "pacemaker-3.9")
            .with("have-quorum", "1")
            .with("admin_epoch", "0")
            .with("epoch", "1")
            .with("num_updates", "0")
            .with_child(configuration)
            .with_child(status);
        let cluster = Self {
            example: format!("{} on {} machines", example.name, hosts.len()),
            folder: tempfile::tempdir().unwrap(),
        };
        cluster.write(&cib);
        if !example.has_fence_devices() {
            // As the example's header instructs.
            cluster.quiet("crm configure property stonith-enabled=false");
        }
        cluster
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("cib.xml")
    }

    fn cib(&self) -> Element {
        xml::parse(fs::read(self.file()).unwrap(), &Limits::CIB).unwrap()
    }

    fn write(&self, cib: &Element) {
        fs::write(self.file(), write::pretty(cib)).unwrap();
    }

    fn run(&self, line: &str) -> Output {
        Command::new(SYSTOLE)
            .args(line.split(' '))
            .env("CIB_file", self.file())
            .env("SYSTOLE_DIR", self.folder.path())
            .env_remove("CIB_shadow")
            .output()
            .unwrap()
    }

    /// Runs a command that must succeed without output.
    fn quiet(&self, line: &str) {
        let output = self.run(line);
        let said = said(&output);
        let name = &self.example;
        assert!(output.status.success(), "{name}: {line}: {said}");
        assert!(said.is_empty(), "{name}: {line}: {said}");
    }

    /// Loads the example. Only messages about agents that are not installed are allowed.
    fn load(&self, example: &Example) {
        let load = format!("crm configure load update {}", example.path.display());
        let first = self.run(&load);
        if first.status.success() {
            let said = said(&first);
            let is_absent = |it: &str| it.ends_with(" not found on this host");
            assert!(said.lines().all(is_absent), "{}: {said}", self.example);
            return;
        }
        let forced = self.run(&load.replace(" update ", " --force update "));
        assert!(forced.status.success(), "{}: {forced:?}", self.example);
        for line in said(&first).lines().chain(said(&forced).lines()) {
            let complaint = line.contains(NO_AGENT) || line.starts_with("  help: install it");
            assert!(complaint, "{}: {line}", self.example);
        }
    }

    /// Sets promotion scores as the agents of promotable clones would, preferring later nodes.
    fn agents_want_promotion(&self) {
        let mut cib = self.cib();
        let clones: Vec<Element> = cib.descendants().filter(is_promotable).cloned().collect();
        let status = cib.child_mut("status").unwrap();
        for (at, state) in status.children_mut().enumerate() {
            let id = format!("status-{at}");
            let mut scores = Element::new("instance_attributes").with("id", &id);
            for rsc in clones.iter().flat_map(primitives) {
                let score = Element::new("nvpair")
                    .with("id", format!("{id}-{rsc}"))
                    .with("name", format!("master-{rsc}"))
                    .with("value", (100 + at).to_string());
                scores.push(score);
            }
            let attributes = Element::new("transient_attributes").with("id", &id);
            state.push(attributes.with_child(scores));
        }
        self.write(&cib);
    }

    /// Simulates the transition and saves the resulting CIB.
    fn play(&self, event: &str) -> Seen {
        let file = self.file();
        let file = file.display();
        let line = format!("simulate -S -x {file} -O {file} --output-as=xml{event}");
        let output = self.run(&line);
        assert!(output.status.success(), "{}: {output:?}", self.example);
        Seen::read(&xml::parse(&output.stdout, &Limits::CIB).unwrap())
    }
}

/// Returns a command's standard output and standard error.
fn said(output: &Output) -> String {
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    String::from_utf8(text).unwrap()
}

#[derive(Debug, Clone, PartialEq)]
struct Place {
    rsc: String,
    role: String,
    host: String,
}

/// An executed action.
#[derive(Debug)]
struct Done {
    op: String,
    /// The resource, or the fenced node.
    what: String,
    host: String,
}

/// The actions of a simulation and the resulting placement.
#[derive(Debug)]
struct Seen {
    done: Vec<Done>,
    places: Vec<Place>,
}

impl Seen {
    fn read(result: &Element) -> Self {
        let mut done = Vec::new();
        for action in result.child("transition").unwrap().children() {
            let word = |name| action.get(name).unwrap_or_default().to_owned();
            if action.is("rsc_action") {
                done.push(Done {
                    op: word("op"),
                    what: without_number(&word("resource")),
                    host: word("node"),
                });
            } else if action.is("fencing_action") {
                done.push(Done {
                    op: "fence".to_owned(),
                    what: word("target"),
                    host: String::new(),
                });
            }
        }
        let mut places = Vec::new();
        let after = result.descend(&["revised_cluster_status", "resources"]);
        let resources = after.unwrap().descendants();
        for resource in resources.filter(|element| element.is("resource")) {
            for host in resource.children_named("node") {
                places.push(Place {
                    rsc: without_number(resource.id().unwrap()),
                    role: resource.get("role").unwrap().to_owned(),
                    host: host.get("name").unwrap().to_owned(),
                });
            }
        }
        Self { done, places }
    }

    /// Returns the hosts that run any of these resources, in `role` if given.
    fn hosts(&self, resources: &[String], role: Option<&str>) -> Vec<&str> {
        let plays = |is: &str| role.is_none_or(|role| role == "Started" || role == is);
        let here = self
            .places
            .iter()
            .filter(|place| resources.contains(&place.rsc) && plays(&place.role));
        here.map(|place| place.host.as_str()).collect()
    }

    /// Returns the node that runs the most resources.
    fn busiest(&self) -> String {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for place in &self.places {
            *counts.entry(&place.host).or_default() += 1;
        }
        let most = counts.into_iter().max_by_key(|(_, count)| *count);
        most.unwrap().0.to_owned()
    }
}

/// Strips the clone instance number from a resource ID.
fn without_number(rsc: &str) -> String {
    rsc.split(':').next().unwrap().to_owned()
}

/// Returns the primitives of a resource, in order.
fn primitives(rsc: &Element) -> Vec<String> {
    let found = rsc.descendants().filter(|it| it.is("primitive"));
    found.map(|it| it.id().unwrap().to_owned()).collect()
}

fn meta<'a>(rsc: &'a Element, name: &str) -> Option<&'a str> {
    let pairs = rsc
        .children_named("meta_attributes")
        .flat_map(Element::children);
    let mut named = pairs.filter(|pair| pair.get("name") == Some(name));
    named.next()?.get("value")
}

fn is_promotable(rsc: &&Element) -> bool {
    rsc.is("clone") && meta(rsc, "promotable") == Some("true")
}

/// An ordering between two actions, which applies if both are executed.
struct Order {
    first: (String, Vec<String>),
    then: (String, Vec<String>),
    /// Whether the ordering applies per node, as between two interleaved clones.
    on_each_host: bool,
}

impl Order {
    fn new(first: (&str, &Element), then: (&str, &Element)) -> Self {
        let interleaved = |rsc: &Element| meta(rsc, "interleave") == Some("true");
        Self {
            first: (first.0.to_owned(), primitives(first.1)),
            then: (then.0.to_owned(), primitives(then.1)),
            on_each_host: interleaved(first.1) && interleaved(then.1),
        }
    }

    fn broken<'a>(&self, done: &'a [Done]) -> Option<(&'a Done, &'a Done)> {
        let is =
            |it: &Done, (op, of): &(String, Vec<String>)| it.op == *op && of.contains(&it.what);
        for (at, then) in done.iter().enumerate().filter(|it| is(it.1, &self.then)) {
            let mut late = done[at..].iter().filter(|it| is(it, &self.first));
            if let Some(first) = late.find(|it| !self.on_each_host || it.host == then.host) {
                return Some((first, then));
            }
        }
        None
    }
}

fn undone(action: &str) -> &str {
    match action {
        "start" => "stop",
        "stop" => "start",
        "promote" => "demote",
        "demote" => "promote",
        other => panic!("no inverse is known for the action {other}"),
    }
}

/// Returns the orderings of a configuration, including those implied by groups and the reverse of
/// symmetrical ones.
fn orders(cib: &Element) -> Vec<Order> {
    let mut found = Vec::new();
    for group in cib.descendants().filter(|it| it.is("group")) {
        let members: Vec<&Element> = group.children_named("primitive").collect();
        for pair in members.windows(2) {
            found.push(Order::new(("start", pair[0]), ("start", pair[1])));
            found.push(Order::new(("stop", pair[1]), ("stop", pair[0])));
        }
    }
    for order in cib.descendants().filter(|it| it.is("rsc_order")) {
        let first = named(cib, order, "first");
        let then = named(cib, order, "then");
        let first_action = order.get("first-action").unwrap_or("start");
        let then_action = order.get("then-action").unwrap_or(first_action);
        found.push(Order::new((first_action, first), (then_action, then)));
        if order.get("symmetrical") != Some("false") {
            let (first_action, then_action) = (undone(first_action), undone(then_action));
            found.push(Order::new((then_action, then), (first_action, first)));
        }
    }
    found
}

/// A resource ordered after a promotion must also be colocated with the promoted instance, because
/// an ordering does not affect placement.
fn check_promoted_are_followed(name: &str, cib: &Element) {
    let constraints = |tag| cib.descendants().filter(move |it| it.is(tag));
    for order in constraints("rsc_order") {
        let (first, then) = (order.get("first"), order.get("then"));
        let followed = constraints("rsc_colocation").any(|it| {
            (it.get("rsc"), it.get("with-rsc")) == (then, first)
                && it.get("with-rsc-role") == Some("Promoted")
        });
        let waits = order.get("first-action") == Some("promote");
        assert!(
            !waits || followed,
            "{name}: {order:?} has no matching colocation"
        );
    }
}

/// Returns the resource that a constraint refers to.
fn named<'a>(cib: &'a Element, constraint: &Element, attribute: &str) -> &'a Element {
    let id = constraint.get(attribute);
    let id = id.unwrap_or_else(|| panic!("this test can't read sets yet: {constraint:?}"));
    cib.find_id(id).unwrap()
}

/// Asserts that the placement on this number of nodes satisfies the configuration, and that the
/// actions ran in the right order.
fn check(name: &str, cib: &Element, seen: &Seen, machines: usize) {
    let resources = cib.descend(&["configuration", "resources"]).unwrap();
    for rsc in resources.children() {
        let number = |option| meta(rsc, option).map(|value| value.parse::<usize>().unwrap());
        let wanted = if rsc.is("clone") {
            machines.min(number("clone-max").unwrap_or(machines))
        } else {
            1
        };
        for primitive in primitives(rsc) {
            let running = seen.hosts(std::slice::from_ref(&primitive), None).len();
            assert_eq!(running, wanted, "{name}: {primitive}: {seen:#?}");
            if is_promotable(&rsc) {
                let promoted = seen
                    .hosts(std::slice::from_ref(&primitive), Some("Promoted"))
                    .len();
                let wanted = number("promoted-max").unwrap_or(1);
                assert_eq!(promoted, wanted, "{name}: {primitive}: {seen:#?}");
            }
        }
        if rsc.is("group") {
            let mut hosts = seen.hosts(&primitives(rsc), None);
            hosts.dedup();
            assert_eq!(hosts.len(), 1, "{name}: {rsc:?}: {seen:#?}");
        }
    }
    for colocation in cib.descendants().filter(|it| it.is("rsc_colocation")) {
        let dependent = primitives(named(cib, colocation, "rsc"));
        let primary = primitives(named(cib, colocation, "with-rsc"));
        let theirs = seen.hosts(&primary, colocation.get("with-rsc-role"));
        let own = seen.hosts(&dependent, colocation.get("rsc-role"));
        let score = colocation.get("score").unwrap();
        // An anti-colocation preference cannot be met on a single node. No example has anything
        // that overrides the other colocations.
        let kept = if score == "-INFINITY" || (score.starts_with('-') && machines > 1) {
            own.iter().all(|host| !theirs.contains(host))
        } else {
            score.starts_with('-') || own.iter().all(|host| theirs.contains(host))
        };
        assert!(kept, "{name}: {colocation:?}: {seen:#?}");
    }
    for order in orders(cib) {
        let broken = order.broken(&seen.done);
        assert!(broken.is_none(), "{name}: {broken:?}: {seen:#?}");
    }
}

/// Asserts that the lost node was fenced, if there are fence devices, before anything was recovered
/// elsewhere.
fn check_fencing(example: &Example, lost: &str, seen: &Seen) {
    let fenced = seen.done.iter().position(|it| it.op == "fence");
    assert_eq!(fenced.is_some(), example.has_fence_devices(), "{seen:#?}");
    let Some(fenced) = fenced else { return };
    assert_eq!(seen.done[fenced].what, lost);
    // Fence devices may start earlier, because fencing needs them.
    let is_device = |rsc| example.text.contains(&format!("primitive {rsc} stonith:"));
    let mut early = seen.done[..fenced].iter();
    let early = early.find(|it| matches!(&*it.op, "start" | "promote") && !is_device(&it.what));
    assert!(early.is_none(), "{}: {early:?}: {seen:#?}", example.name);
}

#[test]
fn examples_start_and_survive_loss_of_the_busiest_node() {
    for example in examples() {
        for hosts in example.clusters() {
            let cluster = Cluster::empty(&example, &hosts);
            let name = cluster.example.as_str();
            cluster.load(&example);
            cluster.quiet(&format!("crm_verify -V -x {}", cluster.file().display()));
            cluster.agents_want_promotion();
            let cib = cluster.cib();
            check_promoted_are_followed(name, &cib);

            let started = cluster.play("");
            check(name, &cib, &started, hosts.len());
            let busiest = started.busiest();
            let running = fs::read(cluster.file()).unwrap();

            // Graceful standby, which also exercises the stop order.
            cluster.quiet(&format!("crm node standby {busiest}"));
            let moved = cluster.play("");
            check(name, &cib, &moved, hosts.len() - 1);

            fs::write(cluster.file(), running).unwrap();
            let recovered = cluster.play(&format!(" -f {busiest}"));
            check(name, &cib, &recovered, hosts.len() - 1);
            check_fencing(&example, &busiest, &recovered);
            let left = recovered.places.iter().any(|place| place.host == busiest);
            assert!(!left, "{name}: {recovered:#?}");
        }
    }
}

/// The commands in the guides must be accepted verbatim. Each block is loaded separately, because
/// some are variants for different sites.
#[test]
fn guide_commands_are_accepted() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let pages = fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path());
    let mut tried = 0;
    for page in pages.filter(|path| path.extension().is_some_and(|it| it == "md")) {
        let text = fs::read_to_string(&page).unwrap();
        let blocks = text.split("```sh\n").skip(1);
        for block in blocks.filter_map(|rest| rest.split("```").next()) {
            let typed = block.lines().filter_map(|line| line.split(" #").next());
            let lines = typed.filter_map(|line| line.trim_end().strip_prefix("crm configure "));
            let lines = lines.filter(|line| !line.starts_with("load") && !line.starts_with("save"));
            let text: String = lines.flat_map(|line| [line, "\n"]).collect();
            if text.is_empty() {
                continue;
            }
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, &text).unwrap();
            let example = Example {
                name: format!("{}: {text}", page.display()),
                path: file.path().to_owned(),
                text,
            };
            let hosts = ["host1", "host2", "host3"].map(str::to_owned);
            Cluster::empty(&example, &hosts).load(&example);
            tried += 1;
        }
    }
    assert!(tried > 5, "{tried} blocks");
}

/// Any two examples can be loaded into one cluster: an ID that appears in both has the same
/// definition.
#[test]
fn examples_do_not_conflict() {
    let mut known: BTreeMap<String, (String, Element)> = BTreeMap::new();
    for example in examples() {
        let cluster = Cluster::empty(&example, &example.clusters()[0]);
        cluster.load(&example);
        let cib = cluster.cib();
        for part in ["resources", "constraints"] {
            for element in cib.descend(&["configuration", part]).unwrap().descendants() {
                let Some(id) = element.id() else { continue };
                let new = (example.name.clone(), element.clone());
                let (other, same) = known.entry(id.to_owned()).or_insert(new);
                assert_eq!(same, element, "{id} in {other} and {}", example.name);
            }
        }
    }
}

#[test]
fn each_example_has_a_description_and_is_listed_in_the_docs() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list = fs::read_to_string(root.join("docs/examples.md")).unwrap();
    for Example { name, text, .. } in examples() {
        assert!(
            text.starts_with("# "),
            "{name} must begin with a comment that states its purpose"
        );
        assert!(list.contains(&format!("`{name}`")), "{name} is not listed");
    }
}
