//! UI strings for actions on a resource, a node or an earlier configuration.

use maud::Markup;

use crate::i18n::texts;
use crate::ui::actions::UiActionKind;

texts! {
    /// Label of the button that opens the action's preview.
    action_label(kind: UiActionKind) {
        en { kind:
            UiActionKind::Move => "Move",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear moves and bans",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Maintenance",
            UiActionKind::EndMaintenance => "End maintenance",
            UiActionKind::Standby => "Standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::Rollback => "Roll back",
        }
        de { kind:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Ban => "Von einem Knoten fernhalten",
            UiActionKind::Clear => "Verschiebungen beenden",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Fehler vergessen",
            UiActionKind::Maintenance => "In Wartung nehmen",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "Leeren",
            UiActionKind::Online => "Wieder verwenden",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Dahin zurückkehren",
        }
        zh { kind:
            UiActionKind::Move => "移动",
            UiActionKind::Ban => "禁止在某节点运行",
            UiActionKind::Clear => "取消移动限制",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::Cleanup => "清除故障记录",
            UiActionKind::Maintenance => "进入维护",
            UiActionKind::EndMaintenance => "结束维护",
            UiActionKind::Standby => "清空节点",
            UiActionKind::Online => "恢复使用",
            UiActionKind::Fence => "隔离",
            UiActionKind::Rollback => "恢复到此配置",
        }
    }
    /// Label of the button that executes the action.
    submit_label(kind: UiActionKind) {
        en { kind:
            UiActionKind::Move => "Move",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Start maintenance",
            UiActionKind::EndMaintenance => "End maintenance",
            UiActionKind::Standby => "Put in standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::Rollback => "Roll back",
        }
        de { kind:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Ban => "Fernhalten",
            UiActionKind::Clear => "Beenden",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Vergessen",
            UiActionKind::Maintenance => "In Wartung nehmen",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "Leeren",
            UiActionKind::Online => "Wieder verwenden",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Zurückkehren",
        }
        zh { kind:
            UiActionKind::Move => "移动",
            UiActionKind::Ban => "禁止",
            UiActionKind::Clear => "取消限制",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::Cleanup => "清除",
            UiActionKind::Maintenance => "进入维护",
            UiActionKind::EndMaintenance => "结束维护",
            UiActionKind::Standby => "清空",
            UiActionKind::Online => "恢复使用",
            UiActionKind::Fence => "隔离",
            UiActionKind::Rollback => "恢复",
        }
    }
    /// The action as the subject of the preview sentence.
    action_subject(kind: UiActionKind, target: &Markup) -> Markup {
        en { kind:
            UiActionKind::Move => "Moving {target}",
            UiActionKind::Ban => "Banning {target}",
            UiActionKind::Clear => "Clearing the moves and bans of {target}",
            UiActionKind::Start => "Starting {target}",
            UiActionKind::Stop => "Stopping {target}",
            UiActionKind::Restart => "Restarting {target}",
            UiActionKind::Cleanup => "Cleaning up {target}",
            UiActionKind::Maintenance => "Putting {target} in maintenance",
            UiActionKind::EndMaintenance => "Ending maintenance of {target}",
            UiActionKind::Standby => "Putting {target} in standby",
            UiActionKind::Online => "Bringing {target} online",
            UiActionKind::Fence => "Fencing {target}",
            UiActionKind::Rollback => "Rolling back to the configuration after change {target}",
        }
        de { kind:
            UiActionKind::Move => "Das Verschieben von {target}",
            UiActionKind::Ban => "Das Fernhalten von {target}",
            UiActionKind::Clear => "Das Ende der Verschiebungen von {target}",
            UiActionKind::Start => "Der Start von {target}",
            UiActionKind::Stop => "Der Stopp von {target}",
            UiActionKind::Restart => "Der Neustart von {target}",
            UiActionKind::Cleanup => "Das Vergessen der Fehler von {target}",
            UiActionKind::Maintenance => "Die Wartung von {target}",
            UiActionKind::EndMaintenance => "Das Ende der Wartung von {target}",
            UiActionKind::Standby => "Das Leeren von {target}",
            UiActionKind::Online => "Die Verwendung von {target}",
            UiActionKind::Fence => "Das Fencing von {target}",
            UiActionKind::Rollback => "Die Rückkehr zur Konfiguration nach Änderung {target}",
        }
        zh { kind:
            UiActionKind::Move => "移动 {target} ",
            UiActionKind::Ban => "禁止 {target} ",
            UiActionKind::Clear => "取消 {target} 的移动限制",
            UiActionKind::Start => "启动 {target} ",
            UiActionKind::Stop => "停止 {target} ",
            UiActionKind::Restart => "重启 {target} ",
            UiActionKind::Cleanup => "清除 {target} 的故障记录",
            UiActionKind::Maintenance => "将 {target} 置于维护状态",
            UiActionKind::EndMaintenance => "结束 {target} 的维护",
            UiActionKind::Standby => "清空 {target} ",
            UiActionKind::Online => "恢复使用 {target} ",
            UiActionKind::Fence => "隔离 {target} ",
            UiActionKind::Rollback => "恢复到更改 {target} 之后的配置",
        }
    }
    moving_to(target: &Markup, node: &Markup) -> Markup {
        en "Moving {target} to {node}"
        de "Das Verschieben von {target} auf {node}"
        zh "将 {target} 移动到 {node} "
    }
    banning_from(target: &Markup, node: &Markup) -> Markup {
        en "Banning {target} from {node}"
        de "Das Fernhalten der Ressource {target} von {node}"
        zh "禁止 {target} 在 {node} 运行"
    }

    fencing_help {
        en "The node is power-cycled. Its resources start on other nodes as soon as it is off."
        de "Der Knoten wird aus- und wieder eingeschaltet. Was dort läuft, startet anderswo, sobald er aus ist."
        zh "该节点将被关闭并重新启动。一旦关闭，其上的服务会在其他节点启动。"
    }
    standby_help {
        en "The node runs no resources until it is brought online again, so it can be powered \
             off safely."
        de "Dort läuft nichts mehr, bis der Knoten wieder freigegeben wird; die Maschine lässt sich dann ausschalten."
        zh "在重新启用之前，该节点不再运行任何服务；之后可以安全关机。"
    }
    node_maintenance_help {
        en "The node's resources keep running, but are not monitored or managed."
        de "Was dort läuft, läuft weiter, und niemand überwacht es."
        zh "其上的服务继续运行，但不再受监控和管理。"
    }
    maintenance_help {
        en "The resource stays as it is, and is not monitored or managed."
        de "Alles bleibt, wie es ist, und niemand überwacht es."
        zh "保持现状，但不再受监控和管理。"
    }
    cleanup_help {
        en "Its failures are cleared, so it can be tried again on the nodes where it failed."
        de "Wo es fehlschlug, darf es erneut versucht werden."
        zh "可以在曾经失败的节点上重新尝试。"
    }

    move_to { en "Move to" de "Verschieben auf" zh "移动到" }
    ban_from { en "Ban from" de "Fernhalten von" zh "禁止在以下节点运行" }
    current_node { en "current node" de "läuft dort" zh "当前所在节点" }
    lifetime { en "Duration" de "Wie lange" zh "持续时间" }
    minutes(count: u32) {
        en { count: 1 => "1 minute", _ => "{count} minutes" }
        de { count: 1 => "1 Minute", _ => "{count} Minuten" }
        zh "{count} 分钟"
    }
    hours(count: u32) {
        en { count: 1 => "1 hour", _ => "{count} hours" }
        de { count: 1 => "1 Stunde", _ => "{count} Stunden" }
        zh "{count} 小时"
    }
    lifetime_forever {
        en "until cleared"
        de "dauerhaft, bis es jemand beendet"
        zh "永久，直到有人取消"
    }
    type_node_name {
        en "Type the node name to confirm"
        de "Zur Bestätigung den Namen des Knotens eingeben"
        zh "请输入节点名称以确认"
    }
    comment { en "Comment" de "Wozu dient es?" zh "更改原因" }
    roll_back_automatically(minutes: u64) {
        en "Roll back automatically unless confirmed within {minutes} minutes"
        de "Von selbst zurücknehmen, wenn es niemand innerhalb von {minutes} Minuten behält"
        zh "如果 {minutes} 分钟内无人确认保留，则自动撤销"
    }
    update_preview { en "Update preview" de "Plan neu berechnen" zh "重新计算计划" }
    cancel { en "Cancel" de "So lassen" zh "保持不变" }

    name_not_typed(node: &str) {
        en "{node} was not fenced: type its name to confirm."
        de "{node} wurde nicht ausgeschaltet: Dafür muss der Name eingegeben werden."
        zh "未隔离 {node}：必须先输入其名称。"
    }
    plan_changed {
        en "Nothing was done: the plan has changed since it was shown. Review the new plan."
        de "Nichts wurde getan: Jetzt würde dies folgen und nicht, was vorher zu sehen war."
        zh "未执行任何操作：现在的结果如下，与之前显示的不同。"
    }
}
