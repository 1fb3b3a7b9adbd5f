//! Test fixture: one node with a misbehaving agent, and assertions for rejected commands.

use super::*;

/// UID of the user `nobody` on Linux.
pub(crate) const NOBODY: u32 = 65534;

/// An agent whose start action misbehaves as selected by its `mode` parameter.
pub(crate) const AGENT: &str = r#"#!/bin/sh
state="$HA_RSCTMP/$OCF_RESOURCE_INSTANCE.state"
case "$1" in
meta-data) cat <<X
<?xml version="1.0"?>
<resource-agent name="Odd" version="1.0"><version>1.1</version>
<parameters>
<parameter name="needed" required="1"><content type="string"/></parameter>
<parameter name="mode"><content type="string"/></parameter>
</parameters>
<actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/><action name="meta-data" timeout="5s"/></actions>
</resource-agent>
X
;;
start)
  case "$OCF_RESKEY_mode" in
  hang) sleep 3600 & sleep 3600 ;;
  flood) head -c 100000000 /dev/zero | tr '\0' x; head -c 100000000 /dev/zero | tr '\0' y >&2 ;;
  all-is-lost) echo "ocf-exit-reason:all is lost" >&2; exit 255 ;;
  esac
  mkdir -p "$HA_RSCTMP"; : > "$state" ;;
stop) rm -f "$state" ;;
monitor) [ -e "$state" ] || exit 7 ;;
*) exit 3 ;;
esac
"#;

/// Result of a command.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) exit: i32,
    pub(crate) out: String,
    /// Standard error with its lines joined, because long messages are wrapped.
    pub(crate) said: String,
}

impl Ran {
    #[track_caller]
    pub(crate) fn fine(self) -> Self {
        assert_eq!(self.exit, 0, "{self:?}");
        self
    }

    /// Asserts that the command failed with this exit code and that its message contains all of
    /// `words`.
    #[track_caller]
    pub(crate) fn refused(self, exit: i32, words: &[&str]) {
        assert_eq!(self.exit, exit, "{self:?}");
        for word in words {
            assert!(self.said.contains(word), "{word:?} is not said: {self:?}");
        }
    }
}

pub(crate) fn ran(command: &mut Command) -> Ran {
    let output = command
        .stdin(Stdio::null())
        .output()
        .expect("the program can be run");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let words: Vec<&str> = said
        .split_whitespace()
        .filter(|word| *word != "|")
        .collect();
    Ran {
        exit: output.status.code().unwrap_or(-1),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        said: words.join(" "),
    }
}

#[expect(clippy::disallowed_methods, reason = "a test is its own caller")]
pub(crate) fn systole(words: &[&str]) -> Command {
    let mut command = Command::new(SYSTOLE);
    command.args(words).env_remove("SYSTOLE_DIR");
    for name in ["CIB_file", "CIB_shadow", "RUST_LOG"] {
        command.env_remove(name);
    }
    command
}

#[expect(clippy::disallowed_methods, reason = "a test waits in real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Starts a single-node cluster that has the agents below `top`.
pub(crate) fn start_node(top: &Path, cluster: &'static str) -> Node {
    let mut launcher = Launcher::new("normal").with_env("OCF_ROOT", &shown(&top.join("ocf")));
    launcher.cluster_name = Some(cluster);
    Node::launch(launcher, |settings| settings)
}

/// Commands and assertions on a node.
pub(crate) trait NodeChecks {
    fn command(&self, words: &[&str]) -> Command;
    fn tool(&self, words: &[&str]) -> Ran;
    fn cib(&self) -> Element;
    fn version(&self) -> [String; 3];
    fn settle(&self);
    /// Returns an operation's result from the status section.
    fn result(&self, operation: &str) -> Option<Element>;
    /// Asserts that each command is rejected and that the CIB is unchanged.
    fn refuse(&self, cases: &[(&[&str], i32, &[&str])]);
}

impl NodeChecks for Node {
    fn command(&self, words: &[&str]) -> Command {
        self.launcher.command(&self.home(), words)
    }

    fn tool(&self, words: &[&str]) -> Ran {
        ran(&mut self.command(words))
    }

    fn cib(&self) -> Element {
        let text = self.tool(&["cibadmin", "-Q"]).fine().out;
        systole::xml::parse(text, &Limits::CIB).expect("a CIB")
    }

    fn version(&self) -> [String; 3] {
        let cib = self.cib();
        ["admin_epoch", "epoch", "num_updates"].map(|name| cib.get(name).unwrap_or("").to_owned())
    }

    fn settle(&self) {
        self.tool(&["crm", "cluster", "wait", "120"]).fine();
    }

    fn result(&self, operation: &str) -> Option<Element> {
        let cib = self.cib();
        let mut all = cib.child("status")?.descendants();
        all.find(|e| e.is("lrm_rsc_op") && e.id() == Some(operation))
            .cloned()
    }

    #[track_caller]
    fn refuse(&self, cases: &[(&[&str], i32, &[&str])]) {
        self.settle();
        let before = self.version();
        for (words, exit, said) in cases {
            self.tool(words).refused(*exit, said);
        }
        assert_eq!(before, self.version(), "something was changed");
    }
}

/// Returns the processes whose command line and environment match `wanted`.
pub(crate) fn processes(wanted: impl Fn(&str, &str) -> bool) -> Vec<(i32, String)> {
    let read = |pid: &str, file: &str| {
        let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).replace('\0', " ")
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let me = std::process::id().to_string();
    let mut found = Vec::new();
    for entry in entries {
        let pid = entry.file_name().to_string_lossy().into_owned();
        let line = read(&pid, "cmdline");
        if let Ok(number) = pid.parse()
            && pid != me
            && wanted(&line, &read(&pid, "environ"))
        {
            found.push((number, line));
        }
    }
    found
}

pub(crate) fn shown(path: &Path) -> String {
    path.display().to_string()
}

/// Environment shared by all tests.
pub(crate) struct Lab {
    pub(crate) node: Node,
    pub(crate) top: PathBuf,
}

impl Lab {
    pub(crate) fn build(top: &Path) -> Self {
        let agents = top.join("ocf/resource.d/test");
        fs::create_dir_all(&agents).expect("writable");
        fs::write(agents.join("Odd"), AGENT).expect("writable");
        set_mode(&agents.join("Odd"), 0o755);
        let node = start_node(top, "main");
        let top = top.to_owned();
        node.tool(&["crm", "configure", "property", "stonith-enabled=false"])
            .fine();
        for id in ["a", "b"] {
            node.tool(&[
                "crm",
                "configure",
                "primitive",
                id,
                "ocf:test:Odd",
                "params",
                "needed=1",
            ])
            .fine();
        }
        until("the first resources run", || {
            ["a_last_0", "b_last_0"].iter().all(|id| {
                node.result(id)
                    .is_some_and(|e| e.get("operation") == Some("start"))
            })
        });
        Self { node, top }
    }

    /// Writes an input file for a tool and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.top.join(name);
        fs::write(&path, text).expect("writable");
        shown(&path)
    }
}

impl Drop for Lab {
    /// Kills the agents that a failed test has left hanging.
    fn drop(&mut self) {
        let own = format!("SYSTOLE_DIR={} ", shown(&self.node.home()));
        for (pid, _) in processes(|_, env| env.contains(&own)) {
            if let Some(pid) = rustix::process::Pid::from_raw(pid) {
                let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
            }
        }
    }
}
