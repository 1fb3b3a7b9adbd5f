//! UI strings for the configuration history.

use maud::Html;

use crate::i18n::texts;

texts! {
    change { en "Change" de "Änderung" zh "更改" }
    when { en "Time" de "Zeit" zh "时间" }
    by { en "User" de "Benutzer" zh "用户" }
    what { en "Description" de "Beschreibung" zh "描述" }
    no_changes_recorded { en "No changes are recorded." de "Es sind keine Änderungen protokolliert." zh "没有更改记录。" }
    more_objects(count: usize) { en "{count} more" de "{count} weitere" zh "另外 {count} 个" }
    the_cluster_itself { en "the cluster" de "der Cluster" zh "集群" }

    change_number(change: u64) { en "Change {change}" de "Änderung {change}" zh "更改 {change}" }
    change_made_by(change: u64, user: &str) {
        en "Change {change}, by {user}."
        de "Änderung {change} von {user}."
        zh "更改 {change}，由 {user} 提交。"
    }
    on_node(node: &Html) -> Html { en "on {node}" de "auf {node}" zh "在 {node} 上" }
    with_tool(tool: &Html) -> Html { en "with {tool}" de "mit {tool}" zh "使用 {tool}" }
    all_changes { en "All changes" de "Alle Änderungen" zh "全部更改" }
    change_diff { en "Diff" de "Diff" zh "差异" }
    diff_unavailable {
        en "The diff is not available: the change is too large or too old."
        de "Das Diff ist nicht verfügbar: Die Änderung ist zu groß oder zu alt."
        zh "无法显示差异：此更改过大或过旧。"
    }
    rollback { en "Rollback" de "Rollback" zh "回滚" }
    nodes_unaffected { en "nodes are not affected" de "Knoten sind nicht betroffen" zh "节点不受影响" }
    only_this_change { en "Only this change; later ones stay" de "Nur diese Änderung; spätere bleiben erhalten" zh "仅此更改；保留之后的更改" }
    older_changes { en "Older changes" de "Ältere Änderungen" zh "更早的更改" }
    after_this_change { en "Configuration after this change" de "Konfiguration nach dieser Änderung" zh "此更改之后的配置" }
    full_configuration { en "Full configuration after this change" de "Gesamte Konfiguration nach dieser Änderung" zh "此更改之后的完整配置" }
    show_configuration { en "Show" de "Anzeigen" zh "显示" }
}
