//! UI strings for the multi-cluster overview.

use maud::Html;

use crate::i18n::texts;

texts! {
    clusters { en "Clusters" de "Cluster" zh "集群" }
    cluster { en "Cluster" de "Cluster" zh "集群" }
    cluster_status { en "Status" de "Status" zh "状态" }
    checking { en "checking" de "wird geprüft" zh "正在检查" }
    not_responding_since(time: &Html) -> Html {
        en "not responding since {time}"
        de "antwortet nicht seit {time}"
        zh "自 {time} 起无响应"
    }
    /// The web server has had no response since it started.
    not_responding_since_at_least(time: &Html) -> Html {
        en "not responding since {time} or earlier"
        de "antwortet nicht seit {time} oder früher"
        zh "自 {time} 或更早起无响应"
    }
    token_rejected { en "rejects the token" de "lehnt das Token ab" zh "令牌被拒绝" }
    a_token_is_rejected {
        en "A cluster rejects its token, so its state is unknown."
        de "Ein Cluster lehnt sein Token ab, daher ist sein Zustand unbekannt."
        zh "有集群拒绝其令牌，因此状态未知。"
    }
    no_clusters {
        en "No other clusters are configured."
        de "Es sind keine weiteren Cluster konfiguriert."
        zh "未配置其他集群。"
    }
    no_cluster_down(all: usize) {
        en { all: 1 => "The cluster is not down.", _ => "None of the {all} clusters is down." }
        de { all: 1 => "Der Cluster ist nicht ausgefallen.", _ => "Keiner der {all} Cluster ist ausgefallen." }
        zh "{all} 个集群均未中断。"
    }
    clusters_are_down(down: usize, all: usize) {
        en { down: 1 => "1 of {all} clusters needs immediate attention.", _ => "{down} of {all} clusters need immediate attention." }
        de { down: 1 => "1 von {all} Clustern erfordert sofortiges Eingreifen.", _ => "{down} von {all} Clustern erfordern sofortiges Eingreifen." }
        zh "{all} 个集群中有 {down} 个需要立即处理。"
    }
    the_cluster_is_down {
        en "The cluster needs immediate attention."
        de "Der Cluster erfordert sofortiges Eingreifen."
        zh "该集群需要立即处理。"
    }
    cluster_not_responding {
        en "The cluster is not responding."
        de "Der Cluster antwortet nicht."
        zh "该集群无响应。"
    }
    clusters_not_responding(unreachable: usize, all: usize) {
        en { unreachable: 1 => "1 of {all} clusters is not responding.", _ => "{unreachable} of {all} clusters are not responding." }
        de { unreachable: 1 => "1 von {all} Clustern antwortet nicht.", _ => "{unreachable} von {all} Clustern antworten nicht." }
        zh "{all} 个集群中有 {unreachable} 个无响应。"
    }
    create_read_only_token {
        en "On a node of that cluster, create a read-only token:"
        de "Erstellen Sie auf einem Knoten des anderen Clusters ein Token mit Leserechten:"
        zh "在该集群的任一节点上创建只读令牌："
    }
    add_cluster_to_settings {
        en "Copy the file to this host, and add the cluster to /etc/systole/systole.toml:"
        de "Kopieren Sie die Datei auf diesen Host und tragen Sie den Cluster in \
             /etc/systole/systole.toml ein:"
        zh "将文件复制到本机，并将该集群添加到 /etc/systole/systole.toml："
    }
}
