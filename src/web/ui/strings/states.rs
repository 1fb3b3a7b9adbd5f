//! UI strings for resource and node states.

use crate::i18n::{Tongue, texts};
use systole_admin::analysis::dashboard::{Make, Part, Place, State};

texts! {
    /// A resource's state, worded to follow its name.
    does(state: &State) {
        en { state:
            State::Unknown => "unknown",
            State::Removed => "is running but no longer configured",
            State::Starts => "is starting",
            State::Down => "is not running",
            State::PartDown(part) => "{part} is not running",
            State::Failed => "is running after a failure",
            State::Runs => "is running",
            State::RunsAlone => "is running unmanaged",
            State::LeftAlone => "is unmanaged",
            State::Told => "is stopped on request",
            State::Waits => "is waiting for a ticket",
        }
        de { state:
            State::Unknown => "unbekannt",
            State::Removed => "läuft, ist aber nicht mehr konfiguriert",
            State::Starts => "wird gestartet",
            State::Down => "läuft nicht",
            State::PartDown(part) => "{part} läuft nicht",
            State::Failed => "läuft nach einem Fehler wieder",
            State::Runs => "läuft",
            State::RunsAlone => "läuft unbeaufsichtigt",
            State::LeftAlone => "unbeaufsichtigt",
            State::Told => "absichtlich gestoppt",
            State::Waits => "wartet auf ein Ticket",
        }
        zh { state:
            State::Unknown => "未知",
            State::Removed => "运行中，但已不在配置中",
            State::Starts => "正在启动",
            State::Down => "未运行",
            State::PartDown(part) => "{part} 未运行",
            State::Failed => "故障后运行中",
            State::Runs => "运行中",
            State::RunsAlone => "运行中，未受管理",
            State::LeftAlone => "未受管理",
            State::Told => "已按要求停止",
            State::Waits => "等待票据",
        }
    }
    made_of(make: &Make) {
        en { make:
            Make::Agent(agent) => "{agent}",
            Make::Group(members) => "group of {members}",
            Make::Clone(agent) => "clone of {agent}",
            Make::Promotable(agent) => "promotable clone of {agent}",
            Make::Bundle => "bundle",
        }
        de { make:
            Make::Agent(agent) => "{agent}",
            Make::Group(members) => "Gruppe aus {members}",
            Make::Clone(agent) => "Klon von {agent}",
            Make::Promotable(agent) => "Klon mit Rollen von {agent}",
            Make::Bundle => "Bundle",
        }
        zh { make:
            Make::Agent(agent) => "{agent}",
            Make::Group(members) => "组（{members} 个成员）",
            Make::Clone(agent) => "{agent} 的克隆",
            Make::Promotable(agent) => "{agent} 的可提升克隆",
            Make::Bundle => "容器包",
        }
    }
    /// A node's state.
    fares(place: Place) {
        en { place:
            Place::Lost => "unclean (lost, not proven off)",
            Place::Unclean => "unclean (fencing required)",
            Place::Gone => "offline",
            Place::Joins => "joining",
            Place::Failed => "standby after a failure",
            Place::Leaves => "shutting down",
            Place::Standby => "standby",
            Place::Maintenance => "maintenance",
            Place::There => "online",
        }
        de { place:
            Place::Lost => "verloren, nicht sicher aus",
            Place::Unclean => "Fencing nötig",
            Place::Gone => "nicht da",
            Place::Joins => "tritt bei",
            Place::Failed => "nach einem Fehler im Standby",
            Place::Leaves => "verlässt den Cluster",
            Place::Standby => "Standby",
            Place::Maintenance => "in Wartung",
            Place::There => "da",
        }
        zh { place:
            Place::Lost => "已失联，尚未确认关机",
            Place::Unclean => "需要隔离",
            Place::Gone => "离线",
            Place::Joins => "正在加入",
            Place::Failed => "故障后待机",
            Place::Leaves => "正在退出",
            Place::Standby => "待机",
            Place::Maintenance => "维护中",
            Place::There => "在线",
        }
    }
    leads { en "promoted" de "führt" zh "主" }
    follows { en "unpromoted" de "folgt" zh "从" }
}

impl Tongue {
    /// Returns a resource's role on a node, if the role differs between nodes.
    pub(crate) fn part(self, part: Part) -> Option<&'static str> {
        match part {
            Part::Same => None,
            Part::Leads => Some(self.leads()),
            Part::Follows => Some(self.follows()),
        }
    }
}
