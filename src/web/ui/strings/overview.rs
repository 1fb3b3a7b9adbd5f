//! UI strings for the overview.

use maud::Html;

use crate::i18n::{Locale, texts};
use systole_admin::analysis::dashboard::DashboardResourceState;

/// Services that would stop.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StoppedServices<'s> {
    One(&'s str),
    /// A list of names.
    Some(&'s str),
    /// Only the number of services.
    Many(usize),
    All,
}

texts! {
    no_quorum_headline(node: &str) {
        en "No quorum: {node} cannot reach a majority of the voters."
        de "Kein Quorum: {node} erreicht keine Mehrheit der stimmberechtigten Knoten."
        zh "未达到仲裁：{node} 无法连通多数投票节点。"
    }
    votes_reachable(online: usize, all: usize, node: &str) {
        en "{online} of {all} votes are reachable. The state of the other nodes is unknown; if \
             their web UI responds, only {node} is partitioned."
        de "{online} von {all} Stimmen erreichbar. Der Zustand der anderen Knoten ist unbekannt; \
             wenn ihre Weboberfläche antwortet, ist nur {node} vom Cluster getrennt."
        zh "{all} 票中有 {online} 票可达。其他节点状态未知；如果它们的 Web 界面有响应，则只有 {node} 因网络分区与集群断开。"
    }
    one_down(service: &str) { en "{service} is not running." de "{service} läuft nicht." zh "{service} 未运行。" }
    some_down(services: &str) { en "{services} are not running." de "{services} laufen nicht." zh "{services} 未运行。" }
    many_down(down: usize, all: usize) {
        en "{down} of {all} services are not running."
        de "{down} von {all} Diensten laufen nicht."
        zh "{all} 个服务中有 {down} 个未运行。"
    }
    the_other_runs { en "The other service is running." de "Der andere Dienst läuft." zh "另一个服务正在运行。" }
    the_others_run { en "The other services are running." de "Die anderen Dienste laufen." zh "其他服务正在运行。" }
    cluster_is_new {
        en "This cluster is new: no resources are configured yet."
        de "Dieser Cluster ist neu: Es sind noch keine Ressourcen konfiguriert."
        zh "这是新集群：尚未配置任何资源。"
    }
    no_services_enabled { en "No services are set to run." de "Es sind keine Dienste aktiviert." zh "没有设为运行的服务。" }
    one_runs(service: &str) { en "{service} is running." de "{service} läuft." zh "{service} 正在运行。" }
    all_run(count: usize) {
        en "All {count} services are running."
        de "Alle {count} Dienste laufen."
        zh "全部 {count} 个服务均在运行。"
    }
    /// The headline that names a service and its state.
    service_with_state(service: &str, state: &str) { en "{service} {state}." de "{service} {state}." zh "{service} {state}。" }
    computing_failure_forecast {
        en "Computing the node failure forecast."
        de "Die Prognose für Knotenausfälle wird berechnet."
        zh "正在计算节点故障预测。"
    }

    /// Names the node whose failure is being predicted, for [`Locale::if_it_fails`].
    named_node(node: &str) { en "{node}" de "{node}" zh " {node} " }
    one_more_node { en "one more node" de "ein weiterer Knoten" zh "再有一个节点" }
    one_of_nodes(count: usize) {
        en "one of {count} nodes"
        de "einer von {count} Knoten"
        zh " {count} 个节点中有一个"
    }
    if_it_fails(node: &str, stopped: StoppedServices<'_>) {
        en { stopped:
            StoppedServices::One(service) => "If {node} fails, {service} stops.",
            StoppedServices::Some(services) => "If {node} fails, {services} stop.",
            StoppedServices::Many(count) => "If {node} fails, {count} of them stop.",
            StoppedServices::All => "If {node} fails, they all stop.",
        }
        de { stopped:
            StoppedServices::One(service) => "Wenn {node} ausfällt, stoppt {service}.",
            StoppedServices::Some(services) => "Wenn {node} ausfällt, stoppen {services}.",
            StoppedServices::Many(count) => "Wenn {node} ausfällt, stoppen {count} davon.",
            StoppedServices::All => "Wenn {node} ausfällt, stoppen alle.",
        }
        zh { stopped:
            StoppedServices::One(service) => "如果{node}发生故障，{service} 将停止。",
            StoppedServices::Some(services) => "如果{node}发生故障，{services} 将停止。",
            StoppedServices::Many(count) => "如果{node}发生故障，其中 {count} 个将停止。",
            StoppedServices::All => "如果{node}发生故障，它们将全部停止。",
        }
    }
    tolerates_one_failure {
        en "The cluster tolerates any single node failure."
        de "Der Cluster toleriert den Ausfall eines beliebigen Knotens."
        zh "集群可容忍任意单个节点故障。"
    }
    longest_outage(service: &str, time: &str) {
        en "The longest outage would be about {time}, for {service}, plus the time to detect the \
             failure and fence the node."
        de "Die längste Unterbrechung beträfe {service} und würde etwa {time} dauern, \
             zuzüglich der Zeit für Ausfallerkennung und Fencing."
        zh "预计中断最久的是 {service}，约 {time}，另加故障检测和隔离所需的时间。"
    }
    one_needs_attention(what: &str) {
        en "{what} needs attention."
        de "{what} erfordert Eingreifen."
        zh "{what} 需要处理。"
    }
    problems_need_attention(count: usize) {
        en "{count} problems need attention."
        de "{count} Probleme erfordern Eingreifen."
        zh "有 {count} 个问题需要处理。"
    }
    what_if_one_fails { en "What if a node fails?" de "Was, wenn ein Knoten ausfällt?" zh "如果节点发生故障会怎样？" }

    needs_attention { en "Needs attention" de "Eingreifen erforderlich" zh "需要处理" }
    the_cluster { en "The cluster" de "Der Cluster" zh "集群" }
    details_prefix { en "Details:" de "Details:" zh "详情：" }

    services { en "Services" de "Dienste" zh "服务" }
    service { en "Service" de "Dienst" zh "服务" }
    count_running(count: usize) { en { count: 1 => "1 running", _ => "{count} running" } de { count: 1 => "1 läuft", _ => "{count} laufen" } zh "{count} 个运行中" }
    count_down(count: usize) {
        en "{count} down"
        de { count: 1 => "1 ausgefallen", _ => "{count} ausgefallen" }
        zh "{count} 个中断"
    }
    count_stopped(count: usize) { en "{count} stopped on purpose" de "{count} absichtlich gestoppt" zh "{count} 个主动停止" }
    more_services(count: usize) {
        en "And {count} more:"
        de { count: 1 => "Und ein weiterer:", _ => "Und {count} weitere:" }
        zh "另有 {count} 个："
    }
    all_resources { en "all resources" de "alle Ressourcen" zh "全部资源" }

    recent_events { en "Recent events" de "Letzte Ereignisse" zh "最近事件" }
    all_events { en "All events" de "Alle Ereignisse" zh "全部事件" }

    protection {
        en "Protection"
        de "Schutz"
        zh "保护机制"
    }
    fence_device(devices: &Html) -> Html {
        en "fence device: {devices}"
        de "Fence-Gerät: {devices}"
        zh "隔离设备：{devices}"
    }
    proof_of_loss(proof: &Html) -> Html {
        en "proof of loss: {proof}"
        de "Ausfallnachweis: {proof}"
        zh "失效确认：{proof}"
    }
    votes_online(online: usize, all: usize) {
        en "Votes: {online} of {all} online."
        de "Stimmen: {online} von {all} online."
        zh "票数：{online}/{all} 在线。"
    }
    nodes_online(online: usize, all: usize) { en "{online} of {all} online" de "{online} von {all} online" zh "{online}/{all} 在线" }

    getting_started { en "Getting started" de "Erste Schritte" zh "开始使用" }
    add_two_nodes {
        en "Add two more nodes"
        de "Zwei weitere Knoten hinzufügen"
        zh "再添加两个节点"
    }
    three_nodes_help {
        en "A cluster of three tolerates the loss of any one node. Each new node needs its own \
             token:"
        de "Ein Cluster aus drei Knoten toleriert den Ausfall eines beliebigen Knotens. Jeder \
             neue Knoten benötigt ein eigenes Token:"
        zh "三节点集群可容忍任意单个节点故障。每个新节点都需要单独的令牌："
    }
    run_on_new_node {
        en "On the new node, use the printed token:"
        de "Verwenden Sie auf dem neuen Knoten das ausgegebene Token:"
        zh "在新节点上使用输出的令牌："
    }
    configure_fencing {
        en "Configure fencing"
        de "Fencing konfigurieren"
        zh "配置隔离（fencing）"
    }
    or_disable_fencing {
        en "Or, if no data is shared, disable fencing:"
        de "Oder deaktivieren Sie Fencing, wenn keine Daten gemeinsam genutzt werden:"
        zh "如果没有共享数据，也可以禁用隔离："
    }
    add_virtual_ip {
        en "Add a virtual IP address"
        de "Virtuelle IP-Adresse hinzufügen"
        zh "添加虚拟 IP 地址"
    }
}

impl Locale {
    /// Returns the headline for a service and its warning state.
    pub(crate) fn service_warning_headline(
        self,
        service: &str,
        state: &DashboardResourceState,
    ) -> String {
        self.service_with_state(service, &self.resource_state(state))
    }
}
