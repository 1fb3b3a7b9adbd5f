//! A client that writes continuously through one daemon and records the acknowledgements and their
//! times.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use systole::cib::Command;
use systole::xml::Element;
use systole_cluster::rpc::{AdminRequest, AdminResponse, Client};
use uuid::Uuid;

/// Results of a writer.
pub(crate) struct Written {
    pub(crate) acknowledged: u64,
    /// Writes that were rejected or got no response.
    pub(crate) failed: Vec<String>,
    /// Longest gap between acknowledgements, and its start relative to the writer's start.
    pub(crate) gap: Duration,
    pub(crate) gap_at: Duration,
    /// Final value of the counter in the CIB.
    pub(crate) counted: u64,
}

/// A running writer.
pub(crate) struct Writer {
    end: Arc<AtomicBool>,
    thread: JoinHandle<Written>,
}

impl Writer {
    /// Starts writing through the daemon at this socket.
    pub(crate) fn start(socket: PathBuf) -> Self {
        let end = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&end);
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(write(socket, &ended))
        });
        Self { end, thread }
    }

    /// Stops after the last write has been answered, and returns the results.
    pub(crate) fn stop(self) -> Written {
        self.end.store(true, Ordering::SeqCst);
        self.thread.join().unwrap()
    }
}

fn step(value: &str) -> Box<Command> {
    let pair = Element::new("nvpair")
        .with("id", "writer-count")
        .with("name", "writer")
        .with("value", value);
    let set = Element::new("cluster_property_set")
        .with("id", "writer")
        .with_child(pair);
    let mut command = Command::modify("crm_config", set).or_create();
    // Use an increment, so that a write that is applied twice is counted twice.
    command.flags.score = true;
    Box::new(command)
}

async fn write(socket: PathBuf, end: &AtomicBool) -> Written {
    let mut tool = Client::connect(&socket).await.unwrap();
    let client = Uuid::new_v4();
    let began = Instant::now();
    let mut last = began;
    let mut written = Written {
        acknowledged: 0,
        failed: Vec::new(),
        gap: Duration::ZERO,
        gap_at: Duration::ZERO,
        counted: 0,
    };
    for seq in 1.. {
        let value = if seq == 1 { "0" } else { "value++" };
        let request = AdminRequest::Write {
            client,
            seq,
            command: step(value),
        };
        match tool.call(&request).await {
            Ok(AdminResponse::Written(answer)) if answer.outcome.message().is_none() => {
                written.acknowledged += u64::from(seq > 1);
            }
            other => written.failed.push(format!("{other:?}")),
        }
        let now = Instant::now();
        if now - last > written.gap && seq > 1 {
            (written.gap, written.gap_at) = (now - last, last - began);
        }
        last = now;
        if end.load(Ordering::SeqCst) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let query = AdminRequest::Query {
        local: false,
        command: Box::new(Command::query("crm_config")),
    };
    let AdminResponse::Xml(xml) = tool.call(&query).await.unwrap() else {
        panic!("no CIB");
    };
    let count = xml.split("id=\"writer-count\"").nth(1).unwrap();
    let count = count.split("value=\"").nth(1).unwrap();
    written.counted = count.split('"').next().unwrap().parse().unwrap();
    written
}
