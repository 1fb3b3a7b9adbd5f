//! UI strings for the node failure forecast.

use maud::Html;

use crate::i18n::{Locale, texts};
use crate::terms::span;
use systole_admin::analysis::forecast::Interruption;

texts! {
    same_as_text { en "As text" de "Als Text" zh "文本格式" }
    site_failure { en "Failure of a site" de "Ausfall eines Standorts" zh "站点故障" }
    real_drill { en "Real drill" de "Echter Ausfalltest" zh "真实演练" }
    run_a_drill { en "Run a drill" de "Ausfalltest ausführen" zh "执行演练" }
    forecast_timed_out {
        en "The forecast did not finish in time."
        de "Die Prognose wurde nicht rechtzeitig fertig."
        zh "预测未能按时完成。"
    }
    no_services_running {
        en "No services are running."
        de "Es laufen keine Dienste."
        zh "没有正在运行的服务。"
    }
    any_failure_loses_services {
        en "Services are lost if any node fails."
        de "Beim Ausfall eines beliebigen Knotens fallen Dienste aus."
        zh "任一节点故障都会导致服务中断。"
    }
    one_failure_loses_services(node: &str) {
        en "If {node} fails, services are lost."
        de "Beim Ausfall von {node} fallen Dienste aus."
        zh "如果 {node} 故障，会有服务中断。"
    }
    some_failures_lose_services(nodes: &str) {
        en "Services are lost if any of {nodes} fails."
        de "Dienste fallen aus, wenn einer der Knoten {nodes} ausfällt."
        zh "{nodes} 中任一节点故障都会导致服务中断。"
    }
    can_be_scrolled {
        en "Table, scrolls horizontally"
        de "Tabelle, horizontal scrollbar"
        zh "表格，可横向滚动"
    }
    fails(node: &str) { en "{node} fails" de "{node} fällt aus" zh "{node} 故障" }
    forecast_method {
        en "Simulated on a copy of the live state. Times are based on this cluster's \
             measurements."
        de "Auf einer Kopie des aktuellen Zustands simuliert. Die Zeiten beruhen auf Messungen in \
             diesem Cluster."
        zh "基于当前状态的副本模拟。时间依据此集群的实测数据。"
    }
    effect_of_each_failure { en "Effect of each node failure" de "Auswirkung jedes Knotenausfalls" zh "各节点故障的影响" }

    survives { en "survives" de "läuft weiter" zh "继续运行" }
    survives_on(nodes: &str, left: usize, before: usize) {
        en "survives on {nodes} ({left} of {before} instances)"
        de "läuft weiter auf {nodes} ({left} von {before} Instanzen)"
        zh "在 {nodes} 上继续运行（{left}/{before} 个实例）"
    }
    moves_from_to(from: &str, to: &str) {
        en "moves from {from} to {to}"
        de "wird von {from} auf {to} verschoben"
        zh "从 {from} 移动到 {to}"
    }
    is_promoted_on(nodes: &str) {
        en "is promoted on {nodes}"
        de "wird auf {nodes} hochgestuft"
        zh "在 {nodes} 上提升"
    }
    lost_unpromoted(nodes: &str) {
        en "LOST: runs on {nodes}, but no instance is promoted"
        de "AUSFALL: läuft auf {nodes}, aber keine Instanz ist hochgestuft"
        zh "中断：在 {nodes} 上运行，但没有已提升的实例"
    }
    lost_because(why: &Html) -> Html { en "LOST: {why}" de "AUSFALL: {why}" zh "中断：{why}" }
    downtime_expected(time: &str) {
        en "{time} after the loss is proven"
        de "{time} nach dem Ausfallnachweis"
        zh "确认失效后 {time}"
    }
    downtime_at_most(time: &str) {
        en "at most {time} after the loss is proven (based on operation timeouts)"
        de "höchstens {time} nach dem Ausfallnachweis (laut Timeouts)"
        zh "确认失效后最长 {time}（按超时设置计算）"
    }
}

impl Locale {
    /// Returns the predicted downtime, if it can be estimated.
    pub(crate) fn predicted_downtime(self, it: &Interruption) -> Option<String> {
        let text = match it.known {
            true => self.downtime_expected(&span::readable(it.ms?)),
            false => it
                .ms
                .map(|_| self.downtime_at_most(&span::readable(it.worst_ms)))?,
        };
        Some(text)
    }
}
