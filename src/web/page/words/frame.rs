//! UI strings for the layout around each view.

use maud::Markup;

use crate::web::tongue::texts;

texts! {
    overview { en "Overview" de "Übersicht" zh "概览" }
    resources { en "Resources" de "Ressourcen" zh "资源" }
    nodes { en "Nodes" de "Knoten" zh "节点" }
    timeline { en "Timeline" de "Verlauf" zh "时间线" }
    configuration { en "Configuration" de "Konfiguration" zh "配置" }
    what_if { en "What if" de "Was wäre, wenn" zh "故障推演" }
    views { en "Views" de "Ansichten" zh "视图" }
    menu { en "Menu" de "Menü" zh "菜单" }
    skip_to_answer { en "Skip to the answer" de "Zur Antwort springen" zh "跳到结论" }
    this_machine { en "this machine" de "diese Maschine" zh "本机" }

    old_since(node: &Markup, time: &Markup) -> Markup {
        en "This is old: {node} was last heard {time} ago. What runs may have moved since."
        de "Das ist veraltet: {node} hat sich zuletzt vor {time} gemeldet. Seither kann sich manches verschoben haben."
        zh "内容已过时：最后一次收到 {node} 的消息是在 {time}前。此后服务可能已转移。"
    }
    others_have_it {
        en "Other machines of the cluster have this page, too."
        de "Andere Knoten des Clusters zeigen diese Seite ebenfalls."
        zh "集群中的其他节点也提供此页面。"
    }
    seen_from(node: &Markup) -> Markup {
        en "Seen from {node}."
        de "Aus Sicht von {node}."
        zh "来自 {node} 的视图。"
    }
    times_are_utc { en "Times are UTC." de "Alle Zeiten in UTC." zh "时间均为 UTC。" }
    times_are_here {
        en "Times are those of this device; point at one for UTC."
        de "Zeiten wie auf diesem Gerät; UTC erscheint beim Zeigen darauf."
        zh "时间按本设备时区显示；将指针停在时间上可查看 UTC。"
    }
    metrics_for_programs { en "Metrics for programs" de "Metriken für Programme" zh "供程序使用的指标" }
    language { en "Language" de "Sprache" zh "语言" }

    // In these strings, the script replaces `{}` with a time.
    live { en "live" de "aktuell" zh "实时" }
    late { en "last heard {} ago" de "zuletzt vor {} gehört" zh "{}前收到消息" }
    old { en "old: {}" de "veraltet: {}" zh "已过时：{}" }
    left { en "in {}" de "in {}" zh "{} 后" }
    live_again { en "The page is live again." de "Die Seite ist wieder aktuell." zh "页面已恢复实时更新。" }
    not_heard(node: &str) {
        en "This page is old: {node} is not heard."
        de "Diese Seite ist veraltet: {node} meldet sich nicht."
        zh "此页面已过时：收不到 {node} 的消息。"
    }
    as_of { en "as of" de "Stand" zh "截至" }

    known_as(user: &Markup) -> Markup {
        en "This machine knows you as {user}."
        de "Angemeldet als {user}."
        zh "当前用户：{user}。"
    }
    colours { en "Colours" de "Farben" zh "颜色" }
    as_the_device { en "As the device" de "Wie das Gerät" zh "跟随设备" }
    light { en "Light" de "Hell" zh "浅色" }
    dark { en "Dark" de "Dunkel" zh "深色" }
    log_out { en "Log out" de "Abmelden" zh "退出登录" }

    on_trial { en "Change on trial" de "Änderung auf Probe" zh "试行中的更改" }
    returns(change: u64, user: &Markup, when: &Markup) -> Markup {
        en "<strong>Change {change} by {user} returns {when}</strong> unless somebody keeps it."
        de "<strong>Änderung {change} von {user} wird {when} zurückgenommen</strong>, wenn niemand sie behält."
        zh "<strong>{user} 的更改 {change} 将在 {when}撤销</strong>，除非有人确认保留。"
    }
    keep_it { en "Keep it" de "Behalten" zh "保留" }
    take_it_back { en "Take it back now" de "Jetzt zurücknehmen" zh "立即撤销" }
    another_on_trial {
        en "Nothing was done: another change is on trial now."
        de "Nichts wurde getan: Jetzt ist eine andere Änderung auf Probe."
        zh "未执行任何操作：目前试行的是另一项更改。"
    }
    keep_or_not { en "Keep it, or take it back?" de "Behalten oder zurücknehmen?" zh "保留还是撤销？" }

    no_such_page { en "There is no such page." de "Diese Seite gibt es nicht." zh "没有此页面。" }
    views_are_on_top { en "The views are on top." de "Die Ansichten stehen oben." zh "各视图的链接在页面顶部。" }
    may_not_see {
        en "You may not see this cluster."
        de "Kein Zugriff auf diesen Cluster."
        zh "无权查看此集群。"
    }
    no_majority {
        en "There is no majority here: nothing can be changed until this machine hears enough of the others."
        de "Hier fehlt die Mehrheit: Ändern lässt sich erst wieder etwas, wenn diese Maschine genug andere hört."
        zh "此处没有多数节点：在本机重新联系到足够多的节点之前，无法进行任何更改。"
    }
    no_role_lets(user: &str) {
        en "No role lets {user} change anything."
        de "Keine Rolle erlaubt {user}, etwas zu ändern."
        zh "没有任何角色允许 {user} 进行更改。"
    }

    no_answer {
        en "The daemon on this machine does not answer."
        de "Der Daemon auf dieser Maschine antwortet nicht."
        zh "本机的守护进程没有响应。"
    }
    no_answer_means {
        en "Nothing is known here of what runs. If it was running, its guard watches what it started, and the other machines take over when its lease has run out."
        de "Was läuft, ist hier nicht bekannt. Lief er, so überwacht sein Wächter, was er gestartet hat, und die anderen Knoten übernehmen, sobald seine Lease abgelaufen ist."
        zh "此处不知道正在运行什么。如果它之前在运行，其看护进程会看管它启动的服务；租约到期后，其他节点将接管。"
    }
    to_start_it {
        en "To start it: `systemctl start systole` What it said last: `journalctl -u systole -e`"
        de "Starten: `systemctl start systole` Letzte Meldungen: `journalctl -u systole -e`"
        zh "启动：`systemctl start systole` 最近的日志：`journalctl -u systole -e`"
    }
}
