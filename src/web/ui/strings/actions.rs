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
            UiActionKind::Ban => "Sperren",
            UiActionKind::Clear => "Verschiebungen/Sperren aufheben",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Bereinigen",
            UiActionKind::Maintenance => "Wartung",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "Standby",
            UiActionKind::Online => "Online schalten",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Zurückrollen",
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
            UiActionKind::Ban => "Sperren",
            UiActionKind::Clear => "Aufheben",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Bereinigen",
            UiActionKind::Maintenance => "Wartung starten",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "In Standby setzen",
            UiActionKind::Online => "Online schalten",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Zurückrollen",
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
            UiActionKind::Ban => "Das Sperren von {target}",
            UiActionKind::Clear => "Das Aufheben der Verschiebungen und Sperren von {target}",
            UiActionKind::Start => "Das Starten von {target}",
            UiActionKind::Stop => "Das Stoppen von {target}",
            UiActionKind::Restart => "Der Neustart von {target}",
            UiActionKind::Cleanup => "Das Bereinigen von {target}",
            UiActionKind::Maintenance => "Das Starten der Wartung von {target}",
            UiActionKind::EndMaintenance => "Das Beenden der Wartung von {target}",
            UiActionKind::Standby => "Der Wechsel von {target} in den Standby",
            UiActionKind::Online => "Das Onlineschalten von {target}",
            UiActionKind::Fence => "Das Fencing von {target}",
            UiActionKind::Rollback => "Der Rollback auf die Konfiguration nach Änderung {target}",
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
        de "Das Sperren von {target} auf {node}"
        zh "禁止 {target} 在 {node} 运行"
    }

    fencing_help {
        en "The node is power-cycled. Its resources start on other nodes as soon as it is off."
        de "Der Knoten wird aus- und wieder eingeschaltet. Seine Ressourcen starten auf anderen \
             Knoten, sobald er ausgeschaltet ist."
        zh "该节点将被关闭并重新启动。一旦关闭，其上的服务会在其他节点启动。"
    }
    standby_help {
        en "The node runs no resources until it is brought online again, so it can be powered \
             off safely."
        de "Der Knoten führt keine Ressourcen aus, bis er wieder online geschaltet wird, und kann \
             daher gefahrlos ausgeschaltet werden."
        zh "在重新启用之前，该节点不再运行任何服务；之后可以安全关机。"
    }
    node_maintenance_help {
        en "The node's resources keep running, but are not monitored or managed."
        de "Die Ressourcen des Knotens laufen weiter, werden aber weder überwacht noch verwaltet."
        zh "其上的服务继续运行，但不再受监控和管理。"
    }
    maintenance_help {
        en "The resource stays as it is, and is not monitored or managed."
        de "Die Ressource bleibt in ihrem Zustand und wird weder überwacht noch verwaltet."
        zh "保持现状，但不再受监控和管理。"
    }
    cleanup_help {
        en "Its failures are cleared, so it can be tried again on the nodes where it failed."
        de "Die Fehler der Ressource werden zurückgesetzt, sodass auf den betroffenen Knoten ein \
             neuer Startversuch möglich ist."
        zh "可以在曾经失败的节点上重新尝试。"
    }

    move_to { en "Move to" de "Verschieben auf" zh "移动到" }
    ban_from { en "Ban from" de "Sperren auf" zh "禁止在以下节点运行" }
    current_node { en "current node" de "aktueller Knoten" zh "当前所在节点" }
    lifetime { en "Duration" de "Dauer" zh "持续时间" }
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
        de "bis zur Aufhebung"
        zh "永久，直到有人取消"
    }
    type_node_name {
        en "Type the node name to confirm"
        de "Zur Bestätigung den Knotennamen eingeben"
        zh "请输入节点名称以确认"
    }
    comment { en "Comment" de "Kommentar" zh "更改原因" }
    roll_back_automatically(minutes: u64) {
        en "Roll back automatically unless confirmed within {minutes} minutes"
        de "Automatisch zurückrollen, falls nicht innerhalb von {minutes} Minuten bestätigt"
        zh "如果 {minutes} 分钟内无人确认保留，则自动撤销"
    }
    update_preview { en "Update preview" de "Vorschau aktualisieren" zh "重新计算计划" }
    cancel { en "Cancel" de "Abbrechen" zh "保持不变" }

    name_not_typed(node: &str) {
        en "{node} was not fenced: type its name to confirm."
        de "Fencing von {node} nicht ausgeführt: Geben Sie zur Bestätigung den Knotennamen ein."
        zh "未隔离 {node}：必须先输入其名称。"
    }
    plan_changed {
        en "Nothing was done: the plan has changed since it was shown. Review the new plan."
        de "Keine Aktion ausgeführt: Der Plan hat sich seit der Anzeige geändert. Prüfen Sie den \
             neuen Plan."
        zh "未执行任何操作：现在的结果如下，与之前显示的不同。"
    }
}
