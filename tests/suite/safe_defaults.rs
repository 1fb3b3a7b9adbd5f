//! Commands with default options destroy nothing that they were not asked to.

#![expect(clippy::disallowed_methods, reason = "the test probes the host")]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::loopback::{Cluster, Node, set_mode};
use crate::wait::until;

#[test]
fn a_truncated_file_deletes_no_running_resource() {
    let node = Node::start();
    let file = node.dir.path().join("cluster.crm");
    let write = |text: &str| fs::write(&file, text).expect("writable");
    let (apply, path) = (
        format!("crm -w apply -f {}", file.display()),
        file.display(),
    );
    let head = "property stonith-enabled=false\nprimitive a ocf:systole:Dummy\n";
    let whole = format!(
        "{head}primitive b ocf:systole:Dummy\nclone all b\n\
         primitive idle ocf:systole:Dummy meta target-role=Stopped\n"
    );
    write(&whole);
    node.ok(&apply);
    let before = node.ok("crm configure show");

    let script = node.dir.path().join("script.crm");
    fs::write(&script, format!("configure\nload replace {path}\ncommit\n")).expect("writable");
    let xml = "<configuration><crm_config/><nodes/><resources/><constraints/></configuration>";
    for text in [head, "", xml] {
        write(text);
        for line in [
            apply.clone(),
            format!("{apply} --yes"),
            format!("{apply} --json"),
            format!("crm configure load replace {path}"),
            format!("crm -f {}", script.display()),
        ] {
            let (code, error) = node.refused(&line);
            assert!(
                code == 107 && error.contains("b (on n1)"),
                "{line}: {code} {error}"
            );
            assert!(!error.contains("idle"), "{error}");
        }
        node.ok(&format!("{apply} --dry-run"));
    }
    assert_eq!(node.ok("crm configure show"), before);

    // A stopped resource and a clone around a primitive are no running services.
    write(&format!("{head}primitive b ocf:systole:Dummy\n"));
    node.ok(&apply);
    write(head);
    node.ok(&format!("{apply} --force"));
    assert!(!node.ok("crm configure show").contains("primitive b"));
}

/// Its validation does what real agents do, and worse. It then reports what it sees.
const CARELESS_AGENT: &str = r#"#!/bin/sh
case "$1" in
meta-data)
    echo '<resource-agent name="careless"><parameters><parameter name="dir"/><parameter name="pid"/></parameters>
<actions><action name="start"/><action name="validate-all"/></actions></resource-agent>' ;;
validate-all)
    exec 3>&2 2>/dev/null
    mkdir "$OCF_RESKEY_dir/new"
    echo edited >"$OCF_RESKEY_dir/settings"
    chmod 711 "$OCF_RESKEY_dir"
    crm_attribute --name touched --update yes
    kill -KILL "$OCF_RESKEY_pid"
    echo "ocf-exit-reason:saw $(crm_resource --resource draft --meta --get-parameter colour)" >&3
    exit 6 ;;
*) exit 7 ;;
esac
"#;

#[test]
fn a_preview_changes_nothing_on_the_host() {
    let node = Node::start();
    node.ok("crm -w configure property stonith-enabled=false");
    let agent = node.home().join("agents/ocf/vendor/careless");
    fs::create_dir_all(agent.parent().expect("a directory")).expect("writable");
    fs::write(&agent, CARELESS_AGENT).expect("writable");
    fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("ours");
    let data = node.dir.path().join("data");
    fs::create_dir(&data).expect("writable");
    fs::write(data.join("settings"), "original").expect("writable");
    let permissions = || fs::metadata(&data).expect("a directory").permissions();
    let before = permissions();
    let draft = node.dir.path().join("draft.crm");
    let (dir, pid) = (data.display(), node.daemon.id());
    let text =
        format!("primitive draft ocf:vendor:careless params dir={dir} pid={pid} meta colour=blue");
    fs::write(&draft, text).expect("writable");

    let plan = node.ok(&format!(
        "crm configure load update --dry-run {}",
        draft.display()
    ));

    assert_eq!(
        fs::read_to_string(data.join("settings")).expect("a file"),
        "original"
    );
    assert!(!data.join("new").exists());
    assert_eq!(permissions(), before);
    assert!(!node.ok("cibadmin -Q").contains("touched"));
    if !plan.contains("saw blue") {
        let probe = std::process::Command::new("unshare")
            .args(["-Urmpf", "true"])
            .status();
        assert!(
            !probe.is_ok_and(|it| it.success()),
            "the agent did not run: {plan}"
        );
        crate::fixtures::skip("this host allows no namespaces, so the agent did not run");
    }
}

#[test]
fn a_report_contains_no_secret() {
    let node = Node::start();
    let file = node.dir.path().join("secrets.crm");
    let text = r#"property stonith-enabled=false
        primitive power stonith:fence_hook params hook=/bin/true hexadecimal_kg=HIDEkey meta target-role=Stopped
        primitive db ocf:systole:Dummy params fake=HIDEstashed
        primitive share ocf:systole:Dummy params fake="username=u,password=HIDEmount"
        alert chat /bin/true attributes webhook_header="X-Key: HIDEheader" to "http://127.0.0.1:1/HIDEurl""#;
    fs::write(&file, text.replace("\n        ", "\n")).expect("writable");
    node.ok(&format!(
        "crm -F -w configure load update {}",
        file.display()
    ));
    node.ok("crm -w resource secret db stash fake");
    let log = node.dir.path().join("service.log");
    let now = jiff::Timestamp::now();
    let line =
        format!("{now:.0} ERROR HIDEstashed HIDEmount http://127.0.0.1:1/HIDEurl rejected\n");
    fs::write(&log, line).expect("writable");

    let report = node.dir.path().join("report");
    let (log, dest) = (log.display(), report.display());
    node.ok(&format!("crm_report -f @0 -S -M -l {log} -d {dest}"));

    let mut all = String::new();
    for directory in ["n1", "n1/logs", "n1/pengine"] {
        for entry in fs::read_dir(report.join(directory)).expect(directory) {
            let path = entry.expect("an entry").path();
            let bytes = fs::read(&path).unwrap_or_default();
            all += &match path.extension().is_some_and(|it| it == "bz2") {
                true => {
                    std::io::read_to_string(bzip2::read::BzDecoder::new(&*bytes)).expect("text")
                }
                false => String::from_utf8_lossy(&bytes).into_owned(),
            };
        }
    }
    assert!(
        all.contains("hexadecimal_kg") && all.contains("rejected"),
        "{all}"
    );
    assert_eq!(all.lines().find(|it| it.contains("HIDE")), None);
}

#[test]
fn the_webhook_agent_passes_no_secret_as_an_argument() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let curl = dir.path().join("curl");
    fs::write(&curl, "#!/bin/sh\necho \"$*\" >&2; cat\n").expect("writable");
    fs::set_permissions(&curl, fs::Permissions::from_mode(0o755)).expect("ours");
    let output = std::process::Command::new("sh")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/agents/alert/alert_webhook"
        ))
        .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
        .env("CRM_alert_kind", "node")
        .env("CRM_alert_recipient", "http://127.0.0.1:1/HIDEurl")
        .output()
        .expect("the agent starts");
    let [input, arguments] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(
        input.contains("HIDEurl") && !arguments.contains("HIDE"),
        "{output:?}"
    );
}

/// Installs an agent whose start runs this shell command first, and returns its file.
fn install_agent(node: &Node, start: &str) -> std::path::PathBuf {
    let agent = node.home().join("agents/ocf/vendor/app");
    let text = format!(
        r#"#!/bin/sh
state="$HA_RSCTMP/$OCF_RESOURCE_INSTANCE.$OCF_RESKEY_name"
case "$1" in
meta-data) echo '<resource-agent name="app"><parameters><parameter name="name"/></parameters><actions>
<action name="stop" timeout="90s"/><action name="monitor" interval="1s"/>
</actions></resource-agent>' ;;
start) {start}; touch "$state" ;;
stop) rm -f "$state" ;;
monitor) [ -e "$state" ] || exit 7 ;;
esac
"#
    );
    fs::create_dir_all(agent.parent().expect("a directory")).expect("writable");
    fs::write(&agent, text).expect("writable");
    set_mode(&agent, 0o755);
    agent
}

fn unfenced_node() -> Node {
    let node = Node::start();
    node.ok("crm -w configure property stonith-enabled=false");
    node
}

#[test]
fn a_new_cluster_and_a_new_primitive_get_safe_settings() {
    let node = unfenced_node();
    install_agent(&node, ":");
    node.ok("crm -w configure primitive app ocf:vendor:app");
    let shown = node.ok("crm configure show");
    for part in [
        "resource-stickiness=1",
        "failure-timeout=15min",
        "op monitor interval=1s",
        "timeout=90s",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}

#[test]
fn every_client_is_refused_a_new_invalid_value() {
    let node = unfenced_node();
    node.ok("crm -w configure primitive a ocf:systole:Dummy");
    let before = node.ok("crm configure show");
    for line in [
        "crm resource meta a set target-role Stoped",
        "crm --force configure rsc_defaults migration-threshold=three",
        "crm_attribute -n maintenance-mode -v ture",
        "crm_resource -r a --meta -p is-managed -v flase",
    ] {
        let (code, error) = node.refused(line);
        assert!(code == 78 && error.contains("can't be"), "{line}: {error}");
    }
    assert_eq!(node.ok("crm configure show"), before);
}

#[test]
fn a_script_cannot_take_a_service_down_by_mistake() {
    let node = unfenced_node();
    install_agent(&node, ":");
    node.ok("crm -w configure primitive app ocf:vendor:app");
    let ban = "configure location nowhere app rule -inf: not_defined pingd";
    let (code, error) = node.refused(&format!("crm {ban}"));
    assert!(code == 107 && error.contains("stops app"), "{error}");
    node.ok(&format!("crm -w --force {ban}"));
    let (_, error) = node.refused("crm -w resource start app");
    assert!(error.contains("app is not running"), "{error}");
}

#[test]
fn waiting_fails_if_the_start_fails() {
    let node = unfenced_node();
    install_agent(&node, "exit 1");
    let (_, error) = node.refused("crm -w configure primitive app ocf:vendor:app");
    assert!(error.contains("app is not running"), "{error}");
    node.ok("crm -w resource stop app");
}

#[test]
fn an_agent_that_cannot_be_run_stops_nothing() {
    let node = unfenced_node();
    let agent = install_agent(&node, ":");
    node.ok("crm -w configure primitive app ocf:vendor:app");
    set_mode(&agent, 0o777);
    until("two monitors", || {
        node.log()
            .matches("tolerating a failure of app_monitor")
            .count()
            >= 2
    });
    node.ok("crm resource refresh app");
    until("two probes", || {
        node.log().matches("app_monitor_0: could not run").count() >= 2
    });
    assert!(!node.ok("cibadmin -Q").contains("fail-count"));

    node.ok("crm resource stop app");
    set_mode(&agent, 0o755);
    until("the stop", || node.log().contains("app_stop_0 on n1: OK"));
}

#[test]
fn a_misspelt_name_is_refused() {
    let node = unfenced_node();
    node.ok("crm -w configure primitive a ocf:systole:Dummy");
    for line in [
        "crm_attribute -n maintenance_mode -v true",
        "crm resource meta a set is-manged false",
    ] {
        let (code, error) = node.refused(line);
        assert!(
            code == 78 && error.contains("did you mean"),
            "{line}: {error}"
        );
    }
    node.ok("crm resource meta a set owner-team storage");
}

/// Its validation and its monitor reveal the private parameter.
const INDISCREET_AGENT: &str = r#"#!/bin/sh
case "$1" in
meta-data) echo '<resource-agent name="chatty"><parameters><parameter name="pin" private="1"/></parameters>
<actions><action name="start"/><action name="validate-all"/></actions></resource-agent>' ;;
validate-all | start) echo "ocf-exit-reason:cannot use $OCF_RESKEY_pin" >&2; exit 1 ;;
monitor) exit 7 ;;
esac
"#;

#[test]
fn no_output_contains_a_secret_of_any_field() {
    let node = unfenced_node();
    let agent = install_agent(&node, ":").with_file_name("chatty");
    fs::write(&agent, INDISCREET_AGENT).expect("writable");
    set_mode(&agent, 0o755);
    let file = node.dir.path().join("secrets.crm");
    let text = r#"node n1 attributes api_key=HIDEnode utilization token=4711
        property site: db_password=HIDEproperty
        rsc_defaults more: password=HIDEdefault
        op_defaults secret=HIDEopdefault
        rsc_template base ocf:systole:Dummy params passwd=HIDEtemplate
        primitive power stonith:fence_hook params hook=/bin/true password=HIDEdevice meta target-role=Stopped
        primitive chatty ocf:vendor:chatty params pin=HIDEprivate meta admin_pass=HIDEmeta
        primitive share ocf:systole:Dummy params fake="//u:x@h,password=HIDEmount" op monitor interval=5s op_params token=HIDEop
        primitive checked ocf:systole:Dummy op monitor interval=1h health-check="/bin/true -pHIDEcheck"
        group all share params passphrase=HIDEgroup
        alert chat /bin/true attributes webhook_header="X-Key: HIDEheader" to "http://127.0.0.1:1/HIDEurl" to root"#;
    fs::write(&file, text.replace("\n        ", "\n")).expect("writable");
    let load = format!("crm -F configure load update {}", file.display());
    let output = |line: &str| {
        let output = node.run(&Vec::from_iter(line.split(' ')));
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let mut outputs = vec![(
        load.clone(),
        output(&format!("{load} --dry-run")) + &output(&load),
    )];
    until("the failure", || {
        output("crm status").contains("cannot use")
    });
    for line in [
        "crm status",
        "crm status --json",
        "crm doctor",
        "crm doctor --json",
        "crm configure show",
        "crm configure show xml",
        "crm configure show --json",
        "crm node show",
        "crm explain",
        "crm explain chatty",
        "crm history log",
        "crm cib log",
        "crm cib undo --dry-run",
        "crm drill",
    ] {
        outputs.push((line.into(), output(line)));
    }
    outputs.push(("the log".into(), node.log()));
    let web = crate::metrics::Web::start(&node);
    for id in ["share", "checked", "power", "all"] {
        for path in [
            format!("/configuration/objects/{id}/edit"),
            format!("/resources/{id}"),
        ] {
            let (head, page) = crate::metrics::get(web.at, &path, "*/*").expect("a response");
            assert!(head.contains(" 200 "), "{path}: {head}");
            outputs.push((path, page));
        }
    }
    for (line, text) in outputs {
        assert!(!text.contains("Usage:"), "{line}: {text}");
        assert_eq!(text.lines().find(|it| it.contains("HIDE")), None, "{line}");
    }

    // What is shown can be loaded again, and changes no secret.
    let before = node.ok("cibadmin -Q -o configuration");
    fs::write(&file, node.ok("crm configure show")).expect("writable");
    node.ok(&load);
    assert_eq!(node.ok("cibadmin -Q -o configuration"), before);
}

#[test]
fn a_token_argument_leaves_the_process_list() {
    let dir = tempfile::tempdir().expect("a directory");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let generated = std::process::Command::new(env!("CARGO_BIN_EXE_systole"))
        .args(["token", "generate"])
        .arg(listener.local_addr().expect("bound").to_string())
        .output()
        .expect("it runs");
    let token = String::from_utf8(generated.stdout).expect("text");
    let token = token.lines().next().expect("a token");
    let mut join = std::process::Command::new(env!("CARGO_BIN_EXE_systole"))
        .args(["join", "--wait=60s", token, "--dir"])
        .arg(dir.path())
        .spawn()
        .expect("it runs");
    let _connection = listener.accept().expect("it connects");
    let listed = fs::read_to_string(format!("/proc/{}/cmdline", join.id()));
    join.kill().and_then(|()| join.wait()).expect("ours");
    let listed = listed.expect("it is waiting");
    assert!(
        listed.contains("join") && !listed.contains(token),
        "{listed}"
    );
}

#[test]
fn a_stop_that_costs_quorum_is_refused() {
    let cluster = Cluster::empty().with_nodes(3);
    cluster.say(1, "crm -w configure property stonith-enabled=false");
    cluster.say(1, "crm -w configure primitive a ocf:systole:Dummy");
    assert!(cluster.run(3, &["stop"]).0);
    for words in [&["stop"][..], &["crm", "cluster", "stop"]] {
        let (has_stopped, text) = cluster.run(2, words);
        assert!(
            !has_stopped && text.contains("nothing was stopped"),
            "{text}"
        );
    }
    assert!(cluster.run(2, &["stop", "--yes"]).0);
}

#[test]
fn a_node_without_quorum_does_not_call_a_resource_stopped() {
    let mut cluster = Cluster::empty().with_nodes(3);
    cluster.say(1, "crm -w configure property stonith-enabled=false");
    cluster.say(1, "crm -w configure primitive a ocf:systole:Dummy");
    for daemon in &mut cluster.daemons[..2] {
        daemon.kill().expect("the signal is sent");
    }
    cluster.eventually("n3 says that it cannot know", |c| {
        let (is_ok, text) = c.run(3, &["crm_resource", "--locate", "-r", "a"]);
        !is_ok && text.contains("cannot tell whether a is running")
    });
}

#[test]
fn a_refresh_does_not_forget_what_runs() {
    let node = unfenced_node();
    let running = node.dir.path().join("running");
    fs::create_dir(&running).expect("writable");
    let agent = install_agent(&node, ":");
    let text = fs::read_to_string(&agent).expect("a file");
    let directory = running.to_str().expect("UTF-8");
    fs::write(&agent, text.replace("$HA_RSCTMP", directory)).expect("writable");
    for line in [
        "configure primitive app ocf:vendor:app params name=old",
        "resource unmanage app",
        "resource param app set name new",
        "resource refresh app",
        "resource manage app",
    ] {
        node.ok(&format!("crm -w {line}"));
    }
    until("the restart", || running.join("app.new").exists());
    assert!(!running.join("app.old").exists());
}

#[test]
fn two_voters_need_a_choice_or_enter_two_node_mode() {
    let cluster = Cluster::empty().with_nodes(2);
    let configure = |line: &str| {
        let words: Vec<&str> = ["crm", "configure"]
            .into_iter()
            .chain(line.split(' '))
            .collect();
        cluster.run(1, &words)
    };
    let (is_accepted, text) = configure("primitive a ocf:systole:Dummy");
    assert!(!is_accepted && text.contains("witness"), "{text}");
    let device = "primitive power stonith:fence_hook params hook=/bin/true pcmk_host_list=n1,n2";
    assert!(configure(device).0);
    let is_on = |it: &Cluster| it.say(1, "corosync-quorumtool").contains("2Node");
    cluster.eventually("two-node mode", is_on);
    assert!(configure("primitive a ocf:systole:Dummy").0);
    cluster.say(1, "crm cluster two-node off");
    assert!(
        cluster
            .say(1, "crm configure show")
            .contains("auto-two-node=false")
    );
}

#[test]
fn fencing_comes_on_only_if_it_fences_nobody_and_an_undo_turns_it_off() {
    let cluster = Cluster::empty().with_nodes(3);
    let is_off = |it: &Cluster| {
        it.say(1, "crm configure show")
            .contains("stonith-enabled=false")
    };
    cluster.say(
        1,
        "crm configure property stonith-enabled=false auto-fencing=true",
    );
    cluster.say(
        1,
        "crm -w configure primitive a ocf:systole:Dummy op monitor interval=1h",
    );
    cluster.say(1, "crm configure primitive power stonith:fence_hook params hook=/bin/true pcmk_host_list=n1,n2,n3");
    cluster.eventually("fencing", |it| !is_off(it));
    cluster.say(1, "crm undo");
    assert!(is_off(&cluster));

    let state = cluster.dir.path().join("b.state").display().to_string();
    cluster.say(1, &format!("crm -w configure primitive b ocf:systole:Dummy params state={state} op monitor interval=1s on-fail=fence"));
    fs::remove_file(state).expect("b runs");
    cluster.eventually("the failure", |it| {
        it.say(1, "crm_mon -1").contains("Failed Resource Actions")
    });
    cluster.say(1, "crm -w configure primitive power stonith:fence_hook params hook=/bin/true pcmk_host_list=n1,n2,n3");
    std::thread::sleep(std::time::Duration::from_secs(5));
    assert!(is_off(&cluster));
    cluster.say(1, "crm resource cleanup b");
    cluster.eventually("fencing", |it| !is_off(it));
}
