//! UI strings for the preview of a change.

use maud::Html;

use crate::i18n::texts;

texts! {
    has_risks(subject: &Html) -> Html {
        en "{subject} has risks: read the warnings."
        de "{subject} birgt Risiken: Lesen Sie die Warnungen."
        zh "{subject}存在风险：请阅读警告。"
    }
    has_conflicts(subject: &Html) -> Html {
        en "{subject} conflicts with another change: read the warnings."
        de "{subject} steht im Konflikt mit einer anderen Änderung: Lesen Sie die Warnungen."
        zh "{subject}与另一项更改冲突：请阅读警告。"
    }
    outcome_unknown {
        en "It is not known yet whether the change was committed."
        de "Es ist noch nicht bekannt, ob die Änderung übernommen wurde."
        zh "尚不确定更改是否已提交。"
    }
    outcome_unknown_help {
        en "Your input is kept. Check the change history; committing it again does no harm."
        de "Ihre Eingabe bleibt erhalten. Prüfen Sie den Änderungsverlauf; erneutes Übernehmen schadet nicht."
        zh "您的输入已保留。请查看更改历史；再次提交不会造成影响。"
    }
    still_running(command: &Html) -> Html { en "{command} is still running." de "{command} läuft noch." zh "{command} 仍在运行。" }
    has_succeeded(command: &Html) -> Html { en "{command} has succeeded." de "{command} war erfolgreich." zh "{command} 已成功。" }
    has_failed(command: &Html, why: &Html) -> Html {
        en "{command} has failed: {why}."
        de "{command} ist fehlgeschlagen: {why}."
        zh "{command} 失败：{why}。"
    }
    role_forbids { en "Your role does not allow some actions here." de "Ihre Rolle erlaubt hier einige Aktionen nicht." zh "您的角色不允许此处的部分操作。" }
    /// The subject of the preview sentence for a configuration change.
    this { en "This" de "Das" zh "此更改" }

    changes_nothing(subject: &Html) -> Html { en "{subject} changes nothing." de "{subject} ändert nichts." zh "{subject}不会改变任何内容。" }
    interrupts_nothing(subject: &Html) -> Html {
        en "{subject} causes no downtime."
        de "{subject} verursacht keine Unterbrechung."
        zh "{subject}不会中断任何服务。"
    }
    stops(subject: &Html, services: &str) -> Html {
        en "{subject} leaves {services} stopped."
        de "{subject} stoppt {services}."
        zh "{subject}会停止 {services}。"
    }
    interrupts(subject: &Html, services: &str, time: &str) -> Html {
        en "{subject} interrupts {services} {time}."
        de "{subject} unterbricht {services} {time}."
        zh "{subject}会中断 {services}，{time}。"
    }
    stops_and_interrupts(subject: &Html, stopped: &str, services: &str, time: &str) -> Html {
        en "{subject} leaves {stopped} stopped, and interrupts {services} {time}."
        de "{subject} stoppt {stopped} und unterbricht {services} {time}."
        zh "{subject}会停止 {stopped}，并中断 {services}，{time}。"
    }
    some_resources(count: usize) { en "{count} resources" de "{count} Ressourcen" zh "{count} 个资源" }
    for_about(time: &str) { en "for about {time}" de "für etwa {time}" zh "约 {time}" }
    for_more_than(time: &str) { en "for more than {time}" de "für mehr als {time}" zh "超过 {time}" }
    for_unknown_time {
        en "for an unknown time"
        de "für unbekannte Dauer"
        zh "时长未知"
    }

    warnings { en "Warnings" de "Warnungen" zh "警告" }
    planned_actions { en "Planned actions" de "Geplante Aktionen" zh "计划的操作" }
    nothing_done { en "None." de "Keine." zh "无。" }
    only_monitors {
        en "Nothing is started, stopped or moved; some monitors change."
        de "Nichts wird gestartet, gestoppt oder verschoben; einige Monitor-Operationen ändern \
             sich."
        zh "不会启动、停止或移动任何资源；仅部分监控操作会变化。"
    }
    actions_already_due {
        en "The cluster is busy: some of these actions will happen regardless of this change."
        de "Der Cluster ist beschäftigt: Einige dieser Aktionen werden unabhängig von dieser \
             Änderung ausgeführt."
        zh "集群正忙：其中部分操作无论是否进行此更改都会执行。"
    }
    interrupted { en "Interrupted" de "Unterbrochen" zh "中断的资源" }
    expected { en "Expected" de "Erwartet" zh "预计" }
    at_most { en "At most" de "Höchstens" zh "最长" }
    until_started { en "until it is started" de "bis zum Start" zh "直到被启动" }
    over(time: &str) { en "over {time}" de "über {time}" zh "超过 {time}" }
    not_known_yet { en "unknown" de "unbekannt" zh "未知" }
    with_fencing(time: &str) { en "{time} plus fencing" de "{time} plus Fencing" zh "{time}，外加隔离时间" }
    promoted { en "promoted" de "hochgestuft" zh "已提升" }

    plan_not_reviewed {
        en "The plan for this change has not been reviewed."
        de "Der Plan für diese Änderung wurde nicht geprüft."
        zh "此更改的计划尚未经过检查。"
    }
    preview_first { en "Preview it first." de "Rufen Sie zuerst die Vorschau auf." zh "请先预览。" }
    warnings_not_acknowledged {
        en "Nothing was changed: the warnings must be acknowledged first."
        de "Nichts wurde geändert: Die Warnungen müssen zuerst bestätigt werden."
        zh "未做任何更改：必须先确认警告。"
    }
    tick_each {
        en "Tick each box below to proceed."
        de "Aktivieren Sie unten alle Kontrollkästchen, um fortzufahren."
        zh "请勾选下方每一项以继续。"
    }
}
