//! UI strings for virtual servers and VRRP.

use maud::Html;

use crate::i18n::texts;

texts! {
    real_servers { en "Real servers" de "Real-Server" zh "真实服务器" }
    server { en "Server" de "Server" zh "服务器" }
    seen_from_node(node: &Html) -> Html { en "From {node}" de "Von {node} aus" zh "{node} 视角" }
    server_quorum { en "Quorum" de "Quorum" zh "仲裁" }
    has_quorum { en "yes" de "ja" zh "已达到" }
    no_quorum_of_servers { en "no" de "nein" zh "未达到" }
    using_sorry_server(at: &str) { en "no, using sorry server {at}" de "nein, Sorry-Server {at} aktiv" zh "未达到，使用备用服务器 {at}" }
    vrrp_state(state: &str, time: &str, priority: u8) {
        en "{state} for {time}, priority {priority}"
        de "{state} seit {time}, Priorität {priority}"
        zh "{state}，已持续 {time}，优先级 {priority}"
    }
    vrrp_master { en "Master" de "Master" zh "主路由器" }
    with_priority(address: &str, priority: u8) {
        en "{address}, priority {priority}"
        de "{address}, Priorität {priority}"
        zh "{address}，优先级 {priority}"
    }
}
