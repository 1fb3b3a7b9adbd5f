//! UI strings for the form that adds a service.

use crate::i18n::texts;

texts! {
    add_service { en "Add service" de "Dienst hinzufügen" zh "添加服务" }
    service_help {
        en "Runs systemd units and their addresses together on one node. Every node is checked first."
        de "Betreibt systemd-Units und ihre Adressen gemeinsam auf einem Knoten. Zuvor wird jeder Knoten geprüft."
        zh "在同一节点上运行 systemd 单元及其地址。系统会先检查每个节点。"
    }
    service_fill_in {
        en "Enter a name, and a unit or an address."
        de "Geben Sie einen Namen und eine Unit oder Adresse ein."
        zh "请输入名称，以及单元或地址。"
    }
    service_name { en "Name of the service" de "Name des Dienstes" zh "服务名称" }
    service_units { en "Units, in start order" de "Units in Startreihenfolge" zh "单元（按启动顺序）" }
    service_addresses { en "Virtual IP addresses" de "Virtuelle IP-Adressen" zh "虚拟 IP 地址" }
    service_routing_daemon { en "Routing daemon (optional)" de "Routing-Daemon (optional)" zh "路由守护进程（可选）" }
    service_check { en "Health check" de "Zustandsprüfung" zh "健康检查" }
    service_storage { en "File system (optional)" de "Dateisystem (optional)" zh "文件系统（可选）" }
    service_device { en "Device" de "Gerät" zh "设备" }
    service_directory { en "Mount point" de "Einhängepunkt" zh "挂载点" }
    service_fstype { en "File system type" de "Dateisystemtyp" zh "文件系统类型" }
}
