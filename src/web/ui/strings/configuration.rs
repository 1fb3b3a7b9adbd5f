//! UI strings for the configuration editor.

use maud::Markup;

use crate::i18n::texts;

texts! {
    plan { en "Plan" de "Plan" zh "计划" }
    commit { en "Commit" de "Übernehmen" zh "提交" }
    preview_button { en "Preview" de "Was würde es bewirken?" zh "会有什么影响？" }
    discard_changes { en "Discard changes" de "Eigene Änderungen verwerfen" zh "放弃我的更改" }
    change_history { en "Change history" de "Bisherige Änderungen" zh "更改历史" }
    configuration_changed_since_load {
        en "The configuration has changed since this page was loaded. Your text is kept and will \
             be compared with the new version."
        de "Die Konfiguration wurde inzwischen geändert. Der Text hier bleibt: Er wird mit der neuen Fassung verglichen."
        zh "此页面打开后，配置已被他人更改。您编写的内容会保留，并与新配置进行比较。"
    }
    reload { en "Reload" de "Neu laden" zh "重新加载" }
    editor_label {
        en "Configuration in crm shell syntax"
        de "Konfiguration in der Sprache der crm-Shell"
        zh "crm shell 语法的配置"
    }

    current_configuration(change: u64, user: &str) {
        en "Current configuration: change {change}, by {user}."
        de "Die Konfiguration stammt aus Änderung {change} von {user}."
        zh "当前配置来自更改 {change}，由 {user} 完成。"
    }
    initial_configuration {
        en "This is the initial configuration."
        de "Die Konfiguration ist noch die ursprüngliche."
        zh "配置仍为初始状态。"
    }
    editor_help {
        en "Edit the text to preview the effects before you commit. A password left as ****** is \
             not changed."
        de "Wird der Text geändert, erscheint, was das bewirken würde, bevor etwas geschieht. Ein Passwort, das als ****** stehen bleibt, ändert sich nicht."
        zh "修改文本后，会先显示其影响，再执行任何操作。保留为 ****** 的密码不会改变。"
    }
    nothing_changed_yet {
        en "Nothing has been changed yet."
        de "Noch wurde nichts geändert."
        zh "尚未做任何更改。"
    }
    error_in_line(line: usize, why: &Markup) -> Markup {
        en "Error in line {line}: {why}."
        de "Zeile {line} ist nicht verwendbar: {why}."
        zh "第 {line} 行无法使用：{why}。"
    }
    conflict_with_user(user: &str, change: u64) {
        en "Conflict: {user} committed first (change {change})."
        de "{user} war schneller: Änderung {change}."
        zh "{user} 抢先一步：更改 {change}。"
    }
    conflict_with_unknown_user { en "Conflict: another user committed first." de "Jemand war schneller." zh "有人抢先一步。" }
    text_edited_after_preview {
        en "Nothing was changed: the text was edited after the plan was shown."
        de "Nichts wurde geändert: Der Text ist ein anderer als der, dessen Plan zu sehen war."
        zh "未做任何更改：文本与显示计划时的文本不同。"
    }
    cluster_state_changed {
        en "Nothing was changed: the cluster state has changed, and so has the plan."
        de "Nichts wurde geändert: Der Cluster ist inzwischen weiter, und jetzt würde etwas anderes folgen."
        zh "未做任何更改：集群状态已变化，现在会产生不同的结果。"
    }
    merge_conflict(what: &str) {
        en "Conflict in `{what}`: the text contains your version."
        de "Beide haben `{what}` geändert: Im Text steht die eigene Fassung."
        zh "双方都更改了 `{what}`：文本中保留的是您的版本。"
    }

    preview_heading { en "Preview" de "Was es bewirken würde" zh "影响" }
    this_changes_nothing { en "This changes nothing." de "Das ändert nichts." zh "没有任何变化。" }
    error_to_fix { en "Error to fix" de "Zu korrigieren" zh "需要修正" }
    line(line: usize) { en "Line {line}" de "Zeile {line}" zh "第 {line} 行" }
    their_changes { en "Their changes" de "Was andere geändert haben" zh "他人的更改" }
    your_changes { en "Your changes" de "Eigene Änderungen" zh "您的更改" }
    change_by(change: u64, user: &Markup) -> Markup {
        en "Change {change} by {user}"
        de "Änderung {change} von {user}"
        zh "{user} 的更改 {change}"
    }
    merge_both { en "Merge and preview" de "Mit beiden neu berechnen" zh "合并双方更改后重新计算" }
    cannot_merge {
        en "The version you started from is no longer available. Copy your text and reload the \
             page."
        de "Die Ausgangsfassung ist nicht mehr vorhanden. Den eigenen Text kopieren und die Seite neu laden."
        zh "最初的配置已不再保留。请复制您编写的内容，然后重新加载页面。"
    }
}
