//! UI strings for events.

use crate::i18n::texts;

texts! {
    operation_done(task: &str, rsc: &str, node: &str) {
        en { task:
            "start" => "{rsc} started on {node}",
            "stop" => "{rsc} stopped on {node}",
            "promote" => "{rsc} was promoted on {node}",
            "demote" => "{rsc} was demoted on {node}",
            "monitor" => "{rsc} was found running on {node}",
            _ => "The operation {task} of {rsc} succeeded on {node}",
        }
        de { task:
            "start" => "{rsc} wurde auf {node} gestartet",
            "stop" => "{rsc} wurde auf {node} gestoppt",
            "promote" => "{rsc} wurde auf {node} hochgestuft",
            "demote" => "{rsc} wurde auf {node} herabgestuft",
            "monitor" => "{rsc} lief bei der Prüfung auf {node}",
            _ => "Die Operation {task} von {rsc} war auf {node} erfolgreich",
        }
        zh { task:
            "start" => "{rsc} 已在 {node} 上启动",
            "stop" => "{rsc} 已在 {node} 上停止",
            "promote" => "{rsc} 已在 {node} 上提升",
            "demote" => "{rsc} 已在 {node} 上降级",
            "monitor" => "检测到 {rsc} 正在 {node} 上运行",
            _ => "{rsc} 的 {task} 操作在 {node} 上成功",
        }
    }
    operation_name(task: &str) {
        en { task: "promote" => "The promotion", "demote" => "The demotion", _ => "The {task}" }
        de { task:
            "start" => "Der Start", "stop" => "Das Stoppen", "promote" => "Das Hochstufen",
            "demote" => "Das Herabstufen", "monitor" | "probe" => "Die Prüfung", _ => "Die Operation {task}",
        }
        zh { task:
            "start" => "启动", "stop" => "停止", "promote" => "提升", "demote" => "降级",
            "monitor" | "probe" => "检测", _ => "执行 {task} ",
        }
    }
    operation_failed(operation: &str, rsc: &str, node: &str, why: &str) {
        en "{operation} of {rsc} failed on {node}: {why}"
        de "{operation} von {rsc} ist auf {node} fehlgeschlagen: {why}"
        zh "{rsc} 在 {node} 上{operation}失败：{why}"
    }
    fencing_done(action: &str, node: &str, by: &str) {
        en { action:
            "confirm" => "{by} confirmed that {node} is off",
            "on" => "{node} was unfenced by {by}",
            "off" => "{node} was fenced (turned off) by {by}",
            _ => "{node} was fenced (rebooted) by {by}",
        }
        de { action:
            "confirm" => "{by} hat bestätigt, dass {node} ausgeschaltet ist",
            "on" => "{by} hat das Fencing von {node} aufgehoben",
            "off" => "{by} hat {node} per Fencing ausgeschaltet",
            _ => "{by} hat {node} per Fencing neu gestartet",
        }
        zh { action:
            "confirm" => "{by} 已确认 {node} 已关机",
            "on" => "{by} 已解除对 {node} 的隔离",
            "off" => "{by} 已隔离 {node}（关机）",
            _ => "{by} 已隔离 {node}（重启）",
        }
    }
    fencing_failed(action: &str, node: &str, why: &str) {
        en { action: "on" => "Unfencing {node} failed: {why}", _ => "Fencing {node} failed: {why}" }
        de { action:
            "on" => "Das Unfencing von {node} ist fehlgeschlagen: {why}",
            _ => "Das Fencing von {node} ist fehlgeschlagen: {why}",
        }
        zh { action: "on" => "解除隔离 {node} 失败：{why}", _ => "隔离 {node} 失败：{why}" }
    }
    ran_twice(resources: &str, nodes: &str) {
        en "{resources} ran on {nodes} at once"
        de "Gleichzeitig auf {nodes} aktiv: {resources}"
        zh "{resources} 曾同时在 {nodes} 上运行"
    }
    repeated(count: usize) { en "{count} times" de "{count}-mal" zh "{count} 次" }
}
