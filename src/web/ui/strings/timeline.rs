//! UI strings for the timeline.

use maud::Html;

use crate::i18n::texts;
use crate::ui::incident::TimelineEventKind;

texts! {
    timeline_coverage {
        en "The cluster records its problems. Single actions and brief outages are known in \
             milliseconds only for the time since the web server started."
        de "Der Cluster zeichnet seine Probleme auf. Einzelne Aktionen und kurze Unterbrechungen sind \
             nur für die Zeit seit dem Start des Webservers millisekundengenau bekannt."
        zh "集群会记录其问题。单个操作和短暂中断的毫秒级时间仅涵盖 Web 服务器启动之后的时段。"
    }
    as_text {
        en "As text"
        de "Als Text"
        zh "文本格式"
    }
    decision_reasons { en "Reasons for a decision" de "Gründe einer Entscheidung" zh "决策原因" }
    more_details { en "More details" de "Weitere Details" zh "更多详情" }
    earlier_incidents_hidden(count: usize) {
        en "Show earlier incidents ({count} more)"
        de "Frühere Vorfälle anzeigen ({count} weitere)"
        zh "显示更早的事件（另有 {count} 起）"
    }
    no_events_match { en "No events match the filter." de "Keine Ereignisse entsprechen dem Filter." zh "没有符合筛选条件的事件。" }
    nothing_failed { en "No recent failures." de "Keine Fehler in letzter Zeit." zh "近期没有故障。" }
    incident_with_outage(incident: &Html, service: &str, time: &str) -> Html {
        en "{incident}; {service} was down for {time}."
        de "{incident}; {service} war für {time} ausgefallen."
        zh "{incident}；{service} 中断 {time}。"
    }

    filter { en "Filter" de "Filter" zh "筛选" }
    about { en "Object" de "Objekt" zh "对象" }
    all { en "all" de "alle" zh "全部" }
    anybody { en "anyone" de "alle" zh "所有用户" }
    since { en "Since" de "Seit" zh "从" }
    until { en "Until" de "Bis" zh "到" }
    show { en "Show" de "Anzeigen" zh "显示" }

    kind { en "Type" de "Typ" zh "类型" }
    time_axis(time: &str) { en "Timeline, 0 to {time}" de "Zeitleiste, 0 bis {time}" zh "时间线，0 至 {time}" }
    duration { en "Duration" de "Dauer" zh "持续时间" }
    permalink { en "Permalink" de "Permalink" zh "永久链接" }
    view_change(change: u64) {
        en "View change {change}"
        de "Änderung {change} anzeigen"
        zh "查看更改 {change}"
    }
    event_kind(kind: TimelineEventKind) {
        en { kind:
            TimelineEventKind::Change => "Change",
            TimelineEventKind::Trigger => "Trigger",
            TimelineEventKind::Decision => "Decision",
            TimelineEventKind::Action => "Action",
            TimelineEventKind::Outage => "Outage",
        }
        de { kind:
            TimelineEventKind::Change => "Änderung",
            TimelineEventKind::Trigger => "Auslöser",
            TimelineEventKind::Decision => "Entscheidung",
            TimelineEventKind::Action => "Aktion",
            TimelineEventKind::Outage => "Unterbrechung",
        }
        zh { kind:
            TimelineEventKind::Change => "更改",
            TimelineEventKind::Trigger => "触发",
            TimelineEventKind::Decision => "决策",
            TimelineEventKind::Action => "操作",
            TimelineEventKind::Outage => "中断",
        }
    }

    changed_configuration(user: &str) {
        en "{user} changed the configuration"
        de "{user} hat die Konfiguration geändert"
        zh "{user} 更改了配置"
    }
    changed_with_comment(user: &str, comment: &str) {
        en "{user} changed the configuration: {comment}"
        de "{user} hat die Konfiguration geändert: {comment}"
        zh "{user} 更改了配置：{comment}"
    }
    changed_objects(user: &str, objects: &str) {
        en "{user} changed {objects}"
        de "{user} hat {objects} geändert"
        zh "{user} 更改了 {objects}"
    }
    changed_many(user: &str, count: usize) {
        en "{user} changed {count} objects"
        de "{user} hat {count} Objekte geändert"
        zh "{user} 更改了 {count} 个对象"
    }
    node_declared_lost(node: &str) {
        en "{node} stopped responding and was declared lost"
        de "{node} antwortete nicht mehr und wurde als verloren eingestuft"
        zh "{node} 停止响应，被判定为失联"
    }
    quorum_was_lost { en "Quorum was lost" de "Das Quorum ging verloren" zh "仲裁丢失" }
    node_shut_down(node: &str) { en "{node} shut down" de "{node} wurde heruntergefahren" zh "{node} 已关闭" }
    service_still_down(service: &str) { en "{service} is still down" de "{service} ist weiterhin ausgefallen" zh "{service} 仍处于中断状态" }
    node_came_online(node: &str) { en "{node} came online" de "{node} ging online" zh "{node} 已上线" }
    service_was_down(service: &str) { en "{service} was down" de "{service} war ausgefallen" zh "{service} 中断" }
    were_lost(nodes: &str, count: usize) {
        en { count: 1 => "{nodes} was lost", _ => "{nodes} were lost" }
        de { count: 1 => "{nodes} ging verloren", _ => "{nodes} gingen verloren" }
        zh { count: _ => "{nodes} 失联" }
    }
}
