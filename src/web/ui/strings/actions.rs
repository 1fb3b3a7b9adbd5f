//! UI strings for actions on a resource, a node or an earlier configuration.

use maud::Html;

use crate::i18n::texts;
use crate::ui::actions::UiActionKind;

texts! {
    /// Label of the button that opens the action's preview.
    action_label(kind: UiActionKind) {
        en { kind:
            UiActionKind::Move => "Move",
            UiActionKind::Switchover => "Switch over",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear moves and bans",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::RemoveService => "Remove service",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Maintenance",
            UiActionKind::EndMaintenance => "End maintenance",
            UiActionKind::Standby => "Standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::ConfirmOff => "Confirm that it is off",
            UiActionKind::Rollback => "Roll back",
            UiActionKind::Undo => "Undo",
        }
        de { kind:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Switchover => "Umschalten",
            UiActionKind::Ban => "Sperren",
            UiActionKind::Clear => "Verschiebungen/Sperren aufheben",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::RemoveService => "Dienst entfernen",
            UiActionKind::Cleanup => "Bereinigen",
            UiActionKind::Maintenance => "Wartung",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "Standby",
            UiActionKind::Online => "Online schalten",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::ConfirmOff => "Ausschalten bestätigen",
            UiActionKind::Rollback => "Zurückrollen",
            UiActionKind::Undo => "Rückgängig machen",
        }
        zh { kind:
            UiActionKind::Move => "移动",
            UiActionKind::Switchover => "切换主实例",
            UiActionKind::Ban => "禁止运行",
            UiActionKind::Clear => "清除移动和禁止",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::RemoveService => "移除服务",
            UiActionKind::Cleanup => "清理",
            UiActionKind::Maintenance => "维护",
            UiActionKind::EndMaintenance => "结束维护",
            UiActionKind::Standby => "待机",
            UiActionKind::Online => "上线",
            UiActionKind::Fence => "隔离",
            UiActionKind::ConfirmOff => "确认已关机",
            UiActionKind::Rollback => "回滚",
            UiActionKind::Undo => "撤销",
        }
    }
    /// Label of the button that executes the action.
    submit_label(kind: UiActionKind) {
        en { kind:
            UiActionKind::Move => "Move",
            UiActionKind::Switchover => "Switch over",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::RemoveService => "Remove service",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Start maintenance",
            UiActionKind::EndMaintenance => "End maintenance",
            UiActionKind::Standby => "Put in standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::ConfirmOff => "Confirm that it is off",
            UiActionKind::Rollback => "Roll back",
            UiActionKind::Undo => "Undo",
        }
        de { kind:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Switchover => "Umschalten",
            UiActionKind::Ban => "Sperren",
            UiActionKind::Clear => "Aufheben",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::RemoveService => "Dienst entfernen",
            UiActionKind::Cleanup => "Bereinigen",
            UiActionKind::Maintenance => "Wartung starten",
            UiActionKind::EndMaintenance => "Wartung beenden",
            UiActionKind::Standby => "In Standby setzen",
            UiActionKind::Online => "Online schalten",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::ConfirmOff => "Ausschalten bestätigen",
            UiActionKind::Rollback => "Zurückrollen",
            UiActionKind::Undo => "Rückgängig machen",
        }
        zh { kind:
            UiActionKind::Move => "移动",
            UiActionKind::Switchover => "切换",
            UiActionKind::Ban => "禁止运行",
            UiActionKind::Clear => "清除",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::RemoveService => "移除服务",
            UiActionKind::Cleanup => "清理",
            UiActionKind::Maintenance => "开始维护",
            UiActionKind::EndMaintenance => "结束维护",
            UiActionKind::Standby => "设为待机",
            UiActionKind::Online => "上线",
            UiActionKind::Fence => "隔离",
            UiActionKind::ConfirmOff => "确认已关机",
            UiActionKind::Rollback => "回滚",
            UiActionKind::Undo => "撤销",
        }
    }
    /// The action as the subject of the preview sentence.
    action_subject(kind: UiActionKind, target: &Html) -> Html {
        en { kind:
            UiActionKind::Move => "Moving {target}",
            UiActionKind::Switchover => "Switching {target} over",
            UiActionKind::Ban => "Banning {target}",
            UiActionKind::Clear => "Clearing the moves and bans of {target}",
            UiActionKind::Start => "Starting {target}",
            UiActionKind::Stop => "Stopping {target}",
            UiActionKind::Restart => "Restarting {target}",
            UiActionKind::RemoveService => "Removing {target}",
            UiActionKind::Cleanup => "Cleaning up {target}",
            UiActionKind::Maintenance => "Putting {target} in maintenance",
            UiActionKind::EndMaintenance => "Ending maintenance of {target}",
            UiActionKind::Standby => "Putting {target} in standby",
            UiActionKind::Online => "Bringing {target} online",
            UiActionKind::Fence => "Fencing {target}",
            UiActionKind::ConfirmOff => "Confirming that {target} is off",
            UiActionKind::Rollback => "Rolling back to the configuration after change {target}",
            UiActionKind::Undo => "Undoing change {target}",
        }
        de { kind:
            UiActionKind::Move => "Das Verschieben von {target}",
            UiActionKind::Switchover => "Das Umschalten von {target}",
            UiActionKind::Ban => "Das Sperren von {target}",
            UiActionKind::Clear => "Das Aufheben der Verschiebungen und Sperren von {target}",
            UiActionKind::Start => "Das Starten von {target}",
            UiActionKind::Stop => "Das Stoppen von {target}",
            UiActionKind::Restart => "Der Neustart von {target}",
            UiActionKind::RemoveService => "Das Entfernen von {target}",
            UiActionKind::Cleanup => "Das Bereinigen von {target}",
            UiActionKind::Maintenance => "Das Starten der Wartung von {target}",
            UiActionKind::EndMaintenance => "Das Beenden der Wartung von {target}",
            UiActionKind::Standby => "Der Wechsel von {target} in den Standby",
            UiActionKind::Online => "Das Onlineschalten von {target}",
            UiActionKind::Fence => "Das Fencing von {target}",
            UiActionKind::ConfirmOff => "Bestätigen, dass {target} ausgeschaltet ist",
            UiActionKind::Rollback => "Der Rollback auf die Konfiguration nach Änderung {target}",
            UiActionKind::Undo => "Das Rückgängigmachen von Änderung {target}",
        }
        zh { kind:
            UiActionKind::Move => "移动 {target} ",
            UiActionKind::Switchover => "切换 {target} 的主实例",
            UiActionKind::Ban => "禁止 {target} 运行",
            UiActionKind::Clear => "清除 {target} 的移动和禁止",
            UiActionKind::Start => "启动 {target} ",
            UiActionKind::Stop => "停止 {target} ",
            UiActionKind::Restart => "重启 {target} ",
            UiActionKind::RemoveService => "移除 {target} ",
            UiActionKind::Cleanup => "清理 {target} ",
            UiActionKind::Maintenance => "将 {target} 设为维护模式",
            UiActionKind::EndMaintenance => "结束 {target} 的维护",
            UiActionKind::Standby => "将 {target} 设为待机",
            UiActionKind::Online => "将 {target} 上线",
            UiActionKind::Fence => "隔离 {target} ",
            UiActionKind::ConfirmOff => "确认 {target} 已关机",
            UiActionKind::Rollback => "回滚到更改 {target} 之后的配置",
            UiActionKind::Undo => "撤销更改 {target} ",
        }
    }
    moving_to(target: &Html, node: &Html) -> Html {
        en "Moving {target} to {node}"
        de "Das Verschieben von {target} auf {node}"
        zh "将 {target} 移动到 {node} "
    }
    switching_to(target: &Html, node: &Html) -> Html {
        en "Switching {target} over to {node}"
        de "Das Umschalten von {target} auf {node}"
        zh "将 {target} 的主实例切换到 {node} "
    }
    is_deferred(subject: &Html) -> Html {
        en "{subject} cannot take effect yet. The preference is saved and applies as soon as possible."
        de "{subject} kann noch nicht wirksam werden. Die Präferenz wird gespeichert und gilt, sobald es möglich ist."
        zh "{subject}暂时无法生效。该偏好会被保存，并在条件允许时生效。"
    }
    banning_from(target: &Html, node: &Html) -> Html {
        en "Banning {target} from {node}"
        de "Das Sperren von {target} auf {node}"
        zh "禁止 {target} 在 {node} 上运行"
    }

    fencing_help {
        en "The node is power-cycled. Its resources start on other nodes as soon as it is off."
        de "Der Knoten wird aus- und wieder eingeschaltet. Seine Ressourcen starten auf anderen \
             Knoten, sobald er ausgeschaltet ist."
        zh "该节点将被断电重启。断电后，其资源会立即在其他节点上启动。"
    }
    confirm_off_help {
        en "Its resources start on other nodes at once. If it still runs, they run twice and shared data is destroyed."
        de "Seine Ressourcen starten sofort auf anderen Knoten. Läuft er noch, laufen sie doppelt und gemeinsame Daten werden zerstört."
        zh "其资源会立即在其他节点上启动。若该节点仍在运行，资源将重复运行并损坏共享数据。"
    }
    switchover_help {
        en "The promoted instance is demoted, and the chosen one is promoted. When the duration \
             ends, the promotion scores decide again."
        de "Die hochgestufte Instanz wird herabgestuft und die gewählte hochgestuft. Nach Ablauf \
             der Dauer entscheiden wieder die Promotion-Scores."
        zh "当前的主实例将被降级，所选实例将被提升。持续时间结束后，重新由提升分数决定。"
    }
    no_preview_with_acls {
        en "There is no preview, because your role cannot read the whole configuration."
        de "Es gibt keine Vorschau, da Ihre Rolle nicht die ganze Konfiguration lesen darf."
        zh "您的角色无法读取完整配置，因此没有预览。"
    }
    standby_help {
        en "The node runs no resources until it is brought online again, so it can be powered \
             off safely."
        de "Der Knoten führt keine Ressourcen aus, bis er wieder online geschaltet wird, und kann \
             daher gefahrlos ausgeschaltet werden."
        zh "该节点在重新上线前不运行任何资源，因此可以安全关机。"
    }
    node_maintenance_help {
        en "The node's resources keep running, but are not monitored or managed."
        de "Die Ressourcen des Knotens laufen weiter, werden aber weder überwacht noch verwaltet."
        zh "该节点的资源继续运行，但不受监控和管理。"
    }
    maintenance_help {
        en "The resource stays as it is, and is not monitored or managed."
        de "Die Ressource bleibt in ihrem Zustand und wird weder überwacht noch verwaltet."
        zh "该资源保持现状，不受监控和管理。"
    }
    cleanup_help {
        en "Its failures are cleared, so it can be tried again on the nodes where it failed."
        de "Die Fehler der Ressource werden zurückgesetzt, sodass auf den betroffenen Knoten ein \
             neuer Startversuch möglich ist."
        zh "清除该资源的故障记录，以便在发生过故障的节点上重试。"
    }

    move_to { en "Move to" de "Verschieben auf" zh "移动到" }
    promote_on { en "Promote the instance on" de "Instanz hochstufen auf" zh "提升以下节点上的实例" }
    ban_from { en "Ban from" de "Sperren auf" zh "禁止在以下节点运行" }
    current_node { en "current node" de "aktueller Knoten" zh "当前节点" }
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
        zh "直到清除"
    }
    type_node_name {
        en "Type the node name to confirm"
        de "Zur Bestätigung den Knotennamen eingeben"
        zh "请输入节点名称以确认"
    }
    comment { en "Comment" de "Kommentar" zh "备注" }
    roll_back_automatically(minutes: u64) {
        en "Roll back automatically unless confirmed within {minutes} minutes"
        de "Automatisch zurückrollen, falls nicht innerhalb von {minutes} Minuten bestätigt"
        zh "若 {minutes} 分钟内未确认，则自动回滚"
    }
    update_preview { en "Update preview" de "Vorschau aktualisieren" zh "更新预览" }
    cancel { en "Cancel" de "Abbrechen" zh "取消" }

    name_not_typed(node: &str) {
        en "{node} was not fenced: type its name to confirm."
        de "Fencing von {node} nicht ausgeführt: Geben Sie zur Bestätigung den Knotennamen ein."
        zh "未隔离 {node}：请输入节点名称以确认。"
    }
    plan_changed {
        en "Nothing was done: the plan has changed since it was shown. Review the new plan."
        de "Keine Aktion ausgeführt: Der Plan hat sich seit der Anzeige geändert. Prüfen Sie den \
             neuen Plan."
        zh "未执行任何操作：计划在显示后已发生变化。请检查新计划。"
    }
}
