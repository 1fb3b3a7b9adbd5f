# Each alert of `systole web rules` is inactive at first and then fires. Samples are one minute apart.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - series: 'systole_resource_down_seconds{job="web",instance="h1:9664",resource="db"}'
    values: '0x5 30 90 150 210'
  alert_rule_test:
  - eval_time: 6m
    alertname: SystoleServiceDown
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleServiceDown
    exp_alerts:
    - exp_labels: {job: 'web', resource: 'db', severity: 'page'}
      exp_annotations:
        summary: 'db should be running but is down'
        runbook: 'crm explain db shows the cause and a remedy'
- interval: 1m
  input_series:
  - series: 'systole_quorate{job="web",instance="h1:9664"}'
    values: '1x5 0x10'
  - series: 'systole_quorate{job="web",instance="h2:9664"}'
    values: '1x7 0x10'
  alert_rule_test:
  - eval_time: 7m
    alertname: SystoleNoQuorum
    exp_alerts: []
  - eval_time: 10m
    alertname: SystoleNoQuorum
    exp_alerts:
    - exp_labels: {job: 'web', severity: 'page'}
      exp_annotations:
        summary: 'no node of web has quorum; resources cannot be recovered'
        runbook: 'run crm cluster status on any node and start the missing voters; in a two-node cluster, see crm cluster confirm-off NODE'
- interval: 1m
  input_series:
  - series: 'systole_quorate{job="web",instance="h1:9664"}'
    values: '1x5 0x10'
  - series: 'systole_quorate{job="web",instance="h2:9664"}'
    values: '1x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleNodeCutOff
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleNodeCutOff
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'page'}
      exp_annotations:
        summary: 'h1:9664 is partitioned from the nodes that have quorum'
        runbook: 'run crm status full on that node and check its network paths; its resources are recovered on other nodes'
- interval: 1m
  input_series:
  - series: 'systole_up{job="web",instance="h1:9664"}'
    values: '1x5 0x10'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleDaemonDown
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleDaemonDown
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'page'}
      exp_annotations:
        summary: 'the daemon on h1:9664 is not responding'
        runbook: 'systemctl status systole; journalctl -u systole -n 100'
- interval: 1m
  input_series:
  - series: 'ha_cluster_pacemaker_nodes{job="web",instance="h1:9664",node="h2",status="online",type="member"}'
    values: '1x5 0x10'
  - series: 'systole_quorate{job="web",instance="h1:9664"}'
    values: '1x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleNodeLost
    exp_alerts: []
  - eval_time: 9m
    alertname: SystoleNodeLost
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h2', severity: 'page'}
      exp_annotations:
        summary: 'h2 is offline'
        runbook: 'crm explain node h2; crm history log h2'
- interval: 1m
  input_series:
  - series: 'systole_fencing_total{job="web",instance="h1:9664",node="h2",result="failed"}'
    values: '0x5 1x10'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleFencingFailed
    exp_alerts: []
  - eval_time: 7m
    alertname: SystoleFencingFailed
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h2', severity: 'page'}
      exp_annotations:
        summary: 'fencing of h2 failed; recovery of its resources is blocked'
        runbook: 'stonith_admin --history h2; only if the node is confirmed to be off: stonith_admin --confirm h2'
- interval: 1m
  input_series:
  - series: 'ha_cluster_pacemaker_resources{job="web",instance="h1:9664",node="h1",resource="db",role="started",status="failed"}'
    values: '0x5 1x10'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleResourceBlocked
    exp_alerts: []
  - eval_time: 9m
    alertname: SystoleResourceBlocked
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h1', resource: 'db', severity: 'page'}
      exp_annotations:
        summary: 'db failed on h1'
        runbook: 'crm explain db; fix the cause, then crm resource cleanup db'
- interval: 1m
  input_series:
  - series: 'systole_node_protection{job="web",instance="h1:9664",node="h1",by="nothing"}'
    values: '0x5 1x30'
  alert_rule_test:
  - eval_time: 10m
    alertname: SystoleUnprotected
    exp_alerts: []
  - eval_time: 20m
    alertname: SystoleUnprotected
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h1', severity: 'ticket'}
      exp_annotations:
        summary: 'if h1 is lost, its resources cannot be recovered'
        runbook: 'crm status full shows what is missing, under Protection of Nodes'
- interval: 1m
  input_series:
  - series: 'systole_survives_one_loss{job="web",instance="h1:9664",resource="db"}'
    values: '1x5 0x30'
  alert_rule_test:
  - eval_time: 10m
    alertname: SystoleNextLossHurts
    exp_alerts: []
  - eval_time: 25m
    alertname: SystoleNextLossHurts
    exp_alerts:
    - exp_labels: {job: 'web', resource: 'db', severity: 'ticket'}
      exp_annotations:
        summary: 'db would not survive the loss of one more node'
        runbook: 'crm drill --all-single-failures'
- interval: 1m
  input_series:
  - series: 'systole_suspicions_withdrawn_total{job="web",instance="h1:9664",peer="h2"}'
    values: '0x5 1x10'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleNearMiss
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleNearMiss
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', peer: 'h2', severity: 'ticket'}
      exp_annotations:
        summary: 'h1:9664 nearly caused an unnecessary failover'
        runbook: 'check for high load, virtual machine pauses or packet loss; profile = "wan" in systole.toml increases the timeouts'
- interval: 1m
  input_series:
  - series: 'systole_path_up{job="web",instance="h1:9664",peer="h2",address="192.0.2.2"}'
    values: '1x5 0x20'
  alert_rule_test:
  - eval_time: 8m
    alertname: SystolePathDown
    exp_alerts: []
  - eval_time: 15m
    alertname: SystolePathDown
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', peer: 'h2', address: '192.0.2.2', severity: 'ticket'}
      exp_annotations:
        summary: 'h1:9664 cannot reach h2 at 192.0.2.2'
        runbook: 'crm status full lists the network paths; repair this one to restore redundancy'
- interval: 1m
  input_series:
  - series: 'systole_node_degraded{job="web",instance="h1:9664",node="h2",cause="disk"}'
    values: '0x5 1x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleNodeDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: SystoleNodeDegraded
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h2', cause: 'disk', severity: 'ticket'}
      exp_annotations:
        summary: 'h2 is degraded (disk), so the next failover may fail'
        runbook: 'crm doctor names the cause and the remedy'
- interval: 1m
  input_series:
  - series: 'systole_disk_busy_seconds{job="web",instance="h1:9664"}'
    values: '0x5 5x20'
  alert_rule_test:
  - eval_time: 8m
    alertname: SystoleDiskSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: SystoleDiskSlow
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'ticket'}
      exp_annotations:
        summary: 'disk latency on h1:9664 is high, which delays every step of a failover'
        runbook: 'dmesg; move /var/lib/systole to another disk'
- interval: 1m
  input_series:
  - series: 'systole_repeating_actions{job="web",instance="h1:9664"}'
    values: '0x5 2x30'
  alert_rule_test:
  - eval_time: 15m
    alertname: SystoleInVain
    exp_alerts: []
  - eval_time: 25m
    alertname: SystoleInVain
    exp_alerts:
    - exp_labels: {job: 'web', severity: 'ticket'}
      exp_annotations:
        summary: 'actions are repeating without effect'
        runbook: 'crm status lists them; crm resource refresh RESOURCE probes again'
- interval: 1m
  input_series:
  - series: 'systole_certificate_expiry_timestamp_seconds{job="web",instance="h1:9664",node="h1",kind="node"}'
    values: '2592000x5 1123200x100'
  alert_rule_test:
  - eval_time: 50m
    alertname: SystoleCertificateEnds
    exp_alerts: []
  - eval_time: 75m
    alertname: SystoleCertificateEnds
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h1', kind: 'node', severity: 'ticket'}
      exp_annotations:
        summary: 'a certificate of h1 expires within two weeks'
        runbook: 'crm cluster rotate-certificate h1; then find out why automatic renewal failed'
- interval: 1m
  input_series:
  - series: 'ha_cluster_pacemaker_maintenance_mode_enabled{job="web",instance="h1:9664"}'
    values: '0x5 1x300'
  alert_rule_test:
  - eval_time: 200m
    alertname: SystoleMaintenanceForgotten
    exp_alerts: []
  - eval_time: 250m
    alertname: SystoleMaintenanceForgotten
    exp_alerts:
    - exp_labels: {job: 'web', severity: 'ticket'}
      exp_annotations:
        summary: 'web has been in maintenance mode for four hours; resources are not recovered'
        runbook: 'crm maintenance off'
- interval: 1m
  input_series:
  - series: 'up{job="web",instance="h1:9664"}'
    values: '1x5 0x10'
  - series: 'systole_up{job="web",instance="h1:9664"}'
    values: '1x5 _x10'
  - series: 'up{job="other",instance="h9:9100"}'
    values: '0x20'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleDaemonDown
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleDaemonDown
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'page'}
      exp_annotations:
        summary: 'the daemon on h1:9664 is not responding'
        runbook: 'systemctl status systole; journalctl -u systole -n 100'
- interval: 1m
  input_series:
  - series: 'systole_lease_near_misses_total{job="web",instance="h1:9664"}'
    values: '0x5 9x10'
  alert_rule_test:
  - eval_time: 5m
    alertname: SystoleNearMiss
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleNearMiss
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'ticket'}
      exp_annotations:
        summary: 'h1:9664 nearly caused an unnecessary failover'
        runbook: 'check for high load, virtual machine pauses or packet loss; profile = "wan" in systole.toml increases the timeouts'
- interval: 1m
  input_series:
  - series: 'systole_disk_sync_seconds_bucket{job="web",instance="h1:9664",le="0.1"}'
    values: '0x30'
  - series: 'systole_disk_sync_seconds_bucket{job="web",instance="h1:9664",le="0.25"}'
    values: '0x5 10+10x25'
  - series: 'systole_disk_sync_seconds_bucket{job="web",instance="h1:9664",le="+Inf"}'
    values: '0x5 10+10x25'
  alert_rule_test:
  - eval_time: 8m
    alertname: SystoleDiskSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: SystoleDiskSlow
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', severity: 'ticket'}
      exp_annotations:
        summary: 'disk latency on h1:9664 is high, which delays every step of a failover'
        runbook: 'dmesg; move /var/lib/systole to another disk'
- interval: 1m
  input_series:
  - series: 'systole_virtual_server_running{job="web",instance="h1:9664",node="h1",resource="lb"}'
    values: '1x30'
  - series: 'systole_virtual_server_quorum{job="web",instance="h1:9664",node="h1",resource="lb"}'
    values: '1x5 0x25'
  - series: 'systole_virtual_server_quorum{job="web",instance="h1:9664",node="h2",resource="lb"}'
    values: '1x7 0x23'
  - series: 'systole_virtual_server_running{job="web",instance="h1:9664",node="h1",resource="stopped"}'
    values: '0x30'
  - series: 'systole_virtual_server_quorum{job="web",instance="h1:9664",node="h1",resource="stopped"}'
    values: '0x30'
  alert_rule_test:
  - eval_time: 7m
    alertname: SystoleNoServers
    exp_alerts: []
  - eval_time: 10m
    alertname: SystoleNoServers
    exp_alerts:
    - exp_labels: {job: 'web', resource: 'lb', severity: 'page'}
      exp_annotations:
        summary: 'too few real servers of lb are available'
        runbook: 'crm explain lb lists the servers and their health check results'
- interval: 1m
  input_series:
  - series: 'systole_virtual_server_running{job="web",instance="h1:9664",node="h1",resource="lb"}'
    values: '1x30'
  - series: 'systole_real_server_up{job="web",instance="h1:9664",node="h1",resource="lb",server="10.0.0.1:80"}'
    values: '1x5 0x25'
  - series: 'systole_real_server_up{job="web",instance="h1:9664",node="h1",resource="lb",server="10.0.0.2:80"}'
    values: '1x30'
  alert_rule_test:
  - eval_time: 14m
    alertname: SystoleRealServerDown
    exp_alerts: []
  - eval_time: 17m
    alertname: SystoleRealServerDown
    exp_alerts:
    - exp_labels: {job: 'web', resource: 'lb', server: '10.0.0.1:80', severity: 'ticket'}
      exp_annotations:
        summary: 'real server 10.0.0.1:80 of lb fails its health checks on all nodes'
        runbook: 'crm explain lb shows the health check result'
- interval: 1m
  input_series:
  - series: 'systole_readiness_faults{job="web",instance="h1:9664",node="h2"}'
    values: '0x5 1x20'
  alert_rule_test:
  - eval_time: 8m
    alertname: SystoleNotReady
    exp_alerts: []
  - eval_time: 12m
    alertname: SystoleNotReady
    exp_alerts:
    - exp_labels: {job: 'web', node: 'h2', severity: 'ticket'}
      exp_annotations:
        summary: 'h2 has found a fault that may prevent a failover'
        runbook: 'crm doctor names the cause and the remedy'
- interval: 1m
  input_series:
  - series: 'systole_pair_problems{job="web",instance="h1:9664",kind="pair-peer"}'
    values: '0x5 1x20'
  alert_rule_test:
  - eval_time: 7m
    alertname: SystolePairImpaired
    exp_alerts: []
  - eval_time: 9m
    alertname: SystolePairImpaired
    exp_alerts:
    - exp_labels: {job: 'web', instance: 'h1:9664', kind: 'pair-peer', severity: 'ticket'}
      exp_annotations:
        summary: 'the pair of h1:9664 may not fail over'
        runbook: 'crm status on that host names the cause'
- interval: 1m
  input_series:
  - series: 'systole_problem_failures{job="web",instance="h1:9664",kind="service-down",subject="resource db"}'
    values: '1x5 3x5'
  alert_rule_test:
  - eval_time: 3m
    alertname: SystoleServiceKeepsFailing
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleServiceKeepsFailing
    exp_alerts:
    - exp_labels: {job: 'web', subject: 'resource db', severity: 'page'}
      exp_annotations:
        summary: 'resource db keeps failing'
        runbook: 'crm service problems names the cause'
- interval: 1m
  input_series:
  - series: 'systole_problem_failures{job="web",instance="h1:9664",kind="service-degraded",subject="resource db"}'
    values: '_x5 0x5'
  alert_rule_test:
  - eval_time: 3m
    alertname: SystoleServiceDegraded
    exp_alerts: []
  - eval_time: 8m
    alertname: SystoleServiceDegraded
    exp_alerts:
    - exp_labels: {job: 'web', subject: 'resource db', severity: 'ticket'}
      exp_annotations:
        summary: 'resource db has instances that are missing or of no use'
        runbook: 'crm service problems names the cause'
