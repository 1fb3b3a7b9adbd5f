//! UI strings for the forms that create, edit and delete configuration objects.

use maud::Html;

use crate::i18n::texts;
use systole_admin::change::form::{FieldSection, ObjectKind};

texts! {
    stage { en "Stage and continue" de "Vormerken und fortfahren" zh "暂存并继续" }
    staged_edits_are_gone {
        en "Nothing was changed: the staged edits are gone. They end after an hour, and when the web server restarts."
        de "Nichts wurde geändert: Die vorgemerkten Änderungen sind nicht mehr vorhanden. Sie verfallen nach einer Stunde und beim Neustart des Webservers."
        zh "未作任何更改：暂存的编辑已不存在。它们会在一小时后或 Web 服务器重启时失效。"
    }
    drop_edit { en "Discard" de "Verwerfen" zh "放弃" }
    review_staged { en "Review the staged edits" de "Vorgemerkte Änderungen prüfen" zh "查看暂存的更改" }
    staged_count(count: usize) {
        en { count: 1 => "One edit is staged and not yet in effect.", _ => "{count} edits are staged and not yet in effect." }
        de { count: 1 => "Eine Änderung ist vorgemerkt und noch nicht wirksam.", _ => "{count} Änderungen sind vorgemerkt und noch nicht wirksam." }
        zh "已暂存 {count} 项更改，尚未生效。"
    }
    rollback_in_use(change: u64) {
        en "Not possible while change {change} awaits confirmation."
        de "Nicht möglich, solange Änderung {change} auf Bestätigung wartet."
        zh "更改 {change} 等待确认期间不可用。"
    }
    test_device { en "Test the device" de "Gerät testen" zh "测试设备" }
    device_test_result(has_run: bool) {
        en { has_run: true => "The test found no fault.", false => "The test needs two online nodes and administrator rights." }
        de { has_run: true => "Der Test fand keinen Fehler.", false => "Der Test erfordert zwei aktive Knoten und Administratorrechte." }
        zh { has_run: true => "测试未发现故障。", false => "测试需要两个在线节点和管理员权限。" }
    }
    /// `strength` says whether the score is infinite, and whether it is negative.
    location_sentence(strength: (bool, bool), rsc: &str, node: &str, score: &str) {
        en { strength: (true, true) => "{rsc} never runs on {node}", (_, true) => "{rsc} avoids {node} ({score})", _ => "{rsc} prefers {node} ({score})" }
        de { strength: (true, true) => "{rsc} läuft nie auf {node}", (_, true) => "{rsc} meidet {node} ({score})", _ => "{rsc} bevorzugt {node} ({score})" }
        zh { strength: (true, true) => "{rsc} 不得在 {node} 上运行", (_, true) => "{rsc} 避开 {node}（{score}）", _ => "{rsc} 优先在 {node} 上运行（{score}）" }
    }
    colocation_sentence(strength: (bool, bool), rsc: &str, with: &str, score: &str) {
        en { strength:
            (true, false) => "{rsc} runs only with {with}", (true, true) => "{rsc} never runs with {with}",
            (false, false) => "{rsc} prefers to run with {with} ({score})", _ => "{rsc} avoids {with} ({score})",
        }
        de { strength:
            (true, false) => "{rsc} läuft nur zusammen mit {with}", (true, true) => "{rsc} läuft nie zusammen mit {with}",
            (false, false) => "{rsc} läuft bevorzugt mit {with} ({score})", _ => "{rsc} meidet {with} ({score})",
        }
        zh { strength:
            (true, false) => "{rsc} 必须与 {with} 同节点运行", (true, true) => "{rsc} 不得与 {with} 同节点运行",
            (false, false) => "{rsc} 优先与 {with} 同节点运行（{score}）", _ => "{rsc} 避开 {with}（{score}）",
        }
    }
    order_sentence(kind: &str, first: &str, then: &str) {
        en { kind: "Mandatory" => "First {first}, then {then}", _ => "First {first}, then {then} ({kind})" }
        de { kind: "Mandatory" => "Erst {first}, dann {then}", _ => "Erst {first}, dann {then} ({kind})" }
        zh { kind: "Mandatory" => "先 {first}，后 {then}", _ => "先 {first}，后 {then}（{kind}）" }
    }
    form_kind(kind: ObjectKind) {
        en { kind:
            ObjectKind::Resource => "Resource",
            ObjectKind::FenceDevice => "Fence device",
            ObjectKind::Group => "Group",
            ObjectKind::Clone => "Clone",
            ObjectKind::Location => "Location",
            ObjectKind::Colocation => "Colocation",
            ObjectKind::Order => "Order",
            ObjectKind::Properties => "Cluster properties",
        }
        de { kind:
            ObjectKind::Resource => "Ressource",
            ObjectKind::FenceDevice => "Fencing-Gerät",
            ObjectKind::Group => "Gruppe",
            ObjectKind::Clone => "Klon",
            ObjectKind::Location => "Platzierung",
            ObjectKind::Colocation => "Kolokation",
            ObjectKind::Order => "Reihenfolge",
            ObjectKind::Properties => "Cluster-Eigenschaften",
        }
        zh { kind:
            ObjectKind::Resource => "资源",
            ObjectKind::FenceDevice => "隔离设备",
            ObjectKind::Group => "组",
            ObjectKind::Clone => "克隆",
            ObjectKind::Location => "位置约束",
            ObjectKind::Colocation => "共置约束",
            ObjectKind::Order => "顺序约束",
            ObjectKind::Properties => "集群属性",
        }
    }
    /// Title of the form for a new object, and label of the button that opens it.
    form_add(kind: ObjectKind) {
        en { kind:
            ObjectKind::Resource => "Add resource",
            ObjectKind::FenceDevice => "Add fence device",
            ObjectKind::Group => "Add group",
            ObjectKind::Clone => "Add clone",
            ObjectKind::Location => "Add location constraint",
            ObjectKind::Colocation => "Add colocation constraint",
            ObjectKind::Order => "Add order constraint",
            ObjectKind::Properties => "Edit cluster properties",
        }
        de { kind:
            ObjectKind::Resource => "Ressource hinzufügen",
            ObjectKind::FenceDevice => "Fencing-Gerät hinzufügen",
            ObjectKind::Group => "Gruppe hinzufügen",
            ObjectKind::Clone => "Klon hinzufügen",
            ObjectKind::Location => "Platzierung hinzufügen",
            ObjectKind::Colocation => "Kolokation hinzufügen",
            ObjectKind::Order => "Reihenfolge hinzufügen",
            ObjectKind::Properties => "Cluster-Eigenschaften bearbeiten",
        }
        zh { kind:
            ObjectKind::Resource => "添加资源",
            ObjectKind::FenceDevice => "添加隔离设备",
            ObjectKind::Group => "添加组",
            ObjectKind::Clone => "添加克隆",
            ObjectKind::Location => "添加位置约束",
            ObjectKind::Colocation => "添加共置约束",
            ObjectKind::Order => "添加顺序约束",
            ObjectKind::Properties => "编辑集群属性",
        }
    }
    form_kind_help(kind: ObjectKind) {
        en { kind:
            ObjectKind::Resource => "A resource is a service or address that the cluster keeps running. Its agent \
                 starts, stops and monitors it. For a virtual IP address, choose IPaddr2.",
            ObjectKind::FenceDevice => "A fence device powers off a lost node, so that its resources can safely start \
                 elsewhere.",
            ObjectKind::Group => "The members of a group run on the same node. They start in order and stop in \
                 reverse order.",
            ObjectKind::Clone => "A clone runs a resource or group on several nodes at once.",
            ObjectKind::Location => "A location constraint makes a resource prefer or avoid a node.",
            ObjectKind::Colocation => "A colocation constraint keeps a resource with another resource, or away from it.",
            ObjectKind::Order => "An order constraint makes one resource wait for another.",
            ObjectKind::Properties => "These settings apply to the whole cluster. An empty field uses the default.",
        }
        de { kind:
            ObjectKind::Resource => "Eine Ressource ist ein Dienst oder eine Adresse, die der Cluster verfügbar hält. \
                 Ihr Agent startet, stoppt und überwacht sie. Wählen Sie für eine virtuelle \
                 IP-Adresse IPaddr2.",
            ObjectKind::FenceDevice => "Ein Fencing-Gerät schaltet einen ausgefallenen Knoten aus, damit seine \
                 Ressourcen gefahrlos anderswo starten können.",
            ObjectKind::Group => "Die Mitglieder einer Gruppe laufen auf demselben Knoten. Sie starten der Reihe \
                 nach und stoppen in umgekehrter Reihenfolge.",
            ObjectKind::Clone => "Ein Klon führt eine Ressource oder Gruppe auf mehreren Knoten gleichzeitig aus.",
            ObjectKind::Location => "Eine Platzierung legt fest, dass eine Ressource einen Knoten bevorzugt oder \
                 meidet.",
            ObjectKind::Colocation => "Eine Kolokation hält eine Ressource bei einer anderen Ressource oder von ihr fern.",
            ObjectKind::Order => "Eine Reihenfolge lässt eine Ressource auf eine andere warten.",
            ObjectKind::Properties => "Diese Einstellungen gelten für den ganzen Cluster. Für ein leeres Feld gilt der \
                 Standardwert.",
        }
        zh { kind:
            ObjectKind::Resource => "资源是由集群保持运行的服务或地址，由代理负责启动、停止和监控。虚拟 IP 地址请选择 IPaddr2。",
            ObjectKind::FenceDevice => "隔离设备会关闭失联节点的电源，使其资源能够安全地在其他节点上启动。",
            ObjectKind::Group => "组的成员在同一节点上运行，按顺序启动，按相反顺序停止。",
            ObjectKind::Clone => "克隆使资源或组同时在多个节点上运行。",
            ObjectKind::Location => "位置约束使资源优先选择或避开某个节点。",
            ObjectKind::Colocation => "共置约束使资源与另一资源在一起或分开运行。",
            ObjectKind::Order => "顺序约束使一个资源等待另一个资源。",
            ObjectKind::Properties => "这些设置适用于整个集群。留空的字段使用默认值。",
        }
    }
    form_section(section: FieldSection) {
        en { section:
            FieldSection::General => "General",
            FieldSection::Parameters => "Parameters",
            FieldSection::Fencing => "Targets and delays",
            FieldSection::Operations => "Operations",
            FieldSection::Meta => "Meta attributes",
            FieldSection::Properties => "Properties",
        }
        de { section:
            FieldSection::General => "Allgemein",
            FieldSection::Parameters => "Parameter",
            FieldSection::Fencing => "Ziele und Verzögerungen",
            FieldSection::Operations => "Operationen",
            FieldSection::Meta => "Meta-Attribute",
            FieldSection::Properties => "Eigenschaften",
        }
        zh { section:
            FieldSection::General => "常规",
            FieldSection::Parameters => "参数",
            FieldSection::Fencing => "目标与延迟",
            FieldSection::Operations => "操作",
            FieldSection::Meta => "元属性",
            FieldSection::Properties => "属性",
        }
    }
    /// Label of an XML attribute of an object or operation.
    form_attribute(name: &str) {
        en { name:
            "description" => "Description",
            "rsc" => "Resource",
            "node" => "Node",
            "score" => "Score",
            "role" => "Role",
            "resource-discovery" => "Resource discovery",
            "with-rsc" => "With resource",
            "rsc-role" => "Role of the resource",
            "with-rsc-role" => "Role of the other resource",
            "first" => "First",
            "then" => "Then",
            "first-action" => "First action",
            "then-action" => "Second action",
            "kind" => "Kind",
            "symmetrical" => "Stop in reverse order",
            "interval" => "Interval",
            "timeout" => "Timeout",
            "on-fail" => "On failure",
            _ => "{name}",
        }
        de { name:
            "description" => "Beschreibung",
            "rsc" => "Ressource",
            "node" => "Knoten",
            "score" => "Score",
            "role" => "Rolle",
            "resource-discovery" => "Ressourcenerkennung",
            "with-rsc" => "Mit Ressource",
            "rsc-role" => "Rolle der Ressource",
            "with-rsc-role" => "Rolle der anderen Ressource",
            "first" => "Zuerst",
            "then" => "Danach",
            "first-action" => "Erste Aktion",
            "then-action" => "Zweite Aktion",
            "kind" => "Art",
            "symmetrical" => "In umgekehrter Reihenfolge stoppen",
            "interval" => "Intervall",
            "timeout" => "Timeout",
            "on-fail" => "Bei Fehler",
            _ => "{name}",
        }
        zh { name:
            "description" => "描述",
            "rsc" => "资源",
            "node" => "节点",
            "score" => "分数",
            "role" => "角色",
            "resource-discovery" => "资源探测",
            "with-rsc" => "共置的资源",
            "rsc-role" => "资源的角色",
            "with-rsc-role" => "另一资源的角色",
            "first" => "先",
            "then" => "后",
            "first-action" => "先执行的操作",
            "then-action" => "后执行的操作",
            "kind" => "类型",
            "symmetrical" => "按相反顺序停止",
            "interval" => "间隔",
            "timeout" => "超时",
            "on-fail" => "失败时",
            _ => "{name}",
        }
    }

    form_tab_objects { en "Forms" de "Formulare" zh "表单" }
    form_tab_text { en "Text editor" de "Texteditor" zh "文本编辑器" }
    form_list_help {
        en "Add, edit or delete an object. Each change shows its effects before you commit \
             it."
        de "Fügen Sie Objekte hinzu, bearbeiten oder löschen Sie sie. Jede Änderung zeigt \
             ihre Auswirkungen, bevor Sie sie übernehmen."
        zh "添加、编辑或删除对象。每项更改在提交前都会显示其影响。"
    }
    form_constraints { en "Constraints" de "Constraints" zh "约束" }
    form_fence_devices { en "Fence devices" de "Fencing-Geräte" zh "隔离设备" }
    form_edit { en "Edit" de "Bearbeiten" zh "编辑" }
    form_delete { en "Delete" de "Löschen" zh "删除" }
    form_edit_object(id: &str) { en "Edit {id}" de "{id} bearbeiten" zh "编辑 {id}" }
    form_delete_object(id: &str) { en "Delete {id}" de "{id} löschen" zh "删除 {id}" }
    form_delete_help {
        en "The preview shows what stops, and which other objects are deleted or changed."
        de "Die Vorschau zeigt, was gestoppt wird und welche anderen Objekte gelöscht oder \
             geändert werden."
        zh "预览会显示哪些资源将停止，以及哪些其他对象将被删除或更改。"
    }
    form_choose_agent { en "Choose an agent" de "Agent auswählen" zh "选择代理" }
    form_agent_name { en "Name of the agent" de "Name des Agenten" zh "代理名称" }
    form_continue { en "Continue" de "Weiter" zh "继续" }
    form_no_metadata {
        en "The agent's description is not available on this node, so only configured \
             parameters are shown."
        de "Die Beschreibung des Agenten ist auf diesem Knoten nicht verfügbar, daher werden \
             nur konfigurierte Parameter angezeigt."
        zh "此节点上没有该代理的说明，因此仅显示已配置的参数。"
    }
    form_definition { en "Current definition" de "Aktuelle Definition" zh "当前定义" }
    form_keeps_the_rest {
        en "Rules and other settings without a field stay unchanged. To change them:"
        de "Regeln und andere Einstellungen ohne Feld bleiben unverändert. Zum Ändern:"
        zh "规则及其他没有对应字段的设置保持不变。如需更改："
    }

    form_id { en "Name" de "Name" zh "名称" }
    form_id_is_generated {
        en "If empty, a name is generated."
        de "Wenn leer, wird ein Name erzeugt."
        zh "留空则自动生成名称。"
    }
    form_members { en "Members" de "Mitglieder" zh "成员" }
    form_member { en "Member" de "Mitglied" zh "成员" }
    form_members_help {
        en "In start order. A resource that you remove from the group is kept."
        de "In Startreihenfolge. Eine aus der Gruppe entfernte Ressource bleibt erhalten."
        zh "按启动顺序排列。从组中移除的资源会保留。"
    }
    form_add_to_group { en "Add to group" de "Zu Gruppe hinzufügen" zh "添加到组" }
    form_add_to_group_help {
        en "The resource becomes the last member."
        de "Die Ressource wird das letzte Mitglied."
        zh "该资源将成为最后一个成员。"
    }
    form_cloning { en "Run on several nodes" de "Auf mehreren Knoten ausführen" zh "在多个节点上运行" }
    form_cloning_help {
        en "Creates a clone of this kind around the resource."
        de "Erstellt einen Klon dieser Art für die Ressource."
        zh "为该资源创建此类型的克隆。"
    }
    form_location_score {
        en "A positive number prefers the node, and a negative one avoids it. -INFINITY \
             means never."
        de "Eine positive Zahl bevorzugt den Knoten, eine negative meidet ihn. -INFINITY \
             bedeutet nie."
        zh "正数表示优先选择该节点，负数表示避开。-INFINITY 表示绝不。"
    }
    form_colocation_score {
        en "INFINITY means always together, and -INFINITY never. Other numbers are \
             preferences."
        de "INFINITY bedeutet immer zusammen, -INFINITY nie. Andere Zahlen sind Präferenzen."
        zh "INFINITY 表示始终在一起，-INFINITY 表示绝不。其他数值表示偏好。"
    }
    form_operations_help {
        en "Ticked operations are configured. Without a monitor, failures are not detected."
        de "Markierte Operationen werden konfiguriert. Ohne monitor werden Fehler nicht \
             erkannt."
        zh "勾选的操作会被配置。没有 monitor 操作就无法检测故障。"
    }
    form_required { en "required" de "erforderlich" zh "必填" }
    form_details { en "Details" de "Details" zh "详细信息" }
    form_more_settings(count: usize) {
        en "More settings ({count})"
        de "Weitere Einstellungen ({count})"
        zh "更多设置（{count}）"
    }
    form_default(value: &Html) -> Html {
        en "Default: {value}"
        de "Standard: {value}"
        zh "默认值：{value}"
    }
    form_default_choice(value: &str) {
        en "default ({value})"
        de "Standard ({value})"
        zh "默认（{value}）"
    }
    form_type_integer { en "A whole number." de "Eine ganze Zahl." zh "整数。" }
    form_type_duration {
        en "A time such as 30s or 5min."
        de "Eine Dauer wie 30s oder 5min."
        zh "时长，如 30s 或 5min。"
    }
    form_type_score {
        en "A whole number or INFINITY."
        de "Eine ganze Zahl oder INFINITY."
        zh "整数或 INFINITY。"
    }
    form_secret_is_set {
        en "Leave the field as it is to keep the current value."
        de "Lassen Sie das Feld unverändert, um den aktuellen Wert zu behalten."
        zh "保持此字段不变即可保留当前值。"
    }
    form_stored_secret {
        en "Stored outside the CIB. Change it with `crm resource secret`."
        de "Außerhalb der CIB gespeichert. Ändern Sie den Wert mit `crm resource secret`."
        zh "存储在 CIB 之外。请使用 `crm resource secret` 更改。"
    }
    form_shared_value {
        en "This value belongs to another object. Change it there."
        de "Dieser Wert gehört zu einem anderen Objekt. Ändern Sie ihn dort."
        zh "此值属于另一个对象，请在该对象中更改。"
    }
    form_has_control_characters {
        en "This value contains control characters. Change it with `crm configure edit`."
        de "Dieser Wert enthält Steuerzeichen. Ändern Sie ihn mit `crm configure edit`."
        zh "此值包含控制字符。请使用 `crm configure edit` 更改。"
    }
    form_has_rule {
        en "A rule also sets this, and may take precedence."
        de "Auch eine Regel setzt diesen Wert und hat möglicherweise Vorrang."
        zh "有规则也设置了此值，并可能优先生效。"
    }

    form_missing { en "Enter a value." de "Geben Sie einen Wert ein." zh "请输入值。" }
    form_invalid_id {
        en "Start with a letter, and use only letters, digits, dots, hyphens and \
             underscores."
        de "Beginnen Sie mit einem Buchstaben und verwenden Sie nur Buchstaben, Ziffern, \
             Punkte, Binde- und Unterstriche."
        zh "须以字母开头，且只能包含字母、数字、点、连字符和下划线。"
    }
    form_id_taken {
        en "This name is already in use."
        de "Dieser Name wird bereits verwendet."
        zh "此名称已被使用。"
    }
    form_not_integer {
        en "Enter a whole number."
        de "Geben Sie eine ganze Zahl ein."
        zh "请输入整数。"
    }
    form_not_duration {
        en "Enter a time such as 30s or 5min."
        de "Geben Sie eine Dauer wie 30s oder 5min ein."
        zh "请输入时长，如 30s 或 5min。"
    }
    form_not_score {
        en "Enter a whole number, INFINITY or -INFINITY."
        de "Geben Sie eine ganze Zahl, INFINITY oder -INFINITY ein."
        zh "请输入整数、INFINITY 或 -INFINITY。"
    }
    form_not_available {
        en "This choice is not available. Choose another."
        de "Diese Auswahl ist nicht verfügbar. Wählen Sie eine andere."
        zh "此选项不可用，请另选一项。"
    }
    form_expected(valid: &Html) -> Html {
        en "Expected {valid}."
        de "Erwartet: {valid}."
        zh "应为：{valid}。"
    }
    form_control_character {
        en "Remove the invisible control character."
        de "Entfernen Sie das unsichtbare Steuerzeichen."
        zh "请删除不可见的控制字符。"
    }
    form_contains_mask {
        en "****** stands for a hidden value. Clear the field, then enter the whole value."
        de "****** steht für einen verborgenen Wert. Leeren Sie das Feld und geben Sie dann \
             den ganzen Wert ein."
        zh "****** 代表隐藏的值。请先清空此字段，再输入完整的值。"
    }
    form_repeated {
        en "Choose each resource only once."
        de "Wählen Sie jede Ressource nur einmal."
        zh "每个资源只能选择一次。"
    }
    form_group_and_clone {
        en "A group cannot contain a clone. Choose one of the two."
        de "Eine Gruppe kann keinen Klon enthalten. Wählen Sie eines von beiden."
        zh "组不能包含克隆，请二选一。"
    }
    form_conflict(value: &Html) -> Html {
        en "Another user has changed this to {value}."
        de "Ein anderer Benutzer hat dies in {value} geändert."
        zh "其他用户已将此项更改为 {value}。"
    }
    form_conflict_removed {
        en "Another user has removed this value."
        de "Ein anderer Benutzer hat diesen Wert entfernt."
        zh "其他用户已删除此值。"
    }
    form_overwrite {
        en "Use my value instead"
        de "Stattdessen meinen Wert verwenden"
        zh "改用我的值"
    }
    form_vanished(fields: &str) {
        en "Another user has changed this object, so your change to {fields} no longer \
             applies."
        de "Ein anderer Benutzer hat dieses Objekt geändert, daher ist Ihre Änderung an \
             {fields} nicht mehr anwendbar."
        zh "其他用户已更改此对象，因此您对 {fields} 的更改不再适用。"
    }

    form_fill_in {
        en "To see the effects, fill in these fields:"
        de "Füllen Sie diese Felder aus, um die Auswirkungen zu sehen:"
        zh "填写以下字段即可查看影响："
    }
    form_correct_fields {
        en "Complete or correct these fields:"
        de "Ergänzen oder korrigieren Sie diese Felder:"
        zh "请补全或更正以下字段："
    }
    form_nothing_changed {
        en "Change a field to see the effects."
        de "Ändern Sie ein Feld, um die Auswirkungen zu sehen."
        zh "更改字段即可查看影响。"
    }
    form_edited_after_preview {
        en "Nothing was changed: the form was edited after the preview. Review the new \
             preview."
        de "Nichts wurde geändert: Das Formular wurde nach der Vorschau bearbeitet. Prüfen \
             Sie die neue Vorschau."
        zh "未做任何更改：表单在预览后又被编辑过。请检查新的预览。"
    }
    form_configuration_changed {
        en "Nothing was changed: the configuration has changed since the preview. Review the \
             new preview."
        de "Nichts wurde geändert: Die Konfiguration wurde seit der Vorschau geändert. \
             Prüfen Sie die neue Vorschau."
        zh "未做任何更改：配置在预览后已发生变化。请检查新的预览。"
    }
    form_input_is_kept {
        en "Your input is kept. Submit it again when the daemon is running."
        de "Ihre Eingaben bleiben erhalten. Senden Sie sie erneut, sobald der Daemon läuft."
        zh "您的输入已保留。请在守护进程运行后重新提交。"
    }
}
