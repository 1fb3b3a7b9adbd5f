//! Agent features needed by users migrating from keepalived: tracked files, routes, FIFOs, script
//! users, and mail without sendmail.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use super::*;

#[tokio::test]
async fn numeric_check_output_becomes_an_attribute() {
    let lab = Lab::new();
    let agent = "ocf:systole:check";
    let log = lab.dir.path().join("log");
    written_down(&lab.place.tools.join("attrd_updater"), &log);
    let file = lab.path("number");
    let command = format!("cat '{file}'");
    let params = [
        ("command", command.as_str()),
        ("attribute", "n"),
        ("number", "true"),
        ("factor", "-2"),
        ("fall", "2"),
        ("CRM_meta_interval", "1000"),
    ];
    lab.expect(agent, "start", &params, 0).await;
    // Leading zeros do not mean octal. Non-numeric content takes effect only if two consecutive
    // monitors read it.
    for text in ["010\n", " -7\r\nmore", "x", "x", "3"] {
        std::fs::write(&file, text).expect("writable");
        lab.expect(agent, "monitor", &params, 0).await;
    }
    lab.expect(agent, "stop", &params, 0).await;
    let said: Vec<String> = lines(&log)
        .iter()
        .map(|line| line.replace("-n n ", ""))
        .collect();
    assert_eq!(
        said,
        ["-U 0", "-U -20", "-U 14", "-U 14", "-U 0", "-U -6", "-D"]
    );
    for (wrong, rc) in [
        (("factor", "much"), 6),
        (("first", "bad"), 6),
        (("number", "perhaps"), 6),
        (("user", "nobody-of-that-name"), 5),
    ] {
        let params = [("command", "/bin/true"), ("number", "true"), wrong];
        let outcome = lab.act(agent, "start", &params).await;
        let reason = outcome.reason.unwrap_or_default();
        assert_eq!(outcome.rc.0, rc, "{wrong:?}: {reason}");
        assert!(reason.contains(wrong.1), "{reason}");
    }
}

#[test]
fn routes_follow_their_resource() {
    in_namespaces(async |lab: Lab| {
        for line in [
            "ip link add d0 type veth peer name d1",
            "ip addr add 192.0.2.2/24 dev d0",
            "ip link set d1 up",
            "ip link set d0 up",
        ] {
            if !command(line).await {
                return skip("this kernel has no pairs of links");
            }
        }
        let agent = "ocf:systole:Routes";
        let params = [
            (
                "routes",
                "198.51.100.0/24 via 192.0.2.1 metric 10, default via 192.0.2.254 table 100, blackhole 10.9.0.0/16, \
                 10.8.0.0/16 nexthop via 192.0.2.1 nexthop via 192.0.2.3",
            ),
            ("rules", "from 192.0.2.100 table 100 priority 1000"),
        ];
        lab.life(agent, &params).await;
        lab.expect(agent, "start", &params, 0).await;
        assert!(command("ip route del default table 100").await);
        let outcome = lab.act(agent, "monitor", &params).await;
        let reason = outcome.reason.unwrap_or_default();
        assert!(
            outcome.rc.0 == 1 && reason.contains("default via 192.0.2.254 table 100"),
            "{reason}"
        );
        lab.expect(agent, "stop", &params, 0).await;
        let wrong = [("routes", "198.51.100.0/24 via 203.0.113.1")];
        lab.expect(agent, "start", &wrong, 1).await;
        lab.expect(agent, "stop", &wrong, 0).await;
        lab.expect(agent, "start", &[("routes", " ,")], 6).await;
    });
}

/// Runs an alert agent with an event in its environment.
async fn alert(lab: &Lab, agent: &str, env: &[(&str, &str)]) -> process::ProcessOutput {
    let program = lab.place.own_agents.join("alert").join(agent);
    let path = format!(
        "{}:/usr/sbin:/usr/bin:/sbin:/bin",
        lab.place.tools.display()
    );
    let mut spec = process::ProcessSpec::new(program)
        .env("PATH", path)
        .env("CRM_alert_node", "n1")
        .env("CRM_alert_kind", "resource")
        .env("CRM_alert_rsc", "vip")
        .env("CRM_alert_task", "start")
        .env("CRM_alert_rc", "0")
        .env("CRM_alert_target_rc", "0");
    for (name, value) in env {
        spec = spec.env(*name, *value);
    }
    process::run(spec.timeout(PATIENCE), std::future::pending()).await
}

#[tokio::test]
async fn fifo_gets_a_line_for_each_state_change() {
    let lab = Lab::new();
    let fifo = lab.path("fifo");
    let log = lab.path("read");
    let reader = lab.path("reader");
    let script = format!(
        "#!/bin/sh\nwhile read -r line; do echo \"$line\" >> {log}; done < \"$2\"\necho end >> {log}\n"
    );
    std::fs::write(&reader, script).expect("writable");
    assert!(command(&format!("chmod 755 {reader}")).await);
    let env = [
        ("resources", "vip"),
        ("instance", "VI_1"),
        ("priority", "n1=150 n2=100"),
        ("fifo", fifo.as_str()),
    ];
    let with = |more: &[(&'static str, &'static str)]| [&env[..], more].concat();
    // The FIFO has no reader yet, and the agent must not block.
    let ended = alert(&lab, "alert_notify", &env).await;
    assert_eq!(ended.how, ProcessExit::Exited(0), "{ended:?}");
    let spec = process::ProcessSpec::new(lab.place.own_agents.join("alert/alert_notify"))
        .arg("--reader")
        .arg(&fifo)
        .arg(&reader)
        .arg("word")
        .env("PATH", "/usr/bin:/bin");
    let (end, ends) = tokio::sync::oneshot::channel::<()>();
    let running = tokio::spawn(process::run(spec, async {
        let _ = ends.await;
    }));
    let read = || std::fs::read_to_string(&log).unwrap_or_default();
    until("the FIFO has a reader", async || {
        alert(&lab, "alert_notify", &env).await;
        !read().is_empty()
    })
    .await;
    let before = read();
    // Simulate this node shutting down.
    written_down(
        &lab.place.tools.join("crm_attribute"),
        Path::new(&lab.path("asked")),
    );
    let asked =
        std::fs::read_to_string(lab.place.tools.join("crm_attribute")).expect("just written");
    std::fs::write(
        lab.place.tools.join("crm_attribute"),
        asked + "echo 1766500000\n",
    )
    .expect("writable");
    for more in [
        &[("CRM_alert_task", "monitor"), ("CRM_alert_rc", "7")][..],
        &[("CRM_alert_task", "stop"), ("on_stop", "/bin/true")],
    ] {
        let ended = alert(&lab, "alert_notify", &with(more)).await;
        assert_eq!(ended.how, ProcessExit::Exited(0), "{ended:?}");
    }
    let wanted = "INSTANCE \"VI_1\" FAULT 150\nINSTANCE \"VI_1\" STOP 150\n";
    until("both lines are read", async || read().ends_with(wanted)).await;
    assert!(
        before
            .lines()
            .all(|line| line == "INSTANCE \"VI_1\" MASTER 150"),
        "{before}"
    );
    drop(end);
    running.await.expect("no panic");
    assert!(
        !read().contains("end"),
        "the reader must not see end-of-file: {}",
        read()
    );
    let file = lab.path("read");
    let ended = alert(
        &lab,
        "alert_notify",
        &[("resources", "vip"), ("fifo", &file)],
    )
    .await;
    assert_eq!(ended.how, ProcessExit::Exited(1));
    assert!(
        ended.stderr.text().contains("is not a named pipe"),
        "{ended:?}"
    );
}

/// Starts a mock SMTP server that accepts every mail and passes it to the returned channel.
fn mail_server(listener: TcpListener) -> std::sync::mpsc::Receiver<String> {
    let (send, mails) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut out = stream.expect("a connection");
            let mut text = String::new();
            let input = BufReader::new(out.try_clone().expect("a socket"));
            out.write_all(b"220 here\r\n")
                .expect("the client is connected");
            let mut in_mail = false;
            for line in input.lines().map_while(Result::ok) {
                text.push_str(&line);
                text.push('\n');
                let answer = match line.split(' ').next().unwrap_or_default() {
                    "." => "250 taken",
                    _ if in_mail => continue,
                    "EHLO" => "502 only HELO",
                    "DATA" => "354 go on",
                    "QUIT" => "221 bye",
                    _ => "250 good",
                };
                in_mail = line == "DATA";
                let _ = out.write_all(format!("{answer}\r\n").as_bytes());
                if line == "QUIT" {
                    break;
                }
            }
            if send.send(text).is_err() {
                return;
            }
        }
    });
    mails
}

#[tokio::test]
async fn mail_is_sent_over_smtp_in_keepalived_format() {
    let lab = Lab::new();
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback");
    let server = listener.local_addr().expect("bound").to_string();
    let mails = mail_server(listener);
    let env = [
        ("CRM_alert_recipient", "ops@example.com"),
        ("email_sender", "lb@example.com"),
        ("email_server", server.as_str()),
        ("email_helo", "lb1.example.com"),
        ("email_style", "keepalived"),
        (
            "email_about",
            "vip=VRRP Instance VI_1, lb-web=Virtualserver [192.0.2.100]:tcp:80",
        ),
    ];
    let down = [
        ("CRM_alert_kind", "attribute"),
        ("CRM_alert_attribute_name", "lb-web"),
        ("CRM_alert_attribute_value", "0"),
    ];
    for (more, subject) in [
        (&[][..], "[n1] VRRP Instance VI_1 - Entering MASTER state"),
        (
            &[("CRM_alert_task", "stop")],
            "[n1] VRRP Instance VI_1 - Entering BACKUP state",
        ),
        (&down, "[n1] Virtualserver [192.0.2.100]:tcp:80 - DOWN"),
        (&[("CRM_alert_kind", "fencing")], "[cluster] fencing of n1"),
    ] {
        let ended = alert(&lab, "alert_mail", &[&env[..], more].concat()).await;
        assert_eq!(ended.how, ProcessExit::Exited(0), "{ended:?}");
        let mail = mails.recv_timeout(PATIENCE).expect("a mail arrives");
        for line in [
            "HELO lb1.example.com",
            "MAIL FROM:<lb@example.com>",
            "RCPT TO:<ops@example.com>",
            &format!("Subject: {subject}"),
        ] {
            assert!(
                mail.lines().any(|it| it.starts_with(line)),
                "{line} is not in\n{mail}"
            );
        }
    }
    // Successful events of resources that are not in `email_about` are not mailed.
    let other = [&env[..], &[("CRM_alert_rsc", "other")]].concat();
    assert_eq!(
        alert(&lab, "alert_mail", &other).await.how,
        ProcessExit::Exited(0)
    );
    assert!(mails.try_recv().is_err());
    let odd = [&env[..], &[("email_server", "a b")]].concat();
    assert_eq!(
        alert(&lab, "alert_mail", &odd).await.how,
        ProcessExit::Exited(6)
    );
}

#[tokio::test]
async fn notify_reports_each_state_change_once() {
    let lab = Lab::new();
    let agent = "ocf:systole:notify";
    let log = lab.dir.path().join("log");
    let script = lab.path("script");
    written_down(Path::new(&script), &log);
    let queries = lab.dir.path().join("queries");
    written_down(&lab.place.tools.join("crm_attribute"), &queries);
    let marker = lab.place.rsctmp.join("held");
    for (task, is_held, fault) in [
        ("start", false, "false"),
        ("reload-agent", false, "true"),
        ("monitor", true, "false"),
        ("monitor", true, "false"),
        // Restarting only the notifier does not count as a state change.
        ("stop", true, "false"),
        ("start", true, "false"),
        ("stop", false, "false"),
    ] {
        if is_held {
            std::fs::write(&marker, "").expect("writable");
        } else if marker.exists() {
            std::fs::remove_file(&marker).expect("writable");
        }
        let params = [
            ("state_files", "held"),
            ("on_any", script.as_str()),
            ("instance", "V"),
            ("fault", fault),
            ("CRM_meta_interval", "1000"),
        ];
        lab.expect(agent, task, &params, 0).await;
    }
    // The last stop action waits for the notify scripts, so the log is complete.
    let expected = ["BACKUP", "FAULT", "MASTER", "BACKUP", "STOP"];
    let expected = expected.map(|state| format!("INSTANCE V {state} 0\n"));
    let calls = std::fs::read_to_string(&log).expect("the script ran");
    assert_eq!(calls, expected.concat());
}

#[tokio::test]
async fn mail_is_passed_to_sendmail() {
    let lab = Lab::new();
    let (sendmail, log) = (lab.path("sendmail"), lab.path("log"));
    let env = [
        ("CRM_alert_recipient", "ops@example.com"),
        ("CRM_alert_desc", "ok"),
        ("email_sendmail", sendmail.as_str()),
    ];
    let missing = alert(&lab, "alert_mail", &env).await;
    assert_eq!(missing.how, ProcessExit::Exited(5), "{missing:?}");
    written_down(Path::new(&sendmail), Path::new(&log));
    let script = std::fs::read_to_string(&sendmail).expect("just written");
    std::fs::write(&sendmail, format!("{script}cat >> {log}\nexit 75\n")).expect("writable");
    let ended = alert(&lab, "alert_mail", &env).await;
    assert_eq!(ended.how, ProcessExit::Exited(75), "{ended:?}");
    let mail = lines(Path::new(&log));
    for line in [
        "-i -f root -- ops@example.com",
        "Subject: [cluster] vip: start on n1: ok",
        "rsc=vip",
    ] {
        assert!(mail.iter().any(|it| it == line), "{line}: {mail:?}");
    }
}

#[tokio::test]
async fn check_publishes_why_it_fails() {
    let lab = Lab::new();
    let log = lab.dir.path().join("log");
    written_down(&lab.place.tools.join("attrd_updater"), &log);
    for (task, command) in [
        ("start", "sh -c 'echo first; echo no socket >&2; exit 3'"),
        ("monitor", "true"),
        ("monitor", "sleep 100"),
        ("stop", ""),
    ] {
        let params = [
            ("command", command),
            ("attribute", "a"),
            ("reason_attribute", "why"),
            ("first", "result"),
            ("limit", if command == "sleep 100" { "0.2" } else { "60" }),
            ("CRM_meta_interval", "1000"),
        ];
        lab.expect("ocf:systole:check", task, &params, 0).await;
    }
    let expected = [
        "-n why -U exit status 3: no socket",
        "-n a -U 0",
        "-n why -D",
        "-n a -U 1",
        "-n why -U killed after 0.2 s",
        "-n a -U 0",
        "-n why -D",
        "-n a -D",
    ];
    assert_eq!(lines(&log), expected);
}

#[tokio::test]
async fn slow_check_starts_without_a_result() {
    let lab = Lab::new();
    let log = lab.dir.path().join("log");
    written_down(&lab.place.tools.join("attrd_updater"), &log);
    for (task, command) in [("start", "sleep 100"), ("monitor", "false")] {
        let params = [
            ("command", command),
            ("attribute", "a"),
            ("first", "result"),
            ("limit", "60"),
            ("start_limit", "0.2"),
            ("CRM_meta_interval", "1000"),
        ];
        lab.expect("ocf:systole:check", task, &params, 0).await;
    }
    assert_eq!(lines(&log), ["-n a -U 0"]);
}

/// The state files are those that the shell agents of the release ea75f568 write.
#[test]
fn resources_of_the_last_release_continue_after_an_upgrade() {
    in_namespaces(async |lab: Lab| {
        let (log, script) = (lab.dir.path().join("log"), lab.path("script"));
        written_down(&lab.place.tools.join("attrd_updater"), &log);
        written_down(Path::new(&script), &log);
        for (name, text) in [
            ("check-my-check.state", "1 0 1\n"),
            ("notify-my-notify.started", ""),
            ("notify-my-notify.state", "MASTER\n"),
            (
                "routes-my-Routes.state",
                "entries\nroute -4 198.51.100.0/24 dev lo\nroute -4 203.0.113.0/24 dev lo\n\
                 rule -4 to 192.0.2.0/24 table 7\n",
            ),
        ] {
            let file = lab.place.rsctmp.join(format!("systole-{name}"));
            std::fs::write(file, text).expect("writable");
        }
        for line in [
            "ip address add 10.9.0.7/32 dev lo",
            "ip route add 198.51.100.0/24 dev lo",
            "ip route add 203.0.113.0/24 dev lo",
            "ip rule add to 192.0.2.0/24 table 7",
        ] {
            assert!(command(line).await);
        }
        // Each agent ignores the parameters of the others.
        let params = [
            ("command", "false"),
            ("fall", "2"),
            ("addresses", "10.9.0.7%lo"),
            ("on_any", script.as_str()),
            ("routes", "198.51.100.0/24 dev lo"),
            ("CRM_meta_interval", "1000"),
        ];
        let agents = ["check", "notify", "Routes"].map(|it| format!("ocf:systole:{it}"));
        for agent in &agents {
            lab.expect(agent, "monitor", &params, 0).await;
            lab.expect(agent, "reload-agent", &params, 0).await;
        }
        assert!(command("ip route get 198.51.100.1").await);
        assert!(!command("ip route get 203.0.113.1").await);
        assert!(!command("ip rule delete to 192.0.2.0/24 table 7").await);
        assert!(command("ip address delete 10.9.0.7/32 dev lo").await);
        for agent in &agents {
            lab.expect(agent, "stop", &params, 0).await;
            lab.expect(agent, "monitor", &params, 7).await;
        }
        assert!(!command("ip route get 198.51.100.1").await);
        let expected = [
            "-n check-my-check -U 0",
            "-n check-my-check -D",
            "INSTANCE my-notify BACKUP 0",
            "INSTANCE my-notify STOP 0",
        ];
        assert_eq!(lines(&log), expected);
    });
}
