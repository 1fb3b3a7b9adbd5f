//! Remote access to the web UI as described in `docs/web-ui.md`: by login link, by one-time code
//! and by API token, including on a node that is partitioned from the others, and after the loss of
//! the node that served the session.

use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab};

use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "login::browsers_and_api_clients_log_in_remotely",
    browsers_and_api_clients_log_in_remotely,
)];

/// A web client outside the cluster, with its CA file and cookie jar.
struct Visitor<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
}

impl Visitor<'_> {
    fn file(&self, name: &str) -> String {
        self.lab.dir().join(name).display().to_string()
    }

    /// Runs `curl` and returns its output and the HTTP status.
    fn curl(&self, words: &[&str]) -> (String, String) {
        let ca = self.file("systole-page.pem");
        let mut argv = vec!["curl", "-sS", "-w", "\n%{http_code}", "--cacert", &ca];
        argv.extend(words);
        let answer = self.lab.run(CLIENT, &argv, &[], LIMIT).unwrap();
        let (text, status) = answer.out.rsplit_once('\n').unwrap_or_default();
        (format!("{text}{}", answer.err), status.to_owned())
    }

    /// Requests a URL like a browser, with the session cookie from a login link.
    fn browse(&self, url: &str) -> (String, String) {
        let jar = self.file("jar");
        self.curl(&["-H", "Accept: text/html", "-b", &jar, "-c", &jar, url])
    }

    fn token(&self, host: &str, words: &[&str]) -> String {
        let all = [&["token", "--web"], words].concat();
        self.cluster.systole(host, &all).unwrap().trim().to_owned()
    }

    /// Returns a login link, as created by a user with a shell on this host.
    fn link(&self, host: &str) -> String {
        let told = self.token(host, &[]);
        assert!(!told.contains("The web server is not responding"), "{told}");
        told.lines().next().unwrap_or_default().to_owned()
    }
}

const LIMIT: std::time::Duration = std::time::Duration::from_secs(30);

fn browsers_and_api_clients_log_in_remotely() {
    if !std::path::Path::new("/usr/bin/curl").exists() {
        return crate::skip("curl is not installed");
    }
    let lab = lab_of(3, true);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let visitor = Visitor {
        lab: &lab,
        cluster: &cluster,
    };
    // Remote access is disabled by default, and the error says how to enable it.
    let refused = cluster
        .systole("host1", &["token", "--web"])
        .unwrap_err()
        .to_string();
    assert!(refused.contains("[web]\nfrom = "), "{refused}");
    let program = lab.program().display().to_string();
    for host in lab.names() {
        let file = lab.disk(&host).join("node.toml");
        let names = format!("names = [\"{}\"]", lab.service_ip(&host));
        let text = std::fs::read_to_string(&file).unwrap();
        std::fs::write(
            &file,
            format!("{text}\n[web]\nfrom = [\"10.78.0.0/24\"]\n{names}\n"),
        )
        .unwrap();
        let env = [("SYSTOLE_DIR", lab.disk(&host).display().to_string())];
        lab.start(&host, "web", &[&program, "web"], &env).unwrap();
    }
    let pages = || {
        let open = |host: &String| {
            let told = cluster.systole(host, &["token", "--web"]);
            told.is_ok_and(|told| !told.contains("The web server is not responding"))
        };
        lab.names().iter().all(open)
    };
    cluster
        .wait("the web server on all hosts", 30_000, pages)
        .unwrap();
    let ca = visitor.token("host2", &["--authority"]);
    std::fs::write(visitor.file("systole-page.pem"), ca + "\n").unwrap();
    let at = |host: &str, path: &str| format!("https://{}:7630{path}", lab.service_ip(host));

    // Three nodes that start at the same time agree on one web CA.
    let known = || {
        let knows = |host: &String| visitor.browse(&at(host, "/nodes")).1 == "303";
        lab.names().iter().all(knows)
    };
    cluster.wait("a common web CA", 30_000, known).unwrap();

    // A login link works only once.
    let (text, status) = visitor.browse(&at("host1", "/nodes"));
    assert_eq!(status, "303", "{text}");
    let link = visitor.link("host1");
    let (text, status) = visitor.browse(&link);
    assert!(
        status == "200" && text.contains("You are logged in"),
        "{text}"
    );
    let (text, status) = visitor.browse(&at("host1", "/nodes"));
    assert!(status == "200" && text.contains("host3"), "{text}");
    let (text, status) = visitor.curl(&[&link]);
    assert!(status == "403" && text.contains("used already"), "{text}");
    // A login code from one node is accepted at another.
    let code = visitor.link("host1");
    let code = code.rsplit_once('=').unwrap().1;
    let (text, status) = visitor.browse(&at("host2", &format!("/login?code={code}")));
    assert_eq!(status, "200", "{text}");
    // The local port identifies users through the kernel, so it rejects remote clients.
    let plain = format!("http://{}:9664/", lab.service_ip("host1"));
    assert_eq!(visitor.curl(&[&plain]).1, "403");

    // An API token is valid on every node until it is revoked on any node.
    let token = visitor.token("host1", &["--name", "grafana", "--scope", "metrics"]);
    let shown = format!("Authorization: Bearer {token}");
    let metrics = |host: &str| visitor.curl(&["-H", &shown, &at(host, "/metrics")]);
    for host in lab.names() {
        let (text, status) = metrics(&host);
        assert!(
            status == "200" && text.contains("\nsystole_up 1\n"),
            "{text}"
        );
    }
    assert!(visitor.token("host3", &["--list"]).contains("grafana"));
    visitor.token("host3", &["--revoke", "grafana"]);
    let (text, status) = metrics("host1");
    assert!(status == "401" && text.contains("was revoked"), "{text}");

    // Login works on the minority side of a partition.
    lab.cut_from_hosts("host3").unwrap();
    let alone = || {
        let told = cluster.crm("host3", &["cluster", "status", "--json"]);
        told.is_ok_and(|told| {
            told.contains("\"quorate\": false") || told.contains("\"quorate\":false")
        })
    };
    cluster.wait("host3 to lose quorum", 30_000, alone).unwrap();
    let (text, status) = visitor.browse(&visitor.link("host3"));
    assert_eq!(status, "200", "{text}");
    let (text, status) = visitor.browse(&at("host3", "/"));
    assert!(status == "200" && text.contains("host3"), "{text}");
    let (text, status) = visitor.browse(&at("host3", "/metrics"));
    assert!(
        status == "200" && text.contains("\nsystole_quorate 0\n"),
        "{text}"
    );
    hand_over_session(&visitor);
}

/// A session of the partitioned host3 continues on other nodes after host3 has crashed.
fn hand_over_session(visitor: &Visitor<'_>) {
    let (lab, cluster) = (visitor.lab, visitor.cluster);
    let at = |host: &str, path: &str| format!("https://{}:7630{path}", lab.service_ip(host));
    let jar = visitor.file("jar");
    let ticket_from = |host: &str| {
        let (page, _) = visitor.browse(&at(host, "/nodes"));
        let (_, rest) = page.split_once("name=\"ticket\" value=\"").expect(&page);
        format!("to=/nodes&ticket={}", rest.split('"').next().unwrap())
    };
    let post = |site: &str, url: &str, form: &str| {
        let site = format!("Sec-Fetch-Site: {site}");
        visitor.curl(&["-H", &site, "-b", &jar, "-c", &jar, "-d", form, url])
    };
    let hand_over = |host: &str, form: &str| {
        let (text, status) = post("cross-site", &at(host, "/login/handover"), form);
        assert_eq!(status, "200", "{text}");
        text.contains("You are logged in")
    };
    let is_logged_in = |host: &str| visitor.browse(&at(host, "/nodes")).1 == "200";

    let (first, spare) = (ticket_from("host3"), ticket_from("host3"));
    lab.crash("host3").unwrap();
    // Discard the separate sessions on host1 and host2.
    std::fs::remove_file(&jar).unwrap();
    visitor.browse(&at("host1", &format!("/login/handover?{first}")));
    assert!(!is_logged_in("host1"), "a ticket in a URL is not accepted");
    assert!(hand_over("host1", &first) && is_logged_in("host1"));
    assert!(!hand_over("host1", &first), "a ticket is valid once");
    assert!(hand_over("host2", &ticket_from("host1")) && is_logged_in("host2"));

    // A logout on one node ends the session and its tickets on all nodes.
    assert_eq!(post("same-origin", &at("host2", "/logout"), "").1, "200");
    let has_ended = || !is_logged_in("host1");
    cluster
        .wait("the logout on host1", 30_000, has_ended)
        .unwrap();
    assert!(!hand_over("host1", &spare) && !is_logged_in("host1"));
}
