# For `promtool test rules`. The job quorate-good has no alert, and quorate-bad has all that a cluster with a leader can have.
rule_files: [../../config/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="quorate-good",instance="a"}', values: 1+0x120 }
      - { series: 'quorate_raft_role{job="quorate-good",instance="a",role="leader"}', values: 1+0x120 }
      - { series: 'quorate_raft_role{job="quorate-good",instance="b",role="leader"}', values: 0+0x120 }
      - { series: 'quorate_peers{job="quorate-good",instance="a"}', values: 3+0x120 }
      - { series: 'quorate_peers_connected{job="quorate-good",instance="a"}', values: 3+0x120 }
      - { series: 'quorate_raft_alarms_total{job="quorate-good",instance="a",code="old"}', values: 1+0x120 }
      - { series: 'quorate_raft_elections_won_total{job="quorate-good",instance="a"}', values: 9+0x120 }
      - { series: 'quorate_raft_health{job="quorate-good",instance="a",health="good"}', values: 1+0x120 }
      - { series: 'quorate_raft_health{job="quorate-good",instance="a",health="unfit"}', values: 0+0x120 }
      - { series: 'quorate_raft_follower_lag_entries{job="quorate-good",instance="a",peer="b"}', values: 5+0x120 }
      - { series: 'ipfscluster_pins_pin_error{job="quorate-good",instance="a"}', values: 0+0x100 1+0x20 }
      - { series: 'ipfscluster_informer_disk{job="quorate-good",instance="a"}', values: 5000000000+0x120 }
      - { series: 'ipfscluster_informer_disk{job="quorate-good",instance="b"}', values: -5000+0x120 }
      - { series: 'quorate_mirror_lag_seconds{job="quorate-good",instance="a",from="dc2"}', values: 1+0x120 }
      - { series: 'quorate_mirror_orphaned_pins{job="quorate-good",instance="a",from="dc2"}', values: 0+0x120 }
      - { series: 'quorate_backup_damaged{job="quorate-good",instance="a"}', values: 0+0x120 }
      - { series: 'quorate_backup_overdue{job="quorate-good",instance="a"}', values: 0+0x117 1+0x3 }
      - { series: 'quorate_backup_failing{job="quorate-good",instance="a",cause="target"}', values: 0+0x117 1+0x3 }

      - { series: 'up{job="quorate-bad",instance="b"}', values: 0+0x120 }
      - { series: 'quorate_raft_role{job="quorate-bad",instance="a",role="leader"}', values: 1+0x120 }
      - { series: 'quorate_peers{job="quorate-bad",instance="a"}', values: 3+0x120 }
      - { series: 'quorate_peers_connected{job="quorate-bad",instance="a"}', values: 2+0x120 }
      - { series: 'quorate_raft_alarms_total{job="quorate-bad",instance="a",code="new"}', values: _x100 1+0x20 }
      - { series: 'quorate_raft_elections_won_total{job="quorate-bad",instance="a"}', values: 0+1x120 }
      - { series: 'quorate_raft_health{job="quorate-bad",instance="a",health="good"}', values: 0+0x120 }
      - { series: 'quorate_raft_follower_lag_entries{job="quorate-bad",instance="a",peer="b"}', values: 0+1000x120 }
      - { series: 'ipfscluster_pins_pin_error{job="quorate-bad",instance="a"}', values: 1+0x120 }
      - { series: 'ipfscluster_informer_disk{job="quorate-bad",instance="a"}', values: 0+0x120 }
      - { series: 'quorate_mirror_lag_seconds{job="quorate-bad",instance="a",from="dc2"}', values: 0+60x120 }
      - { series: 'quorate_mirror_orphaned_pins{job="quorate-bad",instance="a",from="dc2"}', values: 2+0x120 }
      - { series: 'quorate_backup_damaged{job="quorate-bad",instance="a"}', values: 1+0x120 }
      - { series: 'quorate_backup_overdue{job="quorate-bad",instance="a"}', values: 1+0x120 }
      - { series: 'quorate_backup_failing{job="quorate-bad",instance="a",cause="target"}', values: 1+0x120 }

      - { series: 'quorate_raft_role{job="quorate-leaderless",instance="a",role="leader"}', values: 0+0x120 }
      - { series: 'quorate_raft_role{job="quorate-leaderless",instance="a",role="follower"}', values: 1+0x120 }
    promql_expr_test:
      - expr: count by (job, alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{job="quorate-leaderless",alertname="QuorateNoLeader"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuoratePeerDown"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateMemberDisconnected"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateAlarm"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateFrequentElections"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateServerUnhealthy"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateServerBehind"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuoratePinErrors"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateStorageLow"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateMirrorBehind"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateMirrorOrphaned"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateBackupOverdue"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateBackupDamaged"}', value: 1 }
          - { labels: '{job="quorate-bad",alertname="QuorateBackupFailing"}', value: 1 }

  # One job for all pods: two releases of the chart, a peer without the chart's labels, and IPFS Cluster.
  - interval: 1m
    input_series:
      - {
          series: 'quorate_peers{job="kubernetes-pods",instance="a",namespace="n",app_kubernetes_io_instance="one"}',
          values: 3+0x60,
        }
      - {
          series: 'quorate_raft_role{job="kubernetes-pods",instance="a",namespace="n",app_kubernetes_io_instance="one",role="leader"}',
          values: 1+0x60,
        }
      - {
          series: 'ipfscluster_pins_pin_error{job="kubernetes-pods",instance="a",namespace="n",app_kubernetes_io_instance="one"}',
          values: 1+0x60,
        }
      - {
          series: 'ipfscluster_informer_disk{job="kubernetes-pods",instance="a",namespace="n",app_kubernetes_io_instance="one"}',
          values: 0+0x60,
        }
      - {
          series: 'quorate_raft_role{job="kubernetes-pods",instance="b",namespace="n",app_kubernetes_io_instance="two",role="leader"}',
          values: 0+0x60,
        }
      - { series: 'up{job="kubernetes-pods",instance="never-up",app_kubernetes_io_name="quorate"}', values: 0+0x60 }
      - { series: 'up{job="kubernetes-pods",instance="plain"}', values: 1+0x10 0+0x1600 }
      - { series: 'quorate_peers{job="kubernetes-pods",instance="plain"}', values: 3+0x10 stale }
      - { series: 'up{job="kubernetes-pods",instance="other"}', values: 0+0x1600 }
      - { series: 'ipfscluster_pins_pin_error{job="kubernetes-pods",instance="other"}', values: 1+0x60 }
      - { series: 'ipfscluster_informer_disk{job="kubernetes-pods",instance="other"}', values: 0+0x60 }
    promql_expr_test:
      - expr: count by (instance, app_kubernetes_io_instance, alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{instance="a",app_kubernetes_io_instance="one",alertname="QuoratePinErrors"}', value: 1 }
          - { labels: '{instance="a",app_kubernetes_io_instance="one",alertname="QuorateStorageLow"}', value: 1 }
          - { labels: '{app_kubernetes_io_instance="two",alertname="QuorateNoLeader"}', value: 1 }
          - { labels: '{instance="never-up",alertname="QuoratePeerDown"}', value: 1 }
          - { labels: '{instance="plain",alertname="QuoratePeerDown"}', value: 1 }
      - expr: count by (instance, alertname) (ALERTS{alertstate="firing"})
        eval_time: 26h
        exp_samples:
          - { labels: '{instance="plain",alertname="QuoratePeerDown"}', value: 1 }
