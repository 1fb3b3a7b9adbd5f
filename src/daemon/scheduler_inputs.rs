//! Saves scheduler inputs, so that a decision can be replayed and explained later: one compressed
//! file per transition. The files form three numbered series, and each series' numbering wraps
//! around to 0. // rules/cluster §9.1
//!
//! A separate thread compresses and writes, so nothing blocks. If it falls behind or the disk is
//! full, the input is dropped with a log message and the transition continues.

use std::hash::{Hash, Hasher};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use crate::cib::Cib;
use crate::clock;
use crate::graph::Graph;
use crate::policy::emit::SummaryLine;
use systole_admin::analysis::explain::{self, ExplainContext};
use systole_admin::ops::plan::summary_text;
use systole_admin::reports::transitions::TransitionSummary;
use systole_admin::scheduler_inputs::{self, InputName, Series};

/// Queue capacity. Newer inputs are dropped when the queue is full.
const QUEUE_CAPACITY: usize = 8;
/// Leaves the thread a tenth of a busy core.
const NICENESS: i32 = 10;

/// One run of the policy engine.
pub(super) struct SchedulerRun {
    /// The input CIB.
    pub(super) cib: Cib,
    /// The time of the run.
    pub(super) now_s: i64,
    /// The transition number.
    pub(super) transition: i64,
    /// The series, which depends on whether the policy engine reported errors or warnings.
    pub(super) series: Series,
    /// Whether the cluster is small enough to compute explanations in the background.
    pub(super) is_explained: bool,
    /// Number of files to keep in the series; negative keeps all, 0 none.
    pub(super) keep: i64,
    /// Fingerprint of the resulting graph.
    pub(super) outcome: u64,
    /// The number of actions and their summary, unless the policy engine failed.
    pub(super) actions: Option<(usize, Vec<SummaryLine>)>,
}

/// Handle to the thread that saves scheduler inputs.
#[derive(Clone)]
pub(super) struct InputArchiver {
    queue: mpsc::SyncSender<SchedulerRun>,
}

impl InputArchiver {
    /// Starts the thread, which writes below the node directory.
    pub(super) fn start(data: &Path) -> io::Result<Self> {
        let (queue, receiver) = mpsc::sync_channel::<SchedulerRun>(QUEUE_CAPACITY);
        let mut archive = InputArchive {
            data: data.to_owned(),
            last: None,
            summarized: None,
        };
        std::thread::Builder::new()
            .name("inputs".into())
            .spawn(move || {
                // On Linux, this applies to the thread alone. Recoveries must not compete with it.
                let _ = rustix::process::nice(NICENESS);
                let mut last_logged = None;
                while let Ok(scheduler_run) = receiver.recv() {
                    let number = scheduler_run.transition;
                    if last_logged.replace(scheduler_run.outcome) != Some(scheduler_run.outcome) {
                        log_transition(&scheduler_run);
                    }
                    match archive.save(scheduler_run) {
                        Ok(Some(name)) => {
                            tracing::info!(
                                transition = number,
                                "transition {number}: saved scheduler input as {name}.bz2"
                            );
                        }
                        Ok(None) => {}
                        Err(error) => tracing::warn!(
                            transition = number,
                            %error,
                            "failed to save the scheduler input of transition {number}, so it \
                             cannot be explained later: {error}"
                        ),
                    }
                }
            })?;
        Ok(Self { queue })
    }

    /// Queues an input for saving. Never blocks.
    pub(super) fn enqueue(&self, scheduler_run: SchedulerRun) {
        let number = scheduler_run.transition;
        if self.queue.try_send(scheduler_run).is_err() {
            tracing::warn!(
                transition = number,
                "dropped the scheduler input of transition {number}: the disk cannot keep up"
            );
        }
    }
}

/// Maximum number of resources explained in the log per transition.
const MAX_EXPLAINED_RESOURCES: usize = 8;

/// Logs what a transition does and why, as `crm explain` would.
fn log_transition(scheduler_run: &SchedulerRun) {
    if !scheduler_run.is_explained {
        return;
    }
    let context = ExplainContext::with_input(
        scheduler_run.cib.clone(),
        clock::input_at(scheduler_run.now_s),
    );
    for sentence in explain::summarize_changes(&context.outcome, MAX_EXPLAINED_RESOURCES) {
        tracing::info!(
            transition = scheduler_run.transition,
            "transition {}: {sentence}",
            scheduler_run.transition
        );
    }
}

/// Hashes a graph's actions, their nodes and their dependencies.
pub(super) fn fingerprint(graph: &Graph) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    for synapse in &graph.synapses {
        let action = &synapse.action;
        let node = action.node.as_ref().map(|node| node.name.as_str());
        (action.id, &action.key, action.task.as_str(), node).hash(&mut hasher);
        synapse.inputs.hash(&mut hasher);
    }
    hasher.finish()
}

/// The on-disk store of scheduler inputs.
struct InputArchive {
    data: PathBuf,
    /// CIB digest, graph fingerprint and file name of the previous input.
    last: Option<(String, u64, InputName)>,
    /// The key and the CIB of the last input that has a summary.
    summarized: Option<(String, Cib)>,
}

impl InputArchive {
    /// Writes one file, unless the input and its outcome equal the previous ones.
    fn save(&mut self, scheduler_run: SchedulerRun) -> io::Result<Option<InputName>> {
        if scheduler_run.keep == 0 {
            return Ok(None);
        }
        let digest = scheduler_run.cib.digest();
        if let Some((last_digest, outcome, name)) = &self.last
            && *last_digest == digest
            && *outcome == scheduler_run.outcome
            && name.series == scheduler_run.series
        {
            return Ok(Some(*name));
        }
        let dir = scheduler_inputs::folder(&self.data);
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&dir)?;
        let series = scheduler_run.series;
        let counter = dir.join(format!("{}.last", series.prefix()));
        let full = |number: u32| scheduler_run.keep > 0 && i64::from(number) >= scheduler_run.keep;
        let number = Some(next_number(&counter)).filter(|number| !full(*number));
        let name = InputName {
            series,
            number: number.unwrap_or(0),
        };
        let (cib, transition) = (scheduler_run.cib.root(), scheduler_run.transition);
        let summary = scheduler_run.actions.as_ref().map(|(count, lines)| {
            let previous = (self.summarized.as_ref()).map(|(key, cib)| (key.as_str(), cib.root()));
            let run = (Some(transition), scheduler_run.now_s);
            TransitionSummary::new(cib, run, (*count, summary_text(lines)), previous)
        });
        let json = summary.as_ref().map(serde_json::to_string).transpose()?;
        let packed = scheduler_inputs::pack(cib, transition, scheduler_run.now_s, json.as_deref())?;
        write_atomically(&scheduler_inputs::file(&self.data, name), &packed)?;
        self.summarized = summary.map(|it| (it.key(), scheduler_run.cib.clone()));
        let next = name.number.checked_add(1).filter(|next| !full(*next));
        write_atomically(&counter, format!("{}\n", next.unwrap_or(0)).as_bytes())?;
        self.last = Some((digest, scheduler_run.outcome, name));
        Ok(Some(name))
    }
}

/// Reads the sequence counter; 0 if it is unreadable.
fn next_number(counter: &Path) -> u32 {
    let text = std::fs::read_to_string(counter).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Writes a file atomically, without fsync: losing the last one in a crash is harmless.
fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = std::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary)?;
    file.write_all(bytes)?;
    std::fs::rename(&temporary, path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::xml::Element;

    fn scheduler_run(epoch: u32, keep: i64) -> SchedulerRun {
        let root = Element::new("cib").with("epoch", epoch.to_string());
        SchedulerRun {
            cib: Cib::new(root),
            now_s: 1_000,
            transition: i64::from(epoch),
            series: Series::Input,
            is_explained: false,
            keep,
            outcome: 0,
            actions: Some((0, Vec::new())),
        }
    }

    fn names(data: &Path) -> Vec<String> {
        let mut names: Vec<String> = std::fs::read_dir(scheduler_inputs::folder(data))
            .expect("the directory exists")
            .map(|entry| {
                entry
                    .expect("an entry")
                    .file_name()
                    .into_string()
                    .expect("the file name is UTF-8")
            })
            .collect();
        names.sort();
        names
    }

    #[test]
    fn history_has_the_same_events_with_and_without_summaries() {
        use systole_admin::{access::FileAccess, reports::events::collect};
        // The resource `a` keeps one result, which only the first summary has. `b` gets new ones.
        let input = |call: u32, has_summary: bool| {
            let entry = |id: &str, call: u32| {
                format!(
                    r#"<lrm_resource id="{id}"><lrm_rsc_op operation="start" call-id="{call}"
                    rc-code="1" op-status="0" last-rc-change="9" exec-time="5" exit-reason="x -- y"
                    transition-key="1:1:1:u"/></lrm_resource>"#
                )
            };
            let text = format!(
                r#"<cib epoch="{call}"><status><node_state uname="n1"><lrm><lrm_resources>{}{}
                </lrm_resources></lrm></node_state></status></cib>"#,
                entry("a", 100),
                entry("b", call)
            );
            SchedulerRun {
                cib: Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed"),
                actions: has_summary.then(|| (0, Vec::new())),
                ..scheduler_run(call, -1)
            }
        };
        let events = |has_summary: bool, last: usize| {
            let data = tempfile::tempdir().expect("a temporary folder");
            let mut archive = InputArchive {
                data: data.path().to_owned(),
                last: None,
                summarized: None,
            };
            for call in 1..=4 {
                archive.save(input(call, has_summary)).expect("it is saved");
            }
            let (mut access, cib) = (FileAccess::new(""), Cib::empty());
            collect(&mut access, &cib, data.path(), last, &|_| true).expect("they are read")
        };
        for last in 1..=4 {
            let expected = events(false, last);
            assert_eq!(expected.len(), 2 * last + 1);
            assert_eq!(events(true, last), expected);
        }
    }

    #[test]
    fn full_series_wraps_and_overwrites_the_oldest() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let archive = || InputArchive {
            data: data.path().to_owned(),
            last: None,
            summarized: None,
        };
        let mut one = archive();
        for epoch in 1..=2 {
            one.save(scheduler_run(epoch, 3))
                .expect("the write succeeds");
        }
        // A restarted daemon continues the sequence.
        let mut two = archive();
        for epoch in 3..=4 {
            two.save(scheduler_run(epoch, 3))
                .expect("the write succeeds");
        }
        let all = [
            "pe-input-0.bz2",
            "pe-input-1.bz2",
            "pe-input-2.bz2",
            "pe-input.last",
        ];
        assert_eq!(names(data.path()), all);
        let epochs = (0..3).map(|number| {
            let name = InputName {
                series: Series::Input,
                number,
            };
            let saved =
                scheduler_inputs::read(data.path(), name).expect("the saved input is readable");
            (saved.cib.get("epoch").map(str::to_owned), saved.transition)
        });
        let of = |epoch: i64| (Some(epoch.to_string()), Some(epoch));
        assert_eq!(epochs.collect::<Vec<_>>(), [of(4), of(2), of(3)]);
        for name in all {
            let file = scheduler_inputs::folder(data.path()).join(name);
            let mode = std::fs::metadata(file)
                .expect("the file exists")
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
    }

    // rules/cluster §9.1
    #[test]
    fn identical_input_is_saved_once_and_limit_zero_saves_none() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let mut archive = InputArchive {
            data: data.path().to_owned(),
            last: None,
            summarized: None,
        };
        assert_eq!(
            archive.save(scheduler_run(1, 0)).expect("saving succeeds"),
            None
        );
        assert!(!scheduler_inputs::folder(data.path()).exists());
        let first = archive
            .save(scheduler_run(1, -1))
            .expect("the write succeeds");
        let again = archive.save(scheduler_run(1, -1)).expect("saving succeeds");
        assert_eq!(first, again);
        assert_eq!(names(data.path()), ["pe-input-0.bz2", "pe-input.last"]);
        let other = archive
            .save(scheduler_run(2, -1))
            .expect("the write succeeds");
        assert_ne!(first, other);
        // The same CIB may give a different outcome at another time.
        let mut later = scheduler_run(2, -1);
        later.outcome = 1;
        assert_ne!(archive.save(later).expect("the write succeeds"), other);
    }

    #[test]
    fn shortened_series_restarts_at_zero() {
        let data = tempfile::tempdir().expect("a temporary folder");
        let mut archive = InputArchive {
            data: data.path().to_owned(),
            last: None,
            summarized: None,
        };
        for epoch in 1..=5 {
            archive
                .save(scheduler_run(epoch, -1))
                .expect("the write succeeds");
        }
        let name = archive
            .save(scheduler_run(6, 2))
            .expect("the write succeeds");
        assert_eq!(name.map(|name| name.number), Some(0));
    }

    /// Covers everything a decision can depend on: a time-based rule, a resource with a changed
    /// secret, and no quorum.
    const CIB: &str = r#"<cib validate-with="pacemaker-4.0" have-quorum="0" dc-uuid="1"><configuration><crm_config>
        <cluster_property_set id="o"><nvpair id="o-n" name="no-quorum-policy" value="ignore"/>
        <nvpair id="o-f" name="fencing-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes>
        <resources><primitive id="a" class="ocf" provider="x" type="D"/>
        <primitive id="b" class="ocf" provider="x" type="D"><instance_attributes id="b-i"><nvpair id="b-p" name="password" value="new"/>
        </instance_attributes></primitive></resources>
        <constraints><rsc_location id="night" rsc="a"><rule id="night-r" score="INFINITY"><date_expression id="night-d" operation="lt" end="1970-01-01 01:00:00Z"/>
        </rule></rsc_location></constraints></configuration><status>
        <node_state id="1" uname="h1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
        <lrm_resource id="a" class="ocf" provider="x" type="D"><lrm_rsc_op id="a_last_0" operation="monitor" operation_key="a_monitor_0" transition-key="1:1:7:u" transition-magic="0:7;1:1:7:u" call-id="1" rc-code="7" op-status="0" interval="0"/></lrm_resource>
        <lrm_resource id="b" class="ocf" provider="x" type="D"><lrm_rsc_op id="b_last_0" operation="start" operation_key="b_start_0" transition-key="1:1:0:u" transition-magic="0:0;1:1:0:u" call-id="1" rc-code="0" op-status="0" interval="0" op-digest="0123456789abcdef0123456789abcdef" op-secure-params=" password " op-secure-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource>
        </lrm_resources></lrm></node_state></status></cib>"#;

    #[test]
    fn saved_input_replays_to_the_same_graph() {
        let cib = Cib::parse(CIB, &crate::xml::Limits::CIB).expect("well-formed");
        for now_s in [1_000, 1_000_000] {
            let data = tempfile::tempdir().expect("a temporary folder");
            let outcome = crate::policy::schedule(cib.root(), &crate::policy::Input::at(now_s));
            assert!(!outcome.graph.is_empty());
            let mut archive = InputArchive {
                data: data.path().to_owned(),
                last: None,
                summarized: None,
            };
            let mut scheduler_run = scheduler_run(1, -1);
            scheduler_run.cib = cib.clone();
            scheduler_run.now_s = now_s;
            let name = archive
                .save(scheduler_run)
                .expect("the write succeeds")
                .expect("the input is saved");
            let graph = data.path().join("graph.xml");
            let file = scheduler_inputs::file(data.path(), name);
            let args = [
                "-x".as_ref(),
                file.as_os_str(),
                "-G".as_ref(),
                graph.as_os_str(),
            ];
            let args = args.map(std::ffi::OsStr::to_owned);
            let (mut out, mut errors) = (Vec::new(), Vec::new());
            systole_cli::cmd::simulate::run(&args, &mut out, &mut errors);
            let replayed = std::fs::read_to_string(&graph).expect("a graph was written");
            let original = crate::xml::write::pretty(&crate::graph::write(&outcome.graph));
            assert_eq!(replayed, original);
            let restarts = original.contains("operation_key=\"b_stop_0\"");
            assert!(
                restarts,
                "a new secret is a change, also in the replay: {original}"
            );
        }
    }
}
