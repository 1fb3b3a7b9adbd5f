//! Tests that run small fence agents in a real fencer.

use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::fencer::{Action, Command, Device, PriorityDelay};

struct NoLog;

#[async_trait::async_trait]
impl LogWriter for NoLog {
    fn order(&self) -> FencingOrder {
        FencingOrder::Local
    }

    async fn write(&self, write: &LogWrite) -> bool {
        panic!("local fencing wrote {write:?}")
    }
}

struct Fixture {
    dir: tempfile::TempDir,
    handle: Handle,
    out: mpsc::UnboundedReceiver<FencerOutput>,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let agent_env = FenceAgentEnv {
            agents: vec![dir.path().to_path_buf()],
            path: "/usr/bin:/bin".into(),
            secrets: dir.path().join("secrets"),
            extra_env: Vec::new(),
        };
        let config = Config {
            node: "h1".into(),
            place: agent_env,
        };
        let (handle, out) = start(config, Arc::default(), Arc::new(NoLog));
        Self { dir, handle, out }
    }

    async fn fence(&mut self, agent: &str, params: &[(&str, &str)]) -> Outcome {
        let text = format!(
            "#!/bin/sh\ninput=$(cat)\nhere='{}'\ncase \"$input\" in\n*action=metadata*) echo '<resource-agent \
             name=\"x\"><parameters><parameter name=\"port\"/></parameters><actions><action \
             name=\"off\"/></actions></resource-agent>'; exit 0;; esac\n{agent}\n",
            self.dir.path().display()
        );
        let path = self.dir.path().join("fence_test");
        std::fs::write(&path, text).expect("writable");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))
            .expect("the file is owned by the test");
        let params = params
            .iter()
            .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()));
        let device = Device {
            id: "f".into(),
            agent: "fence_test".into(),
            params: params
                .chain([("pcmk_host_list".to_owned(), "h2".to_owned())])
                .collect(),
            provides_unfencing: false,
        };
        let configured = Event::Configured {
            devices: vec![device],
            levels: Vec::new(),
            node_attributes: std::collections::BTreeMap::new(),
            watchdogs: std::collections::BTreeMap::new(),
            slots: std::collections::BTreeMap::new(),
        };
        self.handle.send(configured).await;
        let request = Request {
            term: None,
            target: "h2".into(),
            action: Action::Off,
            timeout_ms: 10_000,
            delay: PriorityDelay::None,
            client: "test".into(),
            allow_self: false,
            tag: String::new(),
            tolerance_ms: 0,
        };
        self.handle
            .send(Event::Command(Box::new(Command::Fence(request))))
            .await;
        loop {
            let wait = Duration::from_secs(20);
            let out = tokio::time::timeout(wait, self.out.recv())
                .await
                .expect("fencing finishes in time");
            if let Some(FencerOutput::Done(_, _, outcome)) = out {
                return outcome;
            }
        }
    }
}

#[tokio::test]
async fn the_agent_reads_its_parameters() {
    let mut fixture = Fixture::new();
    let secrets = fixture.dir.path().join("secrets/f");
    std::fs::create_dir_all(&secrets).expect("writable");
    std::fs::write(secrets.join("passwd"), "geheim").expect("writable");
    std::fs::write(
        secrets.join("passwd.sign"),
        crate::xml::digest::bytes(b"geheim"),
    )
    .expect("the file is owned by the test");
    let outcome = fixture
        .fence("echo \"$input\" > $here/seen", &[("passwd", "lrm://")])
        .await;
    assert_eq!(
        outcome,
        Outcome {
            delegate: Some("h1".into()),
            result: Ok(())
        }
    );
    let input = std::fs::read_to_string(fixture.dir.path().join("seen")).expect("written");
    assert!(input.starts_with("action=off\nnodename=h2\n"), "{input}");
    assert!(input.contains("passwd=geheim\n"), "{input}");
}

#[tokio::test]
async fn the_agent_is_told_to_lift_its_own_timeouts() {
    let script = r#"[ "$PCMK_service" = pacemaker-fenced ]"#;
    assert_eq!(Fixture::new().fence(script, &[]).await.result, Ok(()));
}

#[tokio::test]
async fn an_agent_that_hangs_proves_nothing() {
    let mut fixture = Fixture::new();
    let outcome = fixture
        .fence("sleep 100", &[("pcmk_off_timeout", "500ms")])
        .await;
    let reason = outcome.result.expect_err("a timeout is not a success");
    assert!(matches!(reason, Failure::TimedOut(_)), "{reason:?}");
}

#[tokio::test]
async fn an_agent_that_crashes_or_is_missing_proves_nothing() {
    let mut fixture = Fixture::new();
    let reason = fixture
        .fence("kill -SEGV $$", &[])
        .await
        .result
        .expect_err("a crash is a failure");
    assert!(
        reason.to_string().contains("Segmentation fault"),
        "{reason}"
    );
    let reason = fixture
        .fence("exit 255", &[("a", "b")])
        .await
        .result
        .expect_err("255 is a failure");
    assert!(reason.to_string().contains("exit status 255"), "{reason}");
    let reason = fixture
        .fence("exit 0", &[("passwd", "lrm://")])
        .await
        .result
        .expect_err("a missing secret is a failure");
    assert!(reason.to_string().contains("passwd"), "{reason}");
}
