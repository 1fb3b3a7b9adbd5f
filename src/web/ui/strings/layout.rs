//! UI strings for the layout around each view.

use maud::Html;

use crate::i18n::texts;

texts! {
    overview { en "Overview" de "Übersicht" zh "概览" }
    resources { en "Resources" de "Ressourcen" zh "资源" }
    nodes { en "Nodes" de "Knoten" zh "节点" }
    timeline { en "Timeline" de "Zeitleiste" zh "时间线" }
    configuration { en "Configuration" de "Konfiguration" zh "配置" }
    what_if { en "What if" de "Was wäre, wenn" zh "故障推演" }
    views { en "Views" de "Ansichten" zh "视图" }
    menu { en "Menu" de "Menü" zh "菜单" }
    skip_to_content { en "Skip to content" de "Zum Inhalt springen" zh "跳到正文" }
    this_machine { en "this machine" de "dieser Rechner" zh "本机" }

    stale_since(node: &Html, time: &Html) -> Html {
        en "This page is out of date: {node} last responded {time} ago. Resources may have moved \
             since."
        de "Diese Seite ist veraltet: {node} hat zuletzt vor {time} geantwortet. Ressourcen \
             können seitdem verschoben worden sein."
        zh "此页面已过时：{node} 上次响应是在 {time}前。此后资源可能已移动。"
    }
    page_on_other_nodes {
        en "This page is also available on the other cluster nodes."
        de "Diese Seite ist auch auf den anderen Clusterknoten verfügbar."
        zh "也可在集群的其他节点上访问此页面。"
    }
    seen_from(node: &Html) -> Html {
        en "Seen from {node}."
        de "Aus Sicht von {node}."
        zh "以 {node} 的视角显示。"
    }
    times_are_utc { en "Times are UTC." de "Alle Zeiten in UTC." zh "时间均为 UTC。" }
    times_are_local {
        en "Times are in your local time zone; hover over one for UTC."
        de "Alle Zeiten in Ihrer lokalen Zeitzone; der Tooltip zeigt UTC."
        zh "时间按本地时区显示；悬停可查看 UTC 时间。"
    }
    metrics { en "Metrics" de "Metriken" zh "指标" }
    language { en "Language" de "Sprache" zh "语言" }

    // In these strings, the script replaces `{}` with a time.
    live { en "live" de "live" zh "实时" }
    late { en "updated {} ago" de "vor {} aktualisiert" zh "{}前更新" }
    stale { en "stale: {}" de "veraltet: {}" zh "已过时：{}" }
    left { en "in {}" de "in {}" zh "{} 后" }
    live_again { en "The page is live again." de "Die Seite wird wieder live aktualisiert." zh "页面已恢复实时更新。" }
    node_not_responding(node: &str) {
        en "This page is out of date: {node} is not responding."
        de "Diese Seite ist veraltet: {node} antwortet nicht."
        zh "此页面已过时：{node} 无响应。"
    }
    as_of { en "as of" de "Stand" zh "截至" }

    logged_in_as(user: &Html) -> Html {
        en "Logged in as {user}."
        de "Angemeldet als {user}."
        zh "当前用户：{user}。"
    }
    theme { en "Theme" de "Design" zh "主题" }
    system_theme { en "System" de "System" zh "跟随系统" }
    light { en "Light" de "Hell" zh "浅色" }
    dark { en "Dark" de "Dunkel" zh "深色" }
    log_out { en "Log out" de "Abmelden" zh "退出登录" }

    unconfirmed_change { en "Unconfirmed change" de "Unbestätigte Änderung" zh "未确认的更改" }
    rollback_countdown(change: u64, user: &Html, when: &Html) -> Html {
        en "<strong>Change {change} by {user} rolls back {when}</strong> unless it is confirmed."
        de "<strong>Änderung {change} von {user} wird {when} zurückgerollt</strong>, falls sie \
             nicht bestätigt wird."
        zh "若未确认，<strong>{user} 的更改 {change} 将在 {when}回滚</strong>。"
    }
    confirm { en "Confirm" de "Bestätigen" zh "确认" }
    roll_back_now { en "Roll back now" de "Jetzt zurückrollen" zh "立即回滚" }
    other_change_pending {
        en "Nothing was done: a different change is now awaiting confirmation."
        de "Keine Aktion ausgeführt: Inzwischen wartet eine andere Änderung auf Bestätigung."
        zh "未执行任何操作：当前等待确认的是另一项更改。"
    }
    confirm_or_roll_back { en "Choose whether to confirm or roll back the change." de "Wählen Sie, ob die Änderung bestätigt oder zurückgerollt werden soll." zh "请选择确认或回滚此更改。" }

    no_such_page { en "Page not found." de "Seite nicht gefunden." zh "页面不存在。" }
    choose_a_view { en "Choose a view from the navigation at the top." de "Wählen Sie oben in der Navigation eine Ansicht." zh "请从顶部导航栏选择视图。" }
    view_denied {
        en "You do not have permission to view this cluster."
        de "Sie haben keine Berechtigung, diesen Cluster anzuzeigen."
        zh "您无权查看此集群。"
    }
    changes_need_quorum {
        en "This node has no quorum: changes are disabled until it reaches a majority of the \
             voters."
        de "Dieser Knoten hat kein Quorum: Änderungen sind erst wieder möglich, wenn er die \
             Mehrheit der stimmberechtigten Knoten erreicht."
        zh "此节点未达到仲裁：在连通多数投票节点之前，无法进行更改。"
    }
    no_write_role(user: &str) {
        en "{user} has no role with write permission."
        de "{user} hat keine Rolle mit Schreibrechten."
        zh "{user} 没有具备写权限的角色。"
    }

    daemon_down {
        en "The daemon on this node is not responding."
        de "Der Daemon auf diesem Knoten antwortet nicht."
        zh "此节点的守护进程无响应。"
    }
    daemon_down_help {
        en "The state of the resources is unknown. If the daemon was running, the guard process \
             watches the resources that the daemon started, and other nodes take over when this \
             node's run lease expires."
        de "Der Zustand der Ressourcen ist unbekannt. Falls der Daemon lief, überwacht der \
             Guard-Prozess die von ihm gestarteten Ressourcen, und andere Knoten übernehmen, \
             sobald die Run-Lease dieses Knotens abläuft."
        zh "资源状态未知。如果守护进程此前在运行，看护进程（guard）会监控它启动的资源；此节点的运行租约到期后，其他节点将接管。"
    }
    how_to_start_daemon {
        en "Start the daemon with `systemctl start systole`. Read its log with \
            `journalctl -u systole -e`."
        de "Starten: `systemctl start systole` Log anzeigen: `journalctl -u systole -e`"
        zh "启动：`systemctl start systole` 查看日志：`journalctl -u systole -e`"
    }
}
