//! UI strings for the node pages.

use crate::i18n::texts;

texts! {
    all_nodes_online { en "All nodes are online." de "Alle Knoten sind online." zh "所有节点均在线。" }
    nodes_need_attention(nodes: &str, count: usize) {
        en { count: 1 => "{nodes} needs attention.", _ => "{nodes} need attention." }
        de { count: 1 => "{nodes} erfordert Eingreifen.", _ => "{nodes} erfordern Eingreifen." }
        zh { count: _ => "{nodes} 需要处理。" }
    }
    full_list { en "Full list:" de "Vollständige Liste:" zh "完整列表：" }
    runs_here { en "Running here" de "Läuft hier" zh "在此节点运行" }
    runs_elsewhere { en "Not running here" de "Läuft nicht hier" zh "未在此节点运行" }
    node_events { en "Events" de "Ereignisse" zh "事件" }
    node_details { en "Details" de "Details" zh "详情" }
    path_from(node: &str) { en "Path from {node}" de "Pfad von {node}" zh "来自 {node} 的路径" }
}
