//! Commands with default options destroy nothing that they were not asked to.

#![expect(clippy::disallowed_methods, reason = "the test probes the host")]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::loopback::Node;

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
