//! `--external-agent`: runs a program for every completed operation while `crm_mon` is running. CIB
//! alerts do the same without `crm_mon`; this option keeps existing agents working.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::fencer::Delegate;
use crate::{
    cib::{
        Cib,
        status::history::{self, Entry},
    },
    fencer::{Record, State},
    process::{self, ProcessExit, ProcessSpec},
    show::FencingHistoryView,
    terms::{CrmExit, ExecStatus, OcfExit},
};

/// Timeout for the program.
const AGENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The exit status and execution status of a pending operation.
const PENDING_STATUS: i32 = -1;

/// Detects new events by comparing successive histories.
#[derive(Debug)]
pub(super) struct ExternalNotifier {
    program: String,
    recipient: String,
    /// Whether to report fencing instead of resource operations.
    fencing_only: bool,
    /// The events seen at the last poll; `None` before the first.
    seen: Option<BTreeSet<String>>,
}

impl ExternalNotifier {
    /// Creates a notifier. Events already present at the first poll are not reported.
    pub(super) fn new(program: &str, recipient: &str, fencing_only: bool) -> Self {
        ExternalNotifier {
            program: program.to_owned(),
            recipient: recipient.to_owned(),
            fencing_only,
            seen: None,
        }
    }

    /// Runs the program for each event since the last poll. Returns its errors.
    pub(super) fn poll(
        &mut self,
        cib: &Cib,
        fencing: &FencingHistoryView,
    ) -> std::io::Result<Vec<String>> {
        let mut errors = Vec::new();
        if self.fencing_only {
            for record in self.new_fencing_records(fencing) {
                errors.extend(self.call_for_fencing(&record)?);
            }
            return Ok(errors);
        }
        for (node, entry) in self.new_operations(cib) {
            errors.extend(self.call_for_operation(&node, &entry)?);
        }
        Ok(errors)
    }

    /// Returns the fencing operations completed since the last poll.
    fn new_fencing_records(&mut self, fencing: &FencingHistoryView) -> Vec<Record> {
        let (mut current, mut events) = (BTreeSet::new(), Vec::new());
        let finished = fencing.records().iter();
        for record in finished.filter(|record| matches!(record.state, State::Done | State::Failed))
        {
            let key = format!("{:?} {:?}", record.op, record.state);
            let is_old = self.seen.as_ref().is_none_or(|seen| seen.contains(&key));
            if current.insert(key) && !is_old {
                events.push(record.clone());
            }
        }
        self.seen = Some(current);
        // The history is ordered newest first.
        events.reverse();
        events
    }

    fn call_for_fencing(&self, record: &Record) -> std::io::Result<Option<String>> {
        let done = record.state == State::Done;
        let by = record
            .delegate
            .as_ref()
            .map(Delegate::name)
            .unwrap_or("nobody");
        let result = match &record.reason {
            Some(reason) if !done => reason.text(),
            _ if done => CrmExit::OK.text(),
            _ => CrmExit::ERROR.text(),
        };
        let (action, target) = (record.action, &record.target);
        let desc = format!(
            "Operation {action} of {target} by {by} for {}@{}: {result}",
            record.client, record.origin
        );
        let rc = if done { CrmExit::OK } else { CrmExit::ERROR };
        self.run(
            ProcessSpec::new(&self.program)
                .env("CRM_notify_node", target.as_str())
                .env("CRM_notify_task", action.as_str())
                .env("CRM_notify_desc", desc)
                .env("CRM_notify_rc", rc.0.to_string()),
        )
    }

    /// Returns the resource operations completed since the last poll.
    fn new_operations(&mut self, cib: &Cib) -> Vec<(String, Entry)> {
        let (mut current, mut events) = (BTreeSet::new(), Vec::new());
        let states = cib.status().into_iter().flat_map(|s| s.children());
        for state in states.filter(|state| state.is("node_state")) {
            let id = state.id().unwrap_or_default();
            let node = state.get("uname").unwrap_or(id);
            for entry in history::of_node(cib, id) {
                if entry.status == PENDING_STATUS {
                    continue;
                }
                let key = format!(
                    "{id} {} {} {} {} {:?}",
                    entry.op, entry.call_id, entry.rc, entry.status, entry.last_rc_change_s
                );
                // Deduplicate: a failure appears as both the last operation and the last failure
                // until a newer operation is recorded.
                let is_old = self.seen.as_ref().is_none_or(|seen| seen.contains(&key));
                if current.insert(key) && !is_old {
                    events.push((node.to_owned(), entry));
                }
            }
        }
        self.seen = Some(current);
        events
    }

    fn call_for_operation(&self, node: &str, entry: &Entry) -> std::io::Result<Option<String>> {
        let target_rc = entry.key.target_rc;
        let done = entry.status == ExecStatus::Done.code();
        if done && entry.rc == target_rc && entry.rc == OcfExit::NOT_RUNNING.0 {
            // Skip probes that found the resource stopped, as expected.
            return Ok(None);
        }
        let desc = match (done, entry.rc == target_rc) {
            (true, true) => OcfExit::OK.text().to_owned(),
            (true, false) => OcfExit(entry.rc).text().to_owned(),
            (false, _) => ExecStatus::from_code(entry.status).map_or_else(
                || entry.status.to_string(),
                |status| status.text().to_owned(),
            ),
        };
        self.run(
            ProcessSpec::new(&self.program)
                .env("CRM_notify_node", node)
                .env("CRM_notify_rsc", entry.op.rsc.as_str())
                .env("CRM_notify_task", entry.op.task.as_str())
                .env("CRM_notify_desc", desc)
                .env("CRM_notify_rc", entry.rc.to_string())
                .env("CRM_notify_target_rc", target_rc.to_string())
                .env("CRM_notify_status", entry.status.to_string()),
        )
    }

    fn run(&self, spec: ProcessSpec) -> std::io::Result<Option<String>> {
        let spec = spec
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .env("CRM_notify_recipient", &self.recipient)
            .timeout(AGENT_TIMEOUT);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let finished = runtime.block_on(process::run(spec, std::future::pending()));
        let program = &self.program;
        Ok(match finished.how {
            ProcessExit::Exited(0) => None,
            ProcessExit::Exited(code) => Some(format!("{program} exited with status {code}")),
            ProcessExit::CannotExec(_, why) => Some(format!("failed to run {program}: {why}")),
            other => Some(format!("{program} was terminated: {other:?}")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fencer::{Action, OpId};
    use crate::xml::Limits;

    fn cib(ops: &str) -> Cib {
        let text = format!(
            "<cib><configuration/><status><node_state id=\"1\" uname=\"n1\"><lrm id=\"1\"><lrm_resources>\
             <lrm_resource id=\"d\">{ops}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"
        );
        Cib::parse(text.as_bytes(), &Limits::CIB).expect("a CIB")
    }

    fn op(id: &str, task: &str, call: i64, rc: i32, status: i32) -> String {
        format!(
            "<lrm_rsc_op id=\"{id}\" operation=\"{task}\" interval=\"0\" call-id=\"{call}\" rc-code=\"{rc}\" \
             op-status=\"{status}\" transition-key=\"1:1:0:u\"/>"
        )
    }

    #[test]
    fn reports_each_completed_operation_once() {
        let mut notifier = ExternalNotifier::new("/bin/true", "me", false);
        let start = op("d_last_0", "start", 3, 0, 0);
        assert!(
            notifier.new_operations(&cib(&start)).is_empty(),
            "operations before the first poll are not reported"
        );
        assert!(
            notifier
                .new_operations(&cib(&op("d_last_0", "stop", -1, 193, -1)))
                .is_empty()
        );
        let failed = op("d_last_0", "stop", 4, 1, 0) + &op("d_last_failure_0", "stop", 4, 1, 0);
        let events = notifier.new_operations(&cib(&failed));
        assert_eq!(events.len(), 1);
        assert_eq!(
            (events[0].0.as_str(), events[0].1.op.to_string().as_str()),
            ("n1", "d_stop_0")
        );
        assert!(notifier.new_operations(&cib(&failed)).is_empty());
    }

    #[test]
    fn passes_operation_details_to_the_program() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let (program, env_dump) = (dir.path().join("agent"), dir.path().join("told"));
        let text = format!(
            "#!/bin/sh\nenv | grep ^CRM_notify | sort > {}\n",
            env_dump.display()
        );
        std::fs::write(&program, text).expect("a file");
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755))
            .expect("set the permissions");
        let mut notifier = ExternalNotifier::new(&program.display().to_string(), "me", false);
        let fencing = FencingHistoryView::default();
        notifier
            .poll(&cib(""), &fencing)
            .expect("the first poll succeeds");
        let errors = notifier.poll(&cib(&op("d_last_0", "start", 3, 1, 0)), &fencing);
        assert_eq!(errors.expect("the poll succeeds"), Vec::<String>::new());
        let env_dump = std::fs::read_to_string(env_dump).expect("the agent ran");
        for line in [
            "CRM_notify_node=n1",
            "CRM_notify_rc=1",
            "CRM_notify_rsc=d",
            "CRM_notify_task=start",
        ] {
            assert!(
                env_dump.lines().any(|have| have == line),
                "{line}: {env_dump}"
            );
        }
    }

    #[test]
    fn watch_fencing_reports_fencing_events() {
        let record = |number: u64, state: State| Record {
            op: OpId {
                owner: "n1".into(),
                incarnation: 1,
                number,
            },
            target: "n2".into(),
            action: Action::Reboot,
            origin: "n1".into(),
            client: "pacemaker-controld".into(),
            delegate: Some("n1".into()),
            completed_ms: i64::try_from(number).ok(),
            state,
            reason: None,
        };
        let mut notifier = ExternalNotifier::new("/bin/true", "me", true);
        let old = vec![record(1, State::Done)];
        assert!(
            notifier
                .new_fencing_records(&FencingHistoryView::new(old.clone()))
                .is_empty()
        );
        let mut current = old;
        current.extend([record(2, State::Executing), record(3, State::Failed)]);
        let events = notifier.new_fencing_records(&FencingHistoryView::new(current.clone()));
        assert_eq!(events, [record(3, State::Failed)]);
        current[1].state = State::Done;
        assert_eq!(
            notifier.new_fencing_records(&FencingHistoryView::new(current)),
            [record(2, State::Done)]
        );
    }
}
