//! UI strings for the configuration editor.

use maud::Html;

use crate::i18n::texts;

texts! {
    plan { en "Plan" de "Plan" zh "计划" }
    commit { en "Commit" de "Übernehmen" zh "提交" }
    preview_button { en "Preview" de "Vorschau" zh "预览" }
    discard_changes { en "Discard changes" de "Änderungen verwerfen" zh "放弃更改" }
    change_history { en "Change history" de "Änderungsverlauf" zh "更改历史" }
    configuration_changed_since_load {
        en "The configuration has changed since this page was loaded. Your text is kept and will \
             be merged with the new version."
        de "Die Konfiguration wurde seit dem Laden dieser Seite geändert. Ihr Text bleibt \
             erhalten und wird mit der neuen Version zusammengeführt."
        zh "配置在此页面加载后已更改。您的文本会保留，并与新版本合并。"
    }
    reload { en "Reload" de "Neu laden" zh "重新加载" }
    editor_label {
        en "Configuration in crm shell syntax"
        de "Konfiguration in crm-Shell-Syntax"
        zh "配置（crm shell 语法）"
    }

    current_configuration(change: u64, user: &str) {
        en "Current configuration: change {change}, by {user}."
        de "Aktuelle Konfiguration: Änderung {change} von {user}."
        zh "当前配置：更改 {change}，由 {user} 提交。"
    }
    initial_configuration {
        en "This is the initial configuration."
        de "Dies ist die Ausgangskonfiguration."
        zh "这是初始配置。"
    }
    editor_help {
        en "Edit the text to preview the effects before you commit. A password left as ****** is \
             not changed."
        de "Bearbeiten Sie den Text, um vor dem Übernehmen eine Vorschau der Auswirkungen zu \
             sehen. Ein Passwort, das als ****** stehen bleibt, wird nicht geändert."
        zh "编辑文本后，可在提交前预览其影响。保留为 ****** 的密码不会更改。"
    }
    nothing_changed_yet {
        en "Nothing has been changed yet."
        de "Noch wurde nichts geändert."
        zh "尚未做任何更改。"
    }
    error_in_line(line: usize, why: &Html) -> Html {
        en "Error in line {line}: {why}."
        de "Fehler in Zeile {line}: {why}."
        zh "第 {line} 行有错误：{why}。"
    }
    text_edited_after_preview {
        en "Nothing was changed: the text was edited after the plan was shown."
        de "Nichts wurde geändert: Der Text wurde nach der Anzeige des Plans bearbeitet."
        zh "未做任何更改：文本在计划显示后又被编辑过。"
    }
    cluster_state_changed {
        en "Nothing was changed: the cluster state has changed, and so has the plan."
        de "Nichts wurde geändert: Der Clusterzustand hat sich geändert und damit auch der Plan."
        zh "未做任何更改：集群状态已变化，计划也随之改变。"
    }

    preview_heading { en "Preview" de "Vorschau" zh "预览" }
    this_changes_nothing { en "This changes nothing." de "Das ändert nichts." zh "没有任何变化。" }
    error_to_fix { en "Error to fix" de "Zu behebender Fehler" zh "待修正的错误" }
    line(line: usize) { en "Line {line}" de "Zeile {line}" zh "第 {line} 行" }
    your_changes { en "Your changes" de "Ihre Änderungen" zh "您的更改" }
    cannot_merge {
        en "The version you started from is no longer available. Copy your text and reload the \
             page."
        de "Ihre Ausgangsversion ist nicht mehr verfügbar. Kopieren Sie Ihren Text und laden Sie \
             die Seite neu."
        zh "您编辑时所基于的版本已不可用。请复制您的文本，然后重新加载页面。"
    }
}
