//! UI strings for login and logout.

use maud::Markup;

use crate::i18n::texts;

texts! {
    log_in { en "Log in" de "Anmelden" zh "登录" }
    logged_in { en "Logged in" de "Angemeldet" zh "已登录" }
    you_are_logged_in { en "You are logged in." de "Sie sind angemeldet." zh "登录成功。" }
    you_are_logged_out { en "You are logged out." de "Sie sind abgemeldet." zh "已退出登录。" }
    continue_label { en "Continue" de "Weiter" zh "继续" }
    log_in_with_code {
        en "Log in with a one-time code from a cluster node."
        de "Melden Sie sich mit einem Einmalcode von einem Clusterknoten an."
        zh "使用任意一台机器生成的代码登录。"
    }
    no_passwords {
        en "There are no passwords. Any user with a shell on a cluster node can create a code, \
             which grants that user's permissions."
        de "Es gibt keine Passwörter. Jeder Benutzer mit Shell-Zugang zu einem Clusterknoten kann \
             einen Code erstellen, der die Berechtigungen dieses Benutzers gewährt."
        zh "这里没有密码。任何能在集群机器上使用 shell 的人都可以授予访问权限，权限与其在该机器上的相同。"
    }
    run_on_a_node { en "On a cluster node, run" de "Auf einem Clusterknoten ausführen:" zh "在任意一台机器上输入：" }
    link_and_code(minutes: u32) {
        en "It prints a link and a code, valid for {minutes} minutes. The link logs you in \
             directly."
        de "Der Befehl gibt einen Link und einen Code aus, die {minutes} Minuten gültig sind. Der \
             Link meldet Sie direkt an."
        zh "它会输出一个链接和一个代码，{minutes} 分钟内有效。打开链接即可直接登录。"
    }
    or_type_the_code { en "Or enter the code" de "Oder den Code eingeben" zh "或输入代码" }
    code_example(code: &Markup) -> Markup { en "Example: {code}" de "Beispiel: {code}" zh "格式如 {code}" }
    log_out_prompt { en "Log out of this cluster?" de "Von diesem Cluster abmelden?" zh "退出此集群？" }
    stay_logged_in { en "Cancel" de "Abbrechen" zh "保持登录" }
}
