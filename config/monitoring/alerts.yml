# Alerts for Prometheus. Each cluster is one job, whose name begins with "quorate".
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        expr: sum by (job) (quorate_raft_role{role="leader"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader, so no pin can be added or removed"
          description: Start the servers that are down. quorate-ctl doctor names them.

      - alert: QuoratePeerDown
        expr: up{job=~"quorate.*"} == 0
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
          summary: "The leader of {{ $labels.job }} does not reach {{ $value }} of the members"
          description: quorate-ctl members names them. Remove a member that will not return with quorate-ctl peers rm.

      # A counter appears with its first alarm, which increase() alone does not see.
      - alert: QuorateAlarm
        expr: increase(quorate_raft_alarms_total[1h]) > 0 or (quorate_raft_alarms_total > 0 unless quorate_raft_alarms_total offset 1h)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.code }}"
          description: The log of the peer has the details. Run quorate-ctl doctor.

      - alert: QuorateFrequentElections
        expr: sum by (job) (increase(quorate_raft_elections_won_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has changed its leader more than 5 times in 30 minutes"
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

      - alert: QuoratePinErrors
        expr: ipfscluster_pins_pin_error{job=~"quorate.*"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot store {{ $value }} of its pins"
          description: quorate-ctl status --filter pin_error shows the reasons.

      # The metric is negative if the disk informer reports the used space.
      - alert: QuorateStorageLow
        expr: ipfscluster_informer_disk{job=~"quorate.*"} >= 0 < 1e9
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
          summary: "{{ $labels.job }} is more than 10 minutes behind datacenter {{ $labels.from }}"
          description: Run quorate-ctl doctor in both datacenters.

      - alert: QuorateMirrorOrphaned
        expr: quorate_mirror_orphaned_pins > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} may have the last copies of pins that datacenter {{ $labels.from }} has lost"
          description: Run quorate-ctl mirrors.

      - alert: QuorateBackupOverdue
        expr: max by (job) (quorate_backup_overdue) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has had no good backup for two intervals"
          description: quorate-ctl doctor shows the age of the last one, and what to do.

      - alert: QuorateBackupDamaged
        expr: max by (job) (quorate_backup_damaged) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backups of {{ $labels.job }} are damaged"
          description: quorate-ctl doctor names the server, and says what to do.

      - alert: QuorateBackupFailing
        expr: max by (job, cause) (quorate_backup_failing) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The backups of {{ $labels.job }} fail, with the cause {{ $labels.cause }}"
          description: quorate-ctl doctor shows the error, and what to do.
