//! UI strings for login and logout.

use maud::Html;

use crate::i18n::texts;

texts! {
    log_in { en "Log in" de "Anmelden" zh "登录" }
    logged_in { en "Logged in" de "Angemeldet" zh "已登录" }
    you_are_logged_in { en "You are logged in." de "Sie sind angemeldet." zh "您已登录。" }
    you_are_logged_out { en "You are logged out." de "Sie sind abgemeldet." zh "您已退出登录。" }
    login_denied {
        en "The code or token is mistyped, used or expired: create a new one."
        de "Der Code oder das Token ist falsch eingegeben, verbraucht oder abgelaufen: Erstellen Sie einen neuen."
        zh "验证码或令牌输入有误、已使用或已过期：请重新生成。"
    }
    login_unavailable {
        en "This node cannot check logins now: try again, or use another node."
        de "Dieser Knoten kann Anmeldungen gerade nicht prüfen: Versuchen Sie es erneut oder auf einem anderen Knoten."
        zh "此节点目前无法验证登录：请重试或使用其他节点。"
    }
    continue_label { en "Continue" de "Weiter" zh "继续" }
    log_in_with_code {
        en "Log in with a one-time code from a cluster node."
        de "Melden Sie sich mit einem Einmalcode von einem Clusterknoten an."
        zh "请使用集群节点生成的一次性验证码登录。"
    }
    no_passwords {
        en "There are no passwords. Any user with a shell on a cluster node can create a code, \
             which grants that user's permissions."
        de "Es gibt keine Passwörter. Jeder Benutzer mit Shell-Zugang zu einem Clusterknoten kann \
             einen Code erstellen, der die Berechtigungen dieses Benutzers gewährt."
        zh "登录不使用密码。任何能在集群节点上使用 shell 的用户都可以生成验证码，验证码授予该用户的权限。"
    }
    run_on_a_node { en "On a cluster node, run" de "Auf einem Clusterknoten ausführen:" zh "在任一集群节点上运行：" }
    link_and_code(minutes: u32) {
        en "The command prints a link and a code, valid for {minutes} minutes. The link logs you \
             in directly."
        de "Der Befehl gibt einen Link und einen Code aus, die {minutes} Minuten gültig sind. Der \
             Link meldet Sie direkt an."
        zh "该命令会输出链接和验证码，{minutes} 分钟内有效。打开链接即可直接登录。"
    }
    or_type_the_code { en "Or enter the code" de "Oder den Code eingeben" zh "或输入验证码" }
    code_example(code: &Html) -> Html { en "Example: {code}" de "Beispiel: {code}" zh "示例：{code}" }
    log_out_prompt { en "Log out of this cluster?" de "Von diesem Cluster abmelden?" zh "要退出此集群的登录吗？" }
    stay_logged_in { en "Cancel" de "Abbrechen" zh "取消" }
}
