//! The tasks of graph actions. All their names in the exchange format are defined here and in
//! [`Verb`].

use std::fmt;

use super::model::ActionKind;
use crate::terms::{Verb, keywords};

/// The task of an action. The same task can have different [`ActionKind`]s: a stop is a real action
/// on a node, but a pseudo-action for a group or on a fenced node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Task {
    /// An operation on a resource on its node.
    Resource(Verb),
    /// A node is fenced or unfenced.
    Fence,
    /// A node shuts down.
    Shutdown,
    /// A resource's history on a node is deleted without involving the executor.
    Forget,
    /// The fail count and the displayed failures are cleared.
    ClearFailures,
    /// An ordering point; nothing is executed.
    Point(Point),
}

keywords! {
    /// An ordering point in a graph.
    Point,
    /// A point identified only by its name.
    Named,
    /// All members or instances have started.
    Running = "running",
    /// All members or instances have stopped.
    Stopped = "stopped",
    /// All promotions are complete.
    Promoted = "promoted",
    /// All demotions are complete.
    Demoted = "demoted",
    /// All instances have been notified.
    Notified = "notified",
    /// Records which remote nodes are in maintenance mode.
    Maintenance = "maintenance_nodes",
}

impl Task {
    /// Parses a task name. For an unknown name, `kind` determines whether it is an agent action.
    #[must_use]
    pub fn read(kind: ActionKind, text: &str) -> Self {
        const CLUSTER: [Task; 4] = [
            Task::Fence,
            Task::Shutdown,
            Task::Forget,
            Task::ClearFailures,
        ];
        if let Some(task) = CLUSTER.into_iter().find(|task| task.as_str() == text) {
            return task;
        }
        match (Verb::from(text), Point::from(text)) {
            (Verb::Other(verb), Point::Named(_)) if kind == ActionKind::Resource => {
                Self::Resource(Verb::Other(verb))
            }
            (Verb::Other(_), point) => Self::Point(point),
            (verb, _) => Self::Resource(verb),
        }
    }

    /// Returns the task's name in the exchange format.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Resource(verb) => verb.as_str(),
            Self::Fence => "stonith",
            Self::Shutdown => "do_shutdown",
            Self::Forget => "lrm_delete",
            Self::ClearFailures => "clear_failcount",
            Self::Point(point) => point.as_str(),
        }
    }
}

impl From<Verb> for Task {
    fn from(verb: Verb) -> Self {
        Self::Resource(verb)
    }
}

impl PartialEq<Verb> for Task {
    fn eq(&self, verb: &Verb) -> bool {
        matches!(self, Self::Resource(own) if own == verb)
    }
}

impl AsRef<str> for Task {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_names_round_trip() {
        use ActionKind::{Cluster, Pseudo, Resource};
        for (kind, text, task) in [
            (Resource, "start", Task::Resource(Verb::Start)),
            (Pseudo, "stop", Task::Resource(Verb::Stop)),
            (Pseudo, "stopped", Task::Point(Point::Stopped)),
            (Cluster, "stonith", Task::Fence),
            (Pseudo, "stonith", Task::Fence),
            (Cluster, "do_shutdown", Task::Shutdown),
            (Cluster, "lrm_delete", Task::Forget),
            (Resource, "delete", Task::Resource(Verb::Delete)),
            (Cluster, "clear_failcount", Task::ClearFailures),
            (Resource, "tidy", Task::Resource(Verb::from("tidy"))),
            (
                Pseudo,
                "load_stopped_h1",
                Task::Point("load_stopped_h1".into()),
            ),
        ] {
            assert_eq!(Task::read(kind, text), task);
            assert_eq!(task.as_str(), text);
        }
    }
}
