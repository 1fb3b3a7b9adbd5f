//! Interned tasks: a few fixed ones, plus user-defined names. The policy engine compares tasks
//! constantly, so it uses numbers and converts them back when building the graph.

use std::sync::Arc;

use crate::graph::{self, ActionKind, Point};
use crate::terms::Verb;

/// An interned graph task, compared as an integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Task(u16);

macro_rules! tasks {
    ($($name:ident = $task:expr),* $(,)?) => {
        #[allow(non_camel_case_types, clippy::upper_case_acronyms)]
        #[derive(Clone, Copy)]
        enum Fixed { $($name),* }
        impl Task {
            $(#[doc = concat!("`", stringify!($task), "`")] pub const $name: Task = Task(Fixed::$name as u16);)*
            const FIXED: &'static [graph::Task] = &[$($task),*];
        }
    };
}

tasks! {
    START = graph::Task::Resource(Verb::Start),
    RUNNING = graph::Task::Point(Point::Running),
    STOP = graph::Task::Resource(Verb::Stop),
    STOPPED = graph::Task::Point(Point::Stopped),
    PROMOTE = graph::Task::Resource(Verb::Promote),
    PROMOTED = graph::Task::Point(Point::Promoted),
    DEMOTE = graph::Task::Resource(Verb::Demote),
    DEMOTED = graph::Task::Point(Point::Demoted),
    NOTIFY = graph::Task::Resource(Verb::Notify),
    NOTIFIED = graph::Task::Point(Point::Notified),
    MONITOR = graph::Task::Resource(Verb::Monitor),
    MIGRATE_TO = graph::Task::Resource(Verb::MigrateTo),
    MIGRATE_FROM = graph::Task::Resource(Verb::MigrateFrom),
    RELOAD = graph::Task::Resource(Verb::ReloadAgent),
    DELETE = graph::Task::Resource(Verb::Delete),
    LRM_DELETE = graph::Task::Forget,
    CLEAR = graph::Task::ClearFailures,
    CANCEL = graph::Task::Resource(Verb::Cancel),
    FENCE = graph::Task::Fence,
    SHUTDOWN = graph::Task::Shutdown,
    MAINTENANCE = graph::Task::Point(Point::Maintenance),
}

impl Task {
    /// Returns the task that a completion pseudo-action belongs to (`running` becomes `start`).
    /// Other tasks are unchanged.
    #[must_use]
    pub fn folded(self) -> Task {
        match self {
            Task::RUNNING => Task::START,
            Task::STOPPED => Task::STOP,
            Task::PROMOTED => Task::PROMOTE,
            Task::DEMOTED => Task::DEMOTE,
            Task::NOTIFIED => Task::NOTIFY,
            other => other,
        }
    }

    /// Returns the pseudo-action that marks a task's completion (`start` becomes `running`), if it
    /// has one.
    #[must_use]
    pub fn completed(self) -> Option<Task> {
        Some(match self {
            Task::START | Task::RUNNING => Task::RUNNING,
            Task::STOP | Task::STOPPED => Task::STOPPED,
            Task::PROMOTE | Task::PROMOTED => Task::PROMOTED,
            Task::DEMOTE | Task::DEMOTED => Task::DEMOTED,
            Task::NOTIFY | Task::NOTIFIED => Task::NOTIFIED,
            _ => return None,
        })
    }

    /// Returns the opposite of an action that an ordering constraint can name. rules/actions §10.1
    #[must_use]
    pub fn inverse(self) -> Option<Task> {
        Some(match self {
            Task::START => Task::STOP,
            Task::STOP => Task::START,
            Task::PROMOTE => Task::DEMOTE,
            Task::DEMOTE => Task::PROMOTE,
            Task::RUNNING => Task::STOPPED,
            Task::STOPPED => Task::RUNNING,
            Task::PROMOTED => Task::DEMOTED,
            Task::DEMOTED => Task::PROMOTED,
            _ => return None,
        })
    }
}

/// The table of all interned tasks.
#[derive(Clone, Debug)]
pub struct TaskTable {
    all: Vec<graph::Task>,
    /// The task names, shared by many tables.
    names: Vec<Arc<str>>,
}

impl Default for TaskTable {
    fn default() -> Self {
        let names = Task::FIXED.iter().map(|task| Arc::from(task.as_str()));
        Self {
            all: Task::FIXED.to_vec(),
            names: names.collect(),
        }
    }
}

impl TaskTable {
    /// Interns the task with this name, as a resource operation or an ordering point depending on
    /// `kind`.
    pub fn named(&mut self, kind: ActionKind, text: &str) -> Task {
        if let Some(known) = self.find(text) {
            return known;
        }
        self.all.push(graph::Task::read(kind, text));
        self.names.push(Arc::from(text));
        Task((self.names.len() - 1) as u16)
    }

    /// Returns the interned task with this name, if any.
    #[must_use]
    pub fn find(&self, text: &str) -> Option<Task> {
        let at = self.names.iter().position(|name| &**name == text);
        at.map(|at| Task(at as u16))
    }

    /// Returns the graph representation of a task.
    #[must_use]
    pub fn get(&self, task: Task) -> &graph::Task {
        &self.all[task.0 as usize]
    }

    /// Returns a task's name.
    #[must_use]
    pub fn name(&self, task: Task) -> &Arc<str> {
        &self.names[task.0 as usize]
    }
}
