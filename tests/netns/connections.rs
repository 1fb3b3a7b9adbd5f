//! Long-lived client connections, and the host that serves each.

use std::time::Duration;

use systole_lab::lab::{CLIENT, Lab};

const PYTHON: &str = "/usr/bin/python3";

/// A client that holds connections in named groups.
pub(crate) struct Talk<'a> {
    lab: &'a Lab,
    program: String,
    control: String,
}

impl<'a> Talk<'a> {
    /// Starts servers that reply with their host name on port 80. Reports a skip and returns `None`
    /// if a prerequisite is missing.
    pub(crate) fn begin(lab: &'a Lab, servers: &[&str]) -> Option<Self> {
        for program in [PYTHON, "/usr/sbin/nft", "/bin/ss"] {
            if !std::path::Path::new(program).exists() {
                crate::skip(&format!("{program} is not installed"));
                return None;
            }
        }
        let path = |name: &str| lab.dir().join(name).to_str().unwrap().to_owned();
        let (program, control) = (path("talk.py"), path("talk.socket"));
        std::fs::write(&program, include_str!("talk.py")).unwrap();
        let start = |host: &str, words: [&str; 2]| {
            let argv = [&[PYTHON, &program][..], &words].concat();
            lab.start(host, "talk", &argv, &[]).unwrap();
        };
        for host in servers {
            start(host, ["serve", host]);
        }
        start(CLIENT, ["hold", &control]);
        let await_listener = |host: &str, ss_arguments: &str| {
            let what = format!("talk.py listens on {host}");
            crate::wait::until_within(&what, Duration::from_secs(30), || {
                let sockets = crate::vip::shell(lab, host, &format!("ss -Hln {ss_arguments}"));
                sockets.contains("LISTEN")
            });
        };
        for host in servers {
            await_listener(host, "-t sport = :80");
        }
        await_listener(CLIENT, &format!("-x src {control}"));
        Some(Self {
            lab,
            program,
            control,
        })
    }

    fn tell(&self, words: &[&str]) -> String {
        let argv = [&[PYTHON, &self.program, "tell", &self.control][..], words].concat();
        let limit = Duration::from_secs(60);
        let output = self.lab.run(CLIENT, &argv, &[], limit).unwrap();
        assert_eq!(output.code, 0, "{words:?}: {}", output.err);
        output.out.trim().to_owned()
    }

    /// Opens `count` connections and returns the number served by each host, as in
    /// `host1=3 host2=1`.
    pub(crate) fn open(&self, group: &str, ip: &str, count: usize) -> String {
        self.tell(&["open", group, ip, &count.to_string()])
    }

    /// Returns the hosts that currently serve a group's connections.
    pub(crate) fn ask(&self, group: &str) -> String {
        self.tell(&["ask", group])
    }

    pub(crate) fn close(&self, group: &str) {
        self.tell(&["close", group]);
    }
}
