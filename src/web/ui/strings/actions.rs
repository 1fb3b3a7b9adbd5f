//! UI strings for actions on a resource, a node or an earlier configuration.

use maud::Markup;

use crate::i18n::texts;
use crate::ui::actions::UiActionKind;

texts! {
    /// Label of the button that opens the action's preview.
    verb(verb: UiActionKind) {
        en { verb:
            UiActionKind::Move => "Move",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear moves and bans",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Maintenance",
            UiActionKind::Care => "End maintenance",
            UiActionKind::Standby => "Standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::Rollback => "Roll back",
        }
        de { verb:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Ban => "Von einem Knoten fernhalten",
            UiActionKind::Clear => "Verschiebungen beenden",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Fehler vergessen",
            UiActionKind::Maintenance => "In Wartung nehmen",
            UiActionKind::Care => "Wartung beenden",
            UiActionKind::Standby => "Leeren",
            UiActionKind::Online => "Wieder verwenden",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Dahin zurückkehren",
        }
        zh { verb:
            UiActionKind::Move => "移动",
            UiActionKind::Ban => "禁止在某节点运行",
            UiActionKind::Clear => "取消移动限制",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::Cleanup => "清除故障记录",
            UiActionKind::Maintenance => "进入维护",
            UiActionKind::Care => "结束维护",
            UiActionKind::Standby => "清空节点",
            UiActionKind::Online => "恢复使用",
            UiActionKind::Fence => "隔离",
            UiActionKind::Rollback => "恢复到此配置",
        }
    }
    /// Label of the button that executes the action.
    do_it(verb: UiActionKind) {
        en { verb:
            UiActionKind::Move => "Move",
            UiActionKind::Ban => "Ban",
            UiActionKind::Clear => "Clear",
            UiActionKind::Start => "Start",
            UiActionKind::Stop => "Stop",
            UiActionKind::Restart => "Restart",
            UiActionKind::Cleanup => "Clean up",
            UiActionKind::Maintenance => "Start maintenance",
            UiActionKind::Care => "End maintenance",
            UiActionKind::Standby => "Put in standby",
            UiActionKind::Online => "Bring online",
            UiActionKind::Fence => "Fence",
            UiActionKind::Rollback => "Roll back",
        }
        de { verb:
            UiActionKind::Move => "Verschieben",
            UiActionKind::Ban => "Fernhalten",
            UiActionKind::Clear => "Beenden",
            UiActionKind::Start => "Starten",
            UiActionKind::Stop => "Stoppen",
            UiActionKind::Restart => "Neu starten",
            UiActionKind::Cleanup => "Vergessen",
            UiActionKind::Maintenance => "In Wartung nehmen",
            UiActionKind::Care => "Wartung beenden",
            UiActionKind::Standby => "Leeren",
            UiActionKind::Online => "Wieder verwenden",
            UiActionKind::Fence => "Fencing auslösen",
            UiActionKind::Rollback => "Zurückkehren",
        }
        zh { verb:
            UiActionKind::Move => "移动",
            UiActionKind::Ban => "禁止",
            UiActionKind::Clear => "取消限制",
            UiActionKind::Start => "启动",
            UiActionKind::Stop => "停止",
            UiActionKind::Restart => "重启",
            UiActionKind::Cleanup => "清除",
            UiActionKind::Maintenance => "进入维护",
            UiActionKind::Care => "结束维护",
            UiActionKind::Standby => "清空",
            UiActionKind::Online => "恢复使用",
            UiActionKind::Fence => "隔离",
            UiActionKind::Rollback => "恢复",
        }
    }
    /// The action as the subject of the preview sentence.
    doing(verb: UiActionKind, whom: &Markup) -> Markup {
        en { verb:
            UiActionKind::Move => "Moving {whom}",
            UiActionKind::Ban => "Banning {whom}",
            UiActionKind::Clear => "Clearing the moves and bans of {whom}",
            UiActionKind::Start => "Starting {whom}",
            UiActionKind::Stop => "Stopping {whom}",
            UiActionKind::Restart => "Restarting {whom}",
            UiActionKind::Cleanup => "Cleaning up {whom}",
            UiActionKind::Maintenance => "Putting {whom} in maintenance",
            UiActionKind::Care => "Ending maintenance of {whom}",
            UiActionKind::Standby => "Putting {whom} in standby",
            UiActionKind::Online => "Bringing {whom} online",
            UiActionKind::Fence => "Fencing {whom}",
            UiActionKind::Rollback => "Rolling back to the configuration after change {whom}",
        }
        de { verb:
            UiActionKind::Move => "Das Verschieben von {whom}",
            UiActionKind::Ban => "Das Fernhalten von {whom}",
            UiActionKind::Clear => "Das Ende der Verschiebungen von {whom}",
            UiActionKind::Start => "Der Start von {whom}",
            UiActionKind::Stop => "Der Stopp von {whom}",
            UiActionKind::Restart => "Der Neustart von {whom}",
            UiActionKind::Cleanup => "Das Vergessen der Fehler von {whom}",
            UiActionKind::Maintenance => "Die Wartung von {whom}",
            UiActionKind::Care => "Das Ende der Wartung von {whom}",
            UiActionKind::Standby => "Das Leeren von {whom}",
            UiActionKind::Online => "Die Verwendung von {whom}",
            UiActionKind::Fence => "Das Fencing von {whom}",
            UiActionKind::Rollback => "Die Rückkehr zur Konfiguration nach Änderung {whom}",
        }
        zh { verb:
            UiActionKind::Move => "移动 {whom} ",
            UiActionKind::Ban => "禁止 {whom} ",
            UiActionKind::Clear => "取消 {whom} 的移动限制",
            UiActionKind::Start => "启动 {whom} ",
            UiActionKind::Stop => "停止 {whom} ",
            UiActionKind::Restart => "重启 {whom} ",
            UiActionKind::Cleanup => "清除 {whom} 的故障记录",
            UiActionKind::Maintenance => "将 {whom} 置于维护状态",
            UiActionKind::Care => "结束 {whom} 的维护",
            UiActionKind::Standby => "清空 {whom} ",
            UiActionKind::Online => "恢复使用 {whom} ",
            UiActionKind::Fence => "隔离 {whom} ",
            UiActionKind::Rollback => "恢复到更改 {whom} 之后的配置",
        }
    }
    moving_to(whom: &Markup, node: &Markup) -> Markup {
        en "Moving {whom} to {node}"
        de "Das Verschieben von {whom} auf {node}"
        zh "将 {whom} 移动到 {node} "
    }
    banning_from(whom: &Markup, node: &Markup) -> Markup {
        en "Banning {whom} from {node}"
        de "Das Fernhalten der Ressource {whom} von {node}"
        zh "禁止 {whom} 在 {node} 运行"
    }

    fencing_means {
        en "The node is power-cycled. Its resources start on other nodes as soon as it is off."
        de "Der Knoten wird aus- und wieder eingeschaltet. Was dort läuft, startet anderswo, sobald er aus ist."
        zh "该节点将被关闭并重新启动。一旦关闭，其上的服务会在其他节点启动。"
    }
    standby_means {
        en "The node runs no resources until it is brought online again, so it can be powered \
             off safely."
        de "Dort läuft nichts mehr, bis der Knoten wieder freigegeben wird; die Maschine lässt sich dann ausschalten."
        zh "在重新启用之前，该节点不再运行任何服务；之后可以安全关机。"
    }
    node_maintenance_means {
        en "The node's resources keep running, but are not monitored or managed."
        de "Was dort läuft, läuft weiter, und niemand überwacht es."
        zh "其上的服务继续运行，但不再受监控和管理。"
    }
    maintenance_means {
        en "The resource stays as it is, and is not monitored or managed."
        de "Alles bleibt, wie es ist, und niemand überwacht es."
        zh "保持现状，但不再受监控和管理。"
    }
    cleanup_means {
        en "Its failures are cleared, so it can be tried again on the nodes where it failed."
        de "Wo es fehlschlug, darf es erneut versucht werden."
        zh "可以在曾经失败的节点上重新尝试。"
    }

    move_it_to { en "Move to" de "Verschieben auf" zh "移动到" }
    keep_it_off { en "Ban from" de "Fernhalten von" zh "禁止在以下节点运行" }
    it_is_there { en "current node" de "läuft dort" zh "当前所在节点" }
    for_how_long { en "Duration" de "Wie lange" zh "持续时间" }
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
    for_good {
        en "until cleared"
        de "dauerhaft, bis es jemand beendet"
        zh "永久，直到有人取消"
    }
    type_its_name {
        en "Type the node name to confirm"
        de "Zur Bestätigung den Namen des Knotens eingeben"
        zh "请输入节点名称以确认"
    }
    what_is_it_for { en "Comment" de "Wozu dient es?" zh "更改原因" }
    returns_by_itself(minutes: u64) {
        en "Roll back automatically unless confirmed within {minutes} minutes"
        de "Von selbst zurücknehmen, wenn es niemand innerhalb von {minutes} Minuten behält"
        zh "如果 {minutes} 分钟内无人确认保留，则自动撤销"
    }
    work_out_again { en "Update preview" de "Plan neu berechnen" zh "重新计算计划" }
    leave_it { en "Cancel" de "So lassen" zh "保持不变" }

    name_not_typed(node: &str) {
        en "{node} was not fenced: type its name to confirm."
        de "{node} wurde nicht ausgeschaltet: Dafür muss der Name eingegeben werden."
        zh "未隔离 {node}：必须先输入其名称。"
    }
    cluster_changed {
        en "Nothing was done: the plan has changed since it was shown. Review the new plan."
        de "Nichts wurde getan: Jetzt würde dies folgen und nicht, was vorher zu sehen war."
        zh "未执行任何操作：现在的结果如下，与之前显示的不同。"
    }
}
