//! UI strings for permissions, restricted views, failed submissions and incident export.

use maud::Markup;

use crate::web::tongue::texts;

texts! {
    token_is_for_looking {
        en "This token is for looking: it changes nothing."
        de "Dieses Token ist zum Ansehen: Es ändert nichts."
        zh "此令牌仅供查看，不能进行更改。"
    }
    token_fences_nothing {
        en "This token fences nothing."
        de "Dieses Token erlaubt kein Fencing."
        zh "此令牌不允许隔离节点。"
    }
    no_button_led_here {
        en "Nothing was done: you have no right to it."
        de "Nichts wurde getan: Das Recht dazu fehlt."
        zh "未执行任何操作：没有此权限。"
    }

    you_see_a_part {
        en "Access lists show you a part of this cluster. Plans, reasons and forecasts follow from all of it, and are left out."
        de "Zugriffslisten zeigen hier einen Teil dieses Clusters. Pläne, Gründe und Vorhersagen folgen aus dem Ganzen und fehlen deshalb."
        zh "访问列表只允许您查看此集群的一部分。计划、原因和预测取决于整个集群，因此不显示。"
    }
    nothing_shown_is_down {
        en "Nothing that you may see is down."
        de "Nichts, was hier zu sehen ist, ist ausgefallen."
        zh "您可以查看的内容均未中断。"
    }
    not_shown { en "not shown to you" de "nicht einsehbar" zh "无权查看" }
    follows_from_all {
        en "This follows from the whole configuration, and access lists hide a part of it from you."
        de "Das folgt aus der ganzen Konfiguration, und Zugriffslisten verbergen hier einen Teil davon."
        zh "这取决于整个配置，而访问列表对您隐藏了其中一部分。"
    }
    a_role_shows_it {
        en "A role with `read xpath:/cib` shows it."
        de "Eine Rolle mit `read xpath:/cib` zeigt es."
        zh "带有 `read xpath:/cib` 的角色可以查看。"
    }
    what_you_may_read {
        en "This is what you may read of the configuration."
        de "So viel von der Konfiguration ist hier einsehbar."
        zh "这是您有权查看的配置。"
    }
    crm_changes_the_rest {
        en "`crm configure` changes it, as far as access lists let you."
        de "`crm configure` ändert sie, soweit Zugriffslisten es erlauben."
        zh "在访问列表允许的范围内，可用 `crm configure` 更改。"
    }

    same_page_on(links: &Markup) -> Markup {
        en "The same page on {links}"
        de "Dieselbe Seite auf {links}"
        zh "其他节点上的同一页面：{links}"
    }
    by_another_machine(line: &Markup) -> Markup {
        en "Another machine has this page, too: {line}"
        de "Ein anderer Knoten zeigt diese Seite ebenfalls: {line}"
        zh "另一个节点也提供此页面：{line}"
    }
    or_a_token {
        en "A token does, too, for a screen on the wall."
        de "Ein Token geht auch, für einen Bildschirm an der Wand."
        zh "也可以使用令牌，例如用于墙上的屏幕。"
    }

    nothing_changed_no_answer {
        en "Nothing was changed: the daemon on this machine does not answer."
        de "Nichts wurde geändert: Der Daemon auf dieser Maschine antwortet nicht."
        zh "未做任何更改：本机的守护进程没有响应。"
    }
    what_you_wrote_is_below {
        en "What you wrote is below. Start the daemon, `systemctl start systole`, and send it again; or copy it to the page of another machine."
        de "Der Text steht unten. Den Daemon starten, `systemctl start systole`, und noch einmal senden; oder in die Seite eines anderen Knotens kopieren."
        zh "您编写的内容在下方。启动守护进程 `systemctl start systole` 后重新发送，或将其复制到另一个节点的页面。"
    }
    send_it_again { en "Send it again" de "Noch einmal senden" zh "重新发送" }
    plan_comes_first {
        en "You see first what it would do."
        de "Zuerst erscheint, was es bewirken würde."
        zh "会先显示其影响。"
    }
    /// Shown by the script when a submission gets no response.
    not_sent {
        en "Nobody answers, and nothing is known to be changed. What you wrote is still here: send it again when the page is live."
        de "Niemand antwortet; ob etwas geändert wurde, ist nicht bekannt. Der Text steht noch hier: noch einmal senden, sobald die Seite aktuell ist."
        zh "没有响应，尚不清楚是否已更改。您编写的内容仍在这里：页面恢复实时更新后请重新发送。"
    }
    login_has_ended {
        en "Your login has ended. Log in beside this page, and send it again: what you wrote is still here."
        de "Die Anmeldung ist abgelaufen. Neben dieser Seite neu anmelden und noch einmal senden: Der Text steht noch hier."
        zh "登录已过期。请在另一个页面重新登录，然后重新发送：您编写的内容仍在这里。"
    }
    words_that_fit { en "Words that fit" de "Passende Wörter" zh "可用的词" }
    tab_completes {
        en "Tab completes; Escape, then Tab leaves the field."
        de "Tab ergänzt; Escape, dann Tab verlässt das Feld."
        zh "Tab 键补全；先按 Esc 再按 Tab 离开输入框。"
    }

    incident_as_text { en "As text" de "Als Text" zh "文本格式" }
    incident_as_json { en "As JSON" de "Als JSON" zh "JSON 格式" }
    what_happened { en "What happened" de "Was geschah" zh "事件" }
    cluster_seen_from(cluster: &str, node: &str) {
        en "Cluster {cluster}, seen from {node}"
        de "Cluster {cluster}, aus Sicht von {node}"
        zh "集群 {cluster}，来自 {node} 的视图"
    }
    between_times(from: &str, until: &str, time: &str) {
        en "{from} to {until}, {time}"
        de "{from} bis {until}, {time}"
        zh "{from} 至 {until}，{time}"
    }
    no_outage_seen { en "No outage was seen." de "Keine Unterbrechung beobachtet." zh "未观察到中断。" }
    outages { en "Outages" de "Unterbrechungen" zh "中断" }
}
