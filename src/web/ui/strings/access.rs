//! UI strings for permissions, restricted views, failed submissions and incident export.

use maud::Html;

use crate::i18n::texts;

texts! {
    token_is_read_only {
        en "This token is read-only."
        de "Dieses Token hat nur Leserechte."
        zh "此令牌为只读令牌。"
    }
    token_cannot_fence {
        en "This token does not allow fencing."
        de "Dieses Token erlaubt kein Fencing."
        zh "此令牌不允许隔离节点。"
    }
    user_with_token(user: &Html, token: &Html) -> Html {
        en "{user} (token {token})"
        de "{user} (Token {token})"
        zh "{user}（令牌 {token}）"
    }
    permission_denied {
        en "Nothing was done: permission denied."
        de "Keine Aktion ausgeführt: Berechtigung fehlt."
        zh "未执行任何操作：权限不足。"
    }

    restricted_view_notice {
        en "ACLs restrict your view of this cluster. Plans, explanations and forecasts depend on \
             the whole configuration, so they are not shown."
        de "ACLs schränken Ihre Sicht auf diesen Cluster ein. Pläne, Erklärungen und Prognosen \
             hängen von der gesamten Konfiguration ab und werden daher nicht angezeigt."
        zh "ACL 限制了您对此集群的查看范围。计划、说明和预测依赖完整配置，因此不予显示。"
    }
    nothing_shown_is_down {
        en "None of the resources visible to you is down."
        de "Keine der für Sie sichtbaren Ressourcen ist ausgefallen."
        zh "您可见的资源均未中断。"
    }
    states_are_hidden {
        en "Your role does not show whether these resources are running."
        de "Ihre Rolle zeigt nicht, ob diese Ressourcen laufen."
        zh "您的角色无法查看这些资源是否在运行。"
    }
    hidden_by_acls { en "hidden by ACLs" de "durch ACLs verborgen" zh "已被 ACL 隐藏" }
    needs_whole_configuration {
        en "This view depends on the whole configuration, and ACLs hide part of it from you."
        de "Diese Ansicht hängt von der gesamten Konfiguration ab, und ACLs verbergen einen Teil \
             davon vor Ihnen."
        zh "此视图依赖完整配置，而 ACL 对您隐藏了部分配置。"
    }
    full_read_role_required {
        en "It requires a role with `read xpath:/cib`."
        de "Sie erfordert eine Rolle mit `read xpath:/cib`."
        zh "需要具有 `read xpath:/cib` 权限的角色。"
    }
    readable_configuration {
        en "This is the part of the configuration that you may read."
        de "Dies ist der Teil der Konfiguration, den Sie lesen dürfen."
        zh "这是您有权读取的那部分配置。"
    }
    use_crm_configure {
        en "Use `crm configure` to make the changes that your ACLs allow."
        de "Verwenden Sie `crm configure` für Änderungen, die Ihre ACLs erlauben."
        zh "请使用 `crm configure` 进行 ACL 允许的更改。"
    }

    same_page_on(links: &Html) -> Html {
        en "Open this page on {links}"
        de "Diese Seite auf {links} öffnen"
        zh "在 {links} 上打开此页面"
    }
    page_on_another_node(line: &Html) -> Html {
        en "This page is also available on another node: {line}"
        de "Diese Seite ist auch auf einem anderen Knoten verfügbar: {line}"
        zh "也可在另一个节点上访问此页面：{line}"
    }
    or_a_token {
        en "You can also enter an API token, for example for a wall display."
        de "Sie können auch ein API-Token eingeben, etwa für einen Wandmonitor."
        zh "也可以输入 API 令牌，例如用于监控大屏。"
    }

    nothing_changed_daemon_down {
        en "Nothing was changed: the daemon on this node is not responding."
        de "Nichts wurde geändert: Der Daemon auf diesem Knoten antwortet nicht."
        zh "未做任何更改：此节点的守护进程无响应。"
    }
    text_is_below {
        en "Your text is below. Start the daemon with `systemctl start systole` and resubmit, or \
             copy the text to another node's web UI."
        de "Ihr Text steht unten. Starten Sie den Daemon mit `systemctl start systole` und senden \
             Sie den Text erneut, oder kopieren Sie ihn in die Weboberfläche eines anderen \
             Knotens."
        zh "您的文本保留在下方。请使用 `systemctl start systole` 启动守护进程后重新提交，或将文本复制到其他节点的 Web 界面。"
    }
    resubmit { en "Resubmit" de "Erneut senden" zh "重新提交" }
    plan_comes_first {
        en "A preview is shown first."
        de "Zuerst wird eine Vorschau angezeigt."
        zh "将先显示预览。"
    }
    /// Shown by the script when a submission gets no response.
    no_response_to_submit {
        en "The server did not respond, so it is unknown whether anything changed. Your text is \
             still here: resubmit it when the page has reconnected."
        de "Der Server hat nicht geantwortet; ob etwas geändert wurde, ist daher unbekannt. Ihr \
             Text bleibt erhalten: Senden Sie ihn erneut, sobald die Seite wieder verbunden ist."
        zh "服务器无响应，无法确定更改是否生效。您的文本仍保留在此：请在页面重新连接后重新提交。"
    }
    session_expired {
        en "Your session has expired. Log in again in another tab, then resubmit: your text is \
             still here."
        de "Ihre Sitzung ist abgelaufen. Melden Sie sich in einem anderen Tab neu an und senden \
             Sie den Text erneut: Er bleibt hier erhalten."
        zh "会话已过期。请在另一个标签页中重新登录，然后重新提交：您的文本仍保留在此。"
    }
    completions { en "Completions" de "Vorschläge" zh "补全建议" }
    tab_completes {
        en "Press Tab to complete a word. To leave the field, press Escape and then Tab."
        de "Tab vervollständigt ein Wort. Zum Verlassen des Felds drücken Sie Esc und dann Tab."
        zh "按 Tab 键补全单词。要离开输入框，请先按 Esc 再按 Tab。"
    }

    incident_as_text { en "As text" de "Als Text" zh "文本格式" }
    incident_as_json { en "As JSON" de "Als JSON" zh "JSON 格式" }
    events { en "Events" de "Ereignisse" zh "事件" }
    cluster_seen_from(cluster: &str, node: &str) {
        en "Cluster {cluster}, seen from {node}"
        de "Cluster {cluster}, aus Sicht von {node}"
        zh "集群 {cluster}（{node} 视角）"
    }
    between_times(from: &str, until: &str, time: &str) {
        en "{from} to {until}, {time}"
        de "{from} bis {until}, {time}"
        zh "{from} 至 {until}，{time}"
    }
    no_outage_seen { en "No outage was observed." de "Keine Unterbrechung beobachtet." zh "未观察到中断。" }
    outages { en "Outages" de "Unterbrechungen" zh "中断" }
}
