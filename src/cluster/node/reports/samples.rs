//! Sample executor reports for the tests of this crate and of the daemon.

use crate::executor::{self, Execution, Report};
use crate::terms::{ExecStatus, NodeName, OcfExit, OpKey, TransitionKey};

pub fn execution(op: &str, rc: i32) -> Execution {
    let op: OpKey = op.parse().expect("an operation key");
    Execution {
        agent: "ocf:heartbeat:Dummy".parse().expect("an agent"),
        key: TransitionKey {
            action: 1,
            transition: 1,
            target_rc: 0,
            uuid: "u".into(),
        },
        op,
        call_id: 1,
        ticket: 1,
        status: ExecStatus::Done,
        rc: OcfExit(rc),
        exit_reason: String::new(),
        last_rc_change_s: Some(1000),
        exec_ms: None,
        queue_ms: None,
        digests: executor::Digests::default(),
        feature_set: String::new(),
        node: NodeName::from("h1"),
        notify: None,
        migrate: None,
        container: None,
        shutdown_lock: None,
        ignore_failure: false,
        recurrence: Default::default(),
    }
}

/// Returns a result report.
pub fn result(op: &str, rc: i32) -> Report {
    Report::Result(execution(op, rc))
}

/// Returns a report of an operation waiting for its pending entry.
pub fn pending(ticket: i64) -> Report {
    let execution = execution("a_start_0", 193);
    Report::Pending(Execution {
        ticket,
        ..execution
    })
}
