# Alert rules for a Systole cluster: `systole web rules` prints the rules of the installed release. Use one job per cluster.
# Severity page needs immediate attention; severity ticket can wait.
groups:
  - name: systole
    rules:
      - alert: SystoleServiceDown
        expr: max by (job, resource) (systole_resource_down_seconds) > 60
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.resource }} should be running but is down'
          runbook: 'crm explain {{ $labels.resource }} shows the cause and a remedy'
      - alert: SystoleServiceKeepsFailing
        expr: max by (job, subject) (systole_problem_failures) > 2
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.subject }} keeps failing'
          runbook: 'crm service problems names the cause'
      - alert: SystoleServiceDegraded
        expr: max by (job, subject) (systole_problem_failures{kind="service-degraded"}) >= 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.subject }} has instances that are missing or of no use'
          runbook: 'crm service problems names the cause'
      - alert: SystoleNoQuorum
        expr: max by (job) (systole_quorate) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: 'no node of {{ $labels.job }} has quorum; resources cannot be recovered'
          runbook: 'run crm cluster status on any node and start the missing voters; in a two-node cluster, see crm cluster confirm-off NODE'
      - alert: SystoleNodeCutOff
        expr: (systole_quorate == 0) and on (job) (max by (job) (systole_quorate) == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} is partitioned from the nodes that have quorum'
          runbook: 'run crm status full on that node and check its network paths; its resources are recovered on other nodes'
      - alert: SystoleDaemonDown
        expr: (systole_up == 0) or ((up == 0) and on (job, instance) last_over_time(systole_up[7d]))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'the daemon on {{ $labels.instance }} is not responding'
          runbook: 'systemctl status systole; journalctl -u systole -n 100'
      - alert: SystoleNodeLost
        expr: max by (job, node) ((ha_cluster_pacemaker_nodes{status="online"} == 0) and on (job, instance) (systole_quorate == 1)) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.node }} is offline'
          runbook: 'crm explain node {{ $labels.node }}; crm history log {{ $labels.node }}'
      - alert: SystoleFencingFailed
        expr: sum by (job, node) (increase(systole_fencing_total{result="failed"}[15m])) > 0
        labels: {severity: page}
        annotations:
          summary: 'fencing of {{ $labels.node }} failed; recovery of its resources is blocked'
          runbook: 'stonith_admin --history {{ $labels.node }}; only if the node is confirmed to be off: stonith_admin --confirm {{ $labels.node }}'
      - alert: SystoleResourceBlocked
        expr: max by (job, node, resource) (ha_cluster_pacemaker_resources{status=~"failed|blocked"}) == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.resource }} failed on {{ $labels.node }}'
          runbook: 'crm explain {{ $labels.resource }}; fix the cause, then crm resource cleanup {{ $labels.resource }}'
      - alert: SystoleNoServers
        expr: (max by (job, resource) (systole_virtual_server_quorum) == 0) and on (job, resource) (max by (job, resource) (systole_virtual_server_running) == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'too few real servers of {{ $labels.resource }} are available'
          runbook: 'crm explain {{ $labels.resource }} lists the servers and their health check results'
      - alert: SystoleUnprotected
        expr: max by (job, node) (systole_node_protection{by="nothing"}) == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'if {{ $labels.node }} is lost, its resources cannot be recovered'
          runbook: 'crm status full shows what is missing, under Protection of Nodes'
      - alert: SystoleNotReady
        expr: max by (job, node) (systole_readiness_faults) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.node }} has found a fault that may prevent a failover'
          runbook: 'crm doctor names the cause and the remedy'
      - alert: SystolePairImpaired
        expr: systole_pair_problems > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: 'the pair of {{ $labels.instance }} may not fail over'
          runbook: 'crm status on that host names the cause'
      - alert: SystoleNextLossHurts
        expr: min by (job, resource) (systole_survives_one_loss) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.resource }} would not survive the loss of one more node'
          runbook: 'crm drill --all-single-failures'
      - alert: SystoleNearMiss
        expr: (increase(systole_lease_near_misses_total[1h]) > 3) or (increase(systole_suspicions_withdrawn_total[1h]) > 0)
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} nearly caused an unnecessary failover'
          runbook: 'check for high load, virtual machine pauses or packet loss; profile = "wan" in systole.toml increases the timeouts'
      - alert: SystolePathDown
        expr: min by (job, instance, peer, address) (systole_path_up) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot reach {{ $labels.peer }} at {{ $labels.address }}'
          runbook: 'crm status full lists the network paths; repair this one to restore redundancy'
      - alert: SystoleNodeDegraded
        expr: max by (job, node, cause) (systole_node_degraded) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.node }} is degraded ({{ $labels.cause }}), so the next failover may fail'
          runbook: 'crm doctor names the cause and the remedy'
      - alert: SystoleDiskSlow
        expr: (histogram_quantile(0.99, sum by (job, instance, le) (rate(systole_disk_sync_seconds_bucket[5m]))) > 0.1) or (systole_disk_busy_seconds > 1)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'disk latency on {{ $labels.instance }} is high, which delays every step of a failover'
          runbook: 'dmesg; move /var/lib/systole to another disk'
      - alert: SystoleRealServerDown
        expr: (max by (job, resource, server) (systole_real_server_up) == 0) and on (job, resource) (max by (job, resource) (systole_virtual_server_running) == 1)
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'real server {{ $labels.server }} of {{ $labels.resource }} fails its health checks on all nodes'
          runbook: 'crm explain {{ $labels.resource }} shows the health check result'
      - alert: SystoleInVain
        expr: max by (job) (systole_repeating_actions) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: 'actions are repeating without effect'
          runbook: 'crm status lists them; crm resource refresh RESOURCE probes again'
      - alert: SystoleCertificateEnds
        expr: (min by (job, node, kind) (systole_certificate_expiry_timestamp_seconds) - time()) / 86400 < 14
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'a certificate of {{ $labels.node }} expires within two weeks'
          runbook: 'crm cluster rotate-certificate {{ $labels.node }}; then find out why automatic renewal failed'
      - alert: SystoleMaintenanceForgotten
        expr: max by (job) (ha_cluster_pacemaker_maintenance_mode_enabled) == 1
        for: 4h
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.job }} has been in maintenance mode for four hours; resources are not recovered'
          runbook: 'crm maintenance off'
