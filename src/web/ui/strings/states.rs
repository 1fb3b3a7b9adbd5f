//! UI strings for resource and node states.

use crate::i18n::{Locale, texts};
use systole_admin::analysis::dashboard::{
    DashboardNodeState, DashboardResourceState, DashboardResourceType, DashboardRole,
};

texts! {
    /// A resource's state, as a phrase to place after the resource's name.
    resource_state(state: &DashboardResourceState) {
        en { state:
            DashboardResourceState::Unknown => "unknown (no quorum)",
            DashboardResourceState::Removed => "is running but no longer configured",
            DashboardResourceState::Starts => "is starting",
            DashboardResourceState::Stopping => "is stopping",
            DashboardResourceState::Blocked => "is blocked",
            DashboardResourceState::Suspended => "is suspended",
            DashboardResourceState::MultiplyActive => "is active on several nodes",
            DashboardResourceState::Down => "is not running",
            DashboardResourceState::PartDown(part) => "{part} is not running",
            DashboardResourceState::Failed => "is running after a failure",
            DashboardResourceState::Runs => "is running",
            DashboardResourceState::RunsAlone => "is running unmanaged",
            DashboardResourceState::LeftAlone => "is unmanaged",
            DashboardResourceState::Told => "is stopped on request",
            DashboardResourceState::Waits => "is waiting for a ticket",
        }
        de { state:
            DashboardResourceState::Unknown => "unbekannt (kein Quorum)",
            DashboardResourceState::Removed => "läuft, ist aber nicht mehr konfiguriert",
            DashboardResourceState::Starts => "wird gestartet",
            DashboardResourceState::Stopping => "wird gestoppt",
            DashboardResourceState::Blocked => "ist blockiert",
            DashboardResourceState::Suspended => "ist ausgesetzt",
            DashboardResourceState::MultiplyActive => "ist auf mehreren Knoten aktiv",
            DashboardResourceState::Down => "läuft nicht",
            DashboardResourceState::PartDown(part) => "{part} läuft nicht",
            DashboardResourceState::Failed => "läuft nach einem Fehler",
            DashboardResourceState::Runs => "läuft",
            DashboardResourceState::RunsAlone => "läuft, wird aber nicht verwaltet",
            DashboardResourceState::LeftAlone => "wird nicht verwaltet",
            DashboardResourceState::Told => "ist auf Anforderung gestoppt",
            DashboardResourceState::Waits => "wartet auf ein Ticket",
        }
        zh { state:
            DashboardResourceState::Unknown => "未知（未达到仲裁）",
            DashboardResourceState::Removed => "运行中，但已不在配置中",
            DashboardResourceState::Starts => "正在启动",
            DashboardResourceState::Stopping => "正在停止",
            DashboardResourceState::Blocked => "已阻塞",
            DashboardResourceState::Suspended => "已暂停",
            DashboardResourceState::MultiplyActive => "在多个节点上同时运行",
            DashboardResourceState::Down => "未运行",
            DashboardResourceState::PartDown(part) => "{part} 未运行",
            DashboardResourceState::Failed => "故障后运行中",
            DashboardResourceState::Runs => "运行中",
            DashboardResourceState::RunsAlone => "运行中，未受管理",
            DashboardResourceState::LeftAlone => "未受管理",
            DashboardResourceState::Told => "已按要求停止",
            DashboardResourceState::Waits => "等待票据",
        }
    }
    resource_type(kind: &DashboardResourceType) {
        en { kind:
            DashboardResourceType::Agent(agent) => "{agent}",
            DashboardResourceType::Group(members) => "group of {members}",
            DashboardResourceType::Clone(agent) => "clone of {agent}",
            DashboardResourceType::Promotable(agent) => "promotable clone of {agent}",
            DashboardResourceType::Bundle => "bundle",
        }
        de { kind:
            DashboardResourceType::Agent(agent) => "{agent}",
            DashboardResourceType::Group(members) => "Gruppe aus {members}",
            DashboardResourceType::Clone(agent) => "Klon von {agent}",
            DashboardResourceType::Promotable(agent) => "hochstufbarer Klon von {agent}",
            DashboardResourceType::Bundle => "Bundle",
        }
        zh { kind:
            DashboardResourceType::Agent(agent) => "{agent}",
            DashboardResourceType::Group(members) => "组（{members} 个成员）",
            DashboardResourceType::Clone(agent) => "{agent} 的克隆",
            DashboardResourceType::Promotable(agent) => "{agent} 的可提升克隆",
            DashboardResourceType::Bundle => "捆绑包",
        }
    }
    /// A node's state.
    node_state(state: DashboardNodeState) {
        en { state:
            DashboardNodeState::Lost => "unclean (lost, not proven to be down)",
            DashboardNodeState::Unclean => "unclean (fencing required)",
            DashboardNodeState::Gone => "offline",
            DashboardNodeState::Joins => "joining",
            DashboardNodeState::Failed => "standby after a failure",
            DashboardNodeState::Leaves => "shutting down",
            DashboardNodeState::Standby => "standby",
            DashboardNodeState::Maintenance => "maintenance",
            DashboardNodeState::There => "online",
        }
        de { state:
            DashboardNodeState::Lost => "unclean (verloren, Ausfall nicht nachgewiesen)",
            DashboardNodeState::Unclean => "unclean (Fencing erforderlich)",
            DashboardNodeState::Gone => "offline",
            DashboardNodeState::Joins => "tritt bei",
            DashboardNodeState::Failed => "Standby nach einem Fehler",
            DashboardNodeState::Leaves => "fährt herunter",
            DashboardNodeState::Standby => "Standby",
            DashboardNodeState::Maintenance => "Wartung",
            DashboardNodeState::There => "online",
        }
        zh { state:
            DashboardNodeState::Lost => "状态不明（已失联，未确认失效）",
            DashboardNodeState::Unclean => "状态不明（需要隔离）",
            DashboardNodeState::Gone => "离线",
            DashboardNodeState::Joins => "正在加入",
            DashboardNodeState::Failed => "故障后待机",
            DashboardNodeState::Leaves => "正在关闭",
            DashboardNodeState::Standby => "待机",
            DashboardNodeState::Maintenance => "维护中",
            DashboardNodeState::There => "在线",
        }
    }
    role_promoted { en "promoted" de "hochgestuft" zh "已提升" }
    role_unpromoted { en "unpromoted" de "nicht hochgestuft" zh "未提升" }
}

impl Locale {
    /// Returns a resource's role on a node, if the role differs between nodes.
    pub(crate) fn role_label(self, role: DashboardRole) -> Option<&'static str> {
        match role {
            DashboardRole::Same => None,
            DashboardRole::Leads => Some(self.role_promoted()),
            DashboardRole::Follows => Some(self.role_unpromoted()),
        }
    }
}
