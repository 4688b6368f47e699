# Alerts for Prometheus. A job may have any name, and targets of other programs. A cluster is a job, or on Kubernetes a Helm release in a namespace.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: sum by (job, namespace, app_kubernetes_io_instance) (quorate_raft_role{role="leader"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ or $labels.app_kubernetes_io_instance $labels.job }} has no leader, so no pin can be added or removed"
          description: Start the servers that are down. quorate-ctl doctor names them.

      # A target that is down has no metrics that show its program. It is a peer if its job or the chart's label says so, or if it was one
      # within the last day. The last line keeps the alert firing after that day.
      - alert: QuoratePeerDown
        expr: >-
          up == 0 and ignoring (alertname, alertstate, severity) (
            up{job=~"quorate.*"}
            or up{app_kubernetes_io_name="quorate"}
            or last_over_time(quorate_peers[1d])
            or last_over_time(ALERTS{alertname="QuoratePeerDown"}[1h])
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not serve metrics"
          description: The peer is down, or has not joined a cluster. Read its log.

      - alert: QuorateMemberDisconnected
        expr: quorate_peers - quorate_peers_connected > 0 and on (job, instance) quorate_raft_role{role="leader"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ or $labels.app_kubernetes_io_instance $labels.job }} does not reach {{ $value }} of the members"
          description: quorate-ctl members names them. Remove a member that will not return with quorate-ctl peers rm.

      # A counter appears with its first alarm, which increase() alone does not see.
      - alert: QuorateAlarm
        expr: increase(quorate_raft_alarms_total[1h]) > 0 or (quorate_raft_alarms_total > 0 unless quorate_raft_alarms_total offset 1h)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.code }}"
          description: The log of the peer has the details. Run quorate-ctl doctor.

      - alert: QuorateFrequentElections
        expr: sum by (job, namespace, app_kubernetes_io_instance) (increase(quorate_raft_elections_won_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.app_kubernetes_io_instance $labels.job }} has changed its leader more than 5 times in 30 minutes"
          description: A disk or the network is slow, or a server restarts again and again.

      - alert: QuorateServerUnhealthy
        expr: quorate_raft_health{health="good"} == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not fit to lead"
          description: Its disk is slow or nearly full, or its process is overloaded.

      - alert: QuorateServerBehind
        expr: quorate_raft_follower_lag_entries > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Server {{ $labels.peer }} lacks {{ $value }} entries of the log"
          description: quorate-ctl peers raft shows its progress.

      # IPFS Cluster has the same ipfscluster_ metrics, but no quorate_peers.
      - alert: QuoratePinErrors
        expr: ipfscluster_pins_pin_error > 0 and on (job, instance) quorate_peers
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot store {{ $value }} of its pins"
          description: quorate-ctl status --filter pin_error shows the reasons.

      # The metric is negative if the disk informer reports the used space.
      - alert: QuorateStorageLow
        expr: ipfscluster_informer_disk >= 0 < 1e9 and on (job, instance) quorate_peers
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GB left for content"
          description: Raise storage_max, enlarge the disk, or add a peer.

      - alert: QuorateMirrorBehind
        expr: quorate_mirror_lag_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.app_kubernetes_io_instance $labels.job }} is more than 10 minutes behind datacenter {{ $labels.from }}"
          description: Run quorate-ctl doctor in both datacenters.

      - alert: QuorateMirrorOrphaned
        expr: quorate_mirror_orphaned_pins > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.app_kubernetes_io_instance $labels.job }} may have the last copies of pins that datacenter {{ $labels.from }} has lost"
          description: Run quorate-ctl mirrors.

      - alert: QuorateBackupOverdue
        expr: max by (job, namespace, app_kubernetes_io_instance) (quorate_backup_overdue) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.app_kubernetes_io_instance $labels.job }} has had no good backup for two intervals"
          description: quorate-ctl doctor shows the age of the last one, and what to do.

      - alert: QuorateBackupDamaged
        expr: max by (job, namespace, app_kubernetes_io_instance) (quorate_backup_damaged) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backups of {{ or $labels.app_kubernetes_io_instance $labels.job }} are damaged"
          description: quorate-ctl doctor names the server, and says what to do.

      - alert: QuorateBackupFailing
        expr: max by (job, namespace, app_kubernetes_io_instance, cause) (quorate_backup_failing) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The backups of {{ or $labels.app_kubernetes_io_instance $labels.job }} fail, with the cause {{ $labels.cause }}"
          description: quorate-ctl doctor shows the error, and what to do.
