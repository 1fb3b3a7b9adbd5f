//! UI strings for the resource pages.

use maud::Html;

use crate::i18n::texts;

texts! {
    resource { en "Resource" de "Ressource" zh "资源" }
    agent { en "Agent" de "Agent" zh "代理" }
    constraints_and_properties {
        en "Constraints and cluster properties"
        de "Constraints und Cluster-Eigenschaften"
        zh "约束和集群属性"
    }
        resources_down(count: usize) {
        en { count: 1 => "One resource is down.", _ => "{count} resources are down." }
        de { count: 1 => "Eine Ressource ist ausgefallen.", _ => "{count} Ressourcen sind ausgefallen." }
        zh "{count} 个资源中断。"
    }
        select_resource(id: &str) { en "Select {id}" de "{id} auswählen" zh "选择 {id}" }
    search { en "Search" de "Suche" zh "搜索" }
    state_filter(state: &str) {
        en { state: "running" => "running", "stopped" => "stopped", _ => "with a problem" }
        de { state: "running" => "läuft", "stopped" => "gestoppt", _ => "mit Problem" }
        zh { state: "running" => "运行中", "stopped" => "已停止", _ => "有问题" }
    }
    with_selection { en "Selected resources:" de "Ausgewählte Ressourcen:" zh "所选资源：" }
    select_all { en "Select all shown" de "Alle angezeigten auswählen" zh "全选当前显示项" }

    placement { en "Placement" de "Platzierung" zh "放置位置" }
    score { en "Score" de "Score" zh "分数" }
    score_reasons { en "Reasons" de "Gründe" zh "原因" }
    no_preference {
        en "no preference"
        de "keine Präferenz"
        zh "无偏好"
    }
    placement_alternatives { en "What would change the placement" de "Was die Platzierung ändern würde" zh "哪些因素会改变放置位置" }
    simulated { en "simulated" de "simuliert" zh "模拟结果" }

    resource_events { en "Events" de "Ereignisse" zh "事件" }
    agent_printed(op: &str, node: &str, when: &Html) -> Html {
        en "Agent output before {op} failed on {node}, {when}"
        de "Ausgabe des Agenten, bevor {op} auf {node} fehlschlug, {when}"
        zh "{op} 在 {node} 上失败前代理的输出，{when}"
    }

    if_its_node_fails { en "If its node fails" de "Wenn ihr Knoten ausfällt" zh "如果所在节点故障" }
    runs_nowhere { en "It is not running on any node." de "Die Ressource läuft auf keinem Knoten." zh "未在任何节点运行。" }
    computing_forecast { en "Computing the forecast." de "Die Prognose wird berechnet." zh "正在计算预测。" }
    if_node_fails(node: &Html) -> Html { en "If {node} fails:" de "Wenn {node} ausfällt:" zh "如果 {node} 故障：" }

    moves_and_bans { en "Moves and bans" de "Verschiebungen und Sperren" zh "移动和禁止" }
    banned_from(node: &Html) -> Html { en "Banned from {node}" de "Gesperrt auf {node}" zh "禁止在 {node} 上运行" }
    moved_to(node: &Html) -> Html { en "Moved to {node}" de "Verschoben auf {node}" zh "已移动到 {node}" }
    some_nodes { en "some nodes" de "einigen Knoten" zh "部分节点" }
    by_user(user: &Html) -> Html { en "by {user}" de "von {user}" zh "由 {user} 设置" }
    expires(when: &Html) -> Html { en "expires {when}" de "läuft {when} ab" zh "{when}到期" }
    until_cleared { en "until cleared" de "bis zur Aufhebung" zh "直到清除" }
    no_moves {
        en "None. The cluster chooses the placement."
        de "Keine. Der Cluster bestimmt die Platzierung."
        zh "无。放置位置由集群决定。"
    }
}
