# Each alert fires on the metrics that it is meant for, and none on those of a healthy cluster: promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster
    interval: 15s
    input_series:
      - { series: 'up{job="quorate-etcd",cluster="c",instance="a"}', values: "1x60" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="a",leader_id="1"}', values: "1x60" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="b",leader_id="1"}', values: "1x60" }
      - { series: 'etcd_server_is_leader{job="quorate-etcd",cluster="c",instance="a"}', values: "1x60" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="a"}', values: "7x60" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="b"}', values: "7x60" }
      - { series: 'raft_election_attempts_total{job="quorate-etcd",cluster="c",instance="a"}', values: "0x20 1x40" }
      - { series: 'quorate_peer_last_contact_seconds{job="quorate-etcd",cluster="c",instance="a",peer="2",direction="in"}', values: "0.05x60" }
      - { series: 'quorate_cert_expiry_timestamp_seconds{job="quorate-etcd",cluster="c",instance="a",file="a.pem"}', values: "5000000x60" }
      - { series: 'grpc_server_handled_total{job="quorate-etcd",cluster="c",instance="a",grpc_code="OK"}', values: "0+100x60" }
      - { series: 'grpc_server_handled_total{job="quorate-etcd",cluster="c",instance="a",grpc_code="Unavailable"}', values: "0x60" }
      - { series: 'quorate_event_loop_stall_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0.01x60" }
      - { series: 'quorate_election_timeout_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0.15x60" }
      - { series: 'etcd_server_has_leader{job="quorate-etcd",cluster="c",instance="a"}', values: "1x60" }
      - { series: 'quorate_archive_lag_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "420x60" }
      - { series: 'quorate_archive_lag_limit_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "600x60" }
      - { series: 'quorate_archive_lease_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0 19x59" }
      - { series: 'quorate_archive_outage_limit_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "30x60" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }

  - name: members that are lost, cut off, or campaign
    interval: 15s
    input_series:
      - { series: 'up{job="quorate-etcd",cluster="c",instance="c"}', values: "0x60" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="a",leader_id="1"}', values: "1x60" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="b",leader_id="0"}', values: "1x60" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="a"}', values: "7x60" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="b"}', values: "7+1x60" }
      - { series: 'raft_election_attempts_total{job="quorate-etcd",cluster="c",instance="b"}', values: "0+1x60" }
      - { series: 'quorate_peer_last_contact_seconds{job="quorate-etcd",cluster="c",instance="a",peer="2",direction="in"}', values: "0+15x60" }
      - { series: 'quorate_peer_replication_lag_entries{job="quorate-etcd",cluster="c",instance="a",To="2"}', values: "20000x60" }
      - { series: 'raft_election_duration_seconds_count{job="quorate-etcd",cluster="c",instance="a"}', values: "0x20 2x40" }
      - { series: 'raft_election_duration_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",le="1"}', values: "0x20 1x40" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="QuorateMemberDown"}', value: 1 }
          - { labels: '{alertname="QuorateNoLeader"}', value: 1 }
          - { labels: '{alertname="QuorateMembersDisagree"}', value: 1 }
          - { labels: '{alertname="QuorateTermsDiffer"}', value: 1 }
          - { labels: '{alertname="QuorateElectionStorm"}', value: 1 }
          - { labels: '{alertname="QuorateElectionSlow"}', value: 1 }
          - { labels: '{alertname="QuorateLinkSilent"}', value: 1 }
          - { labels: '{alertname="QuorateMemberLags"}', value: 1 }

  - name: a member that is slow, and calls that fail
    interval: 15s
    input_series:
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="a",leader_id="1"}', values: "1x60" }
      - { series: 'etcd_server_is_leader{job="quorate-etcd",cluster="c",instance="a"}', values: "1x60" }
      - { series: 'etcd_server_heartbeat_send_failures_total{job="quorate-etcd",cluster="c",instance="a"}', values: "0+2x60" }
      - { series: 'quorate_event_loop_stall_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0.4x60" }
      - { series: 'quorate_election_timeout_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0.15x60" }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",le="0.064"}', values: "0x60" }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",le="0.256"}', values: "0+10x60" }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",le="+Inf"}', values: "0+10x60" }
      - { series: 'grpc_server_handling_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",grpc_type="unary",grpc_method="Put",le="0.5"}', values: "0x60" }
      - { series: 'grpc_server_handling_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",grpc_type="unary",grpc_method="Put",le="1"}', values: "0+10x60" }
      - { series: 'grpc_server_handling_seconds_bucket{job="quorate-etcd",cluster="c",instance="a",grpc_type="unary",grpc_method="Put",le="+Inf"}', values: "0+10x60" }
      - { series: 'grpc_server_handled_total{job="quorate-etcd",cluster="c",instance="a",grpc_code="OK"}', values: "0+100x60" }
      - { series: 'grpc_server_handled_total{job="quorate-etcd",cluster="c",instance="a",grpc_code="Unavailable"}', values: "0+3x60" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="QuorateLeaderLate"}', value: 1 }
          - { labels: '{alertname="QuorateStalls"}', value: 1 }
          - { labels: '{alertname="QuorateDiskSlow"}', value: 1 }
          - { labels: '{alertname="QuorateRequestsSlow"}', value: 1 }
          - { labels: '{alertname="QuorateCallsFail"}', value: 1 }
          - { labels: '{alertname="QuorateBudgetBurns"}', value: 1 }

  - name: limits that are near, and data that differ
    interval: 15s
    input_series:
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="a",leader_id="1"}', values: "1x60" }
      - { series: 'quorate_member_hash_mismatch{job="quorate-etcd",cluster="c",instance="a",member="2"}', values: "1x60" }
      - { series: 'etcd_debugging_server_alarms{job="quorate-etcd",cluster="c",instance="a",server_id="1",alarm_type="NOSPACE"}', values: "1x60" }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate-etcd",cluster="c",instance="a"}', values: "90x60" }
      - { series: 'quorate_backups_total{job="quorate-etcd",cluster="c",instance="a",result="failed"}', values: "0+1x60" }
      - { series: 'etcd_server_quota_backend_bytes{job="quorate-etcd",cluster="c",instance="a"}', values: "100x60" }
      - { series: 'quorate_peer_clock_offset_seconds{job="quorate-etcd",cluster="c",instance="a",To="2"}', values: "-0.2x60" }
      - { series: 'quorate_cert_expiry_timestamp_seconds{job="quorate-etcd",cluster="c",instance="a",file="a.pem"}', values: "86400x60" }
      - { series: 'quorate_event_loop_stall_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0x50 9x3" }
      - { series: 'quorate_election_timeout_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "0.15x60" }
      - { series: 'process_resident_memory_bytes{job="quorate-etcd",cluster="c",instance="a"}', values: "90x60" }
      - { series: 'quorate_memory_limit_bytes{job="quorate-etcd",cluster="c",instance="a"}', values: "100x60" }
      - { series: 'quorate_identity_conflicts_total{job="quorate-etcd",cluster="c",instance="a"}', values: "0+2x60" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="QuoratePaused"}', value: 1 }
          - { labels: '{alertname="QuorateDataDiffer"}', value: 1 }
          - { labels: '{alertname="QuorateNoSpace"}', value: 1 }
          - { labels: '{alertname="QuorateQuotaLow"}', value: 1 }
          - { labels: '{alertname="QuorateBackupFailed"}', value: 1 }
          - { labels: '{alertname="QuorateIdentityConflict"}', value: 1 }
          - { labels: '{alertname="QuorateClockOffset"}', value: 1 }
          - { labels: '{alertname="QuorateCertificateEnds"}', value: 1 }
          - { labels: '{alertname="QuorateMemoryHigh"}', value: 1 }

  - name: small and large volumes that fill, and a large one that is only well used
    interval: 1m
    input_series:
      - { series: 'quorate_volume_size_bytes{job="quorate-etcd",cluster="c",instance="small",path="/data"}', values: "67108864x20" }
      - { series: 'quorate_volume_free_bytes{job="quorate-etcd",cluster="c",instance="small",path="/data"}', values: "10485760x20" }
      - { series: 'quorate_volume_reserved_bytes{job="quorate-etcd",cluster="c",instance="small",path="/data"}', values: "4194304x20" }
      - { series: 'quorate_volume_size_bytes{job="quorate-etcd",cluster="c",instance="large",path="/data"}', values: "1073741824000x20" }
      - { series: 'quorate_volume_free_bytes{job="quorate-etcd",cluster="c",instance="large",path="/data"}', values: "943718400x20" }
      - { series: 'quorate_volume_reserved_bytes{job="quorate-etcd",cluster="c",instance="large",path="/data"}', values: "62914560x20" }
      - { series: 'quorate_volume_size_bytes{job="quorate-etcd",cluster="c",instance="filling",path="/data"}', values: "1073741824000x20" }
      - { series: 'quorate_volume_free_bytes{job="quorate-etcd",cluster="c",instance="filling",path="/data"}', values: "107374182400-1073741824x20" }
      - { series: 'quorate_volume_reserved_bytes{job="quorate-etcd",cluster="c",instance="filling",path="/data"}', values: "67108864x20" }
      - { series: 'quorate_volume_size_bytes{job="quorate-etcd",cluster="c",instance="steady",path="/data"}', values: "1073741824000x20" }
      - { series: 'quorate_volume_free_bytes{job="quorate-etcd",cluster="c",instance="steady",path="/data"}', values: "107374182400x20" }
      - { series: 'quorate_volume_reserved_bytes{job="quorate-etcd",cluster="c",instance="steady",path="/data"}', values: "67108864x20" }
      - { series: 'quorate_volume_size_bytes{job="quorate-etcd",cluster="c",instance="roomy",path="/data"}', values: "67108864x20" }
      - { series: 'quorate_volume_free_bytes{job="quorate-etcd",cluster="c",instance="roomy",path="/data"}', values: "31457280x20" }
      - { series: 'quorate_volume_reserved_bytes{job="quorate-etcd",cluster="c",instance="roomy",path="/data"}', values: "4194304x20" }
      - { series: 'quorate_volume_full{job="quorate-etcd",cluster="c",instance="small"}', values: "0x20" }
      - { series: 'quorate_volume_full{job="quorate-etcd",cluster="c",instance="full"}', values: "1x20" }
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="QuorateVolumeLow",instance="small"}', value: 1 }
          - { labels: '{alertname="QuorateVolumeLow",instance="large"}', value: 1 }
          - { labels: '{alertname="QuorateVolumeLow",instance="filling"}', value: 1 }
          - { labels: '{alertname="QuorateVolumeFull",instance="full"}', value: 1 }

  - name: a member that was isolated, and forgotten
    interval: 1m
    input_series:
      - { series: 'quorate_isolated{job="quorate-etcd",cluster="c",instance="b"}', values: "1x70" }
      - { series: 'quorate_isolated{job="quorate-etcd",cluster="c",instance="a"}', values: "0x70" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="a",leader_id="1"}', values: "1x70" }
      - { series: 'quorate_leader_info{job="quorate-etcd",cluster="c",instance="b",leader_id="0"}', values: "1x70" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="a"}', values: "8x70" }
      - { series: 'raft_term{job="quorate-etcd",cluster="c",instance="b"}', values: "7x70" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="QuorateIsolated"}', value: 1 }

  - name: an archive that is not written, at a member that takes part and at an isolated one
    interval: 15s
    input_series:
      - { series: 'etcd_server_has_leader{job="quorate-etcd",cluster="c",instance="a"}', values: "1x60" }
      - { series: 'quorate_isolated{job="quorate-etcd",cluster="c",instance="a"}', values: "0x60" }
      - { series: 'quorate_archive_lag_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "3x20 15+15x39" }
      - { series: 'quorate_archive_lag_limit_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "5x60" }
      - { series: 'quorate_archive_lease_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "25x20 9 0x38" }
      - { series: 'quorate_archive_outage_limit_seconds{job="quorate-etcd",cluster="c",instance="a"}', values: "30x60" }
      - { series: 'etcd_server_has_leader{job="quorate-etcd",cluster="c",instance="b"}', values: "0x60" }
      - { series: 'quorate_isolated{job="quorate-etcd",cluster="c",instance="b"}', values: "1x60" }
      - { series: 'quorate_archive_lag_seconds{job="quorate-etcd",cluster="c",instance="b"}', values: "100+15x60" }
      - { series: 'quorate_archive_lag_limit_seconds{job="quorate-etcd",cluster="c",instance="b"}', values: "5x60" }
      - { series: 'quorate_archive_lease_seconds{job="quorate-etcd",cluster="c",instance="b"}', values: "0x60" }
      - { series: 'quorate_archive_outage_limit_seconds{job="quorate-etcd",cluster="c",instance="b"}', values: "30x60" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 5m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="QuorateArchiveBehind"}', value: 1 }
          - { labels: '{alertname="QuorateArchiveLeaseEnds"}', value: 1 }

  - name: a schedule that fails once, and one that keeps failing
    interval: 1m
    input_series:
      - { series: 'quorate_schedule_failing{job="app",cluster="c",instance="a",schedule="mail"}', values: "0 1 0x8" }
      - { series: 'quorate_schedule_failing{job="app",cluster="c",instance="a",schedule="invoices"}', values: "0 1x9" }
    promql_expr_test:
      - expr: 'count by (alertname, schedule) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="QuorateScheduleFails",schedule="invoices"}', value: 1 }

  - name: schedules without a success, with an old and a new pause, and a member with old records
    interval: 1m
    input_series:
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="a"}', values: "1x30" }
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="b"}', values: "0x30" }
      - { series: 'quorate_schedule_success_deadline_timestamp_seconds{job="app",cluster="c",instance="a",schedule="broken"}', values: "120x30" }
      - { series: 'quorate_schedule_success_deadline_timestamp_seconds{job="app",cluster="c",instance="a",schedule="healthy"}', values: "120+60x30" }
      - { series: 'quorate_schedule_success_deadline_timestamp_seconds{job="app",cluster="c",instance="b",schedule="healthy"}', values: "120x30" }
      - { series: 'quorate_schedule_success_deadline_timestamp_seconds{job="app",cluster="c",instance="a",schedule="recovered"}', values: "120x9 3600x20" }
      - { series: 'quorate_schedule_success_deadline_timestamp_seconds{job="app",cluster="c",instance="b",schedule="removed"}', values: "120x30" }
      - { series: 'quorate_schedule_paused{job="app",cluster="c",instance="a",schedule="forgotten"}', values: "1x30" }
      - { series: 'quorate_schedule_next_slot_timestamp_seconds{job="app",cluster="c",instance="a",schedule="forgotten"}', values: "-90000x30" }
      - { series: 'quorate_schedule_paused{job="app",cluster="c",instance="a",schedule="recent"}', values: "1x30" }
      - { series: 'quorate_schedule_next_slot_timestamp_seconds{job="app",cluster="c",instance="a",schedule="recent"}', values: "-3600x30" }
      - { series: 'quorate_schedule_paused{job="app",cluster="c",instance="a",schedule="resumed"}', values: "0x30" }
      - { series: 'quorate_schedule_next_slot_timestamp_seconds{job="app",cluster="c",instance="a",schedule="resumed"}', values: "-90000x30" }
      - { series: 'quorate_schedule_paused{job="app",cluster="c",instance="b",schedule="resumed"}', values: "1x30" }
      - { series: 'quorate_schedule_next_slot_timestamp_seconds{job="app",cluster="c",instance="b",schedule="resumed"}', values: "-90000x30" }
    promql_expr_test:
      - expr: 'count by (alertname, schedule) (ALERTS{alertstate="firing",alertname=~"QuorateSchedule.*"})'
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="QuorateScheduleNoSuccess",schedule="broken"}', value: 1 }
          - { labels: '{alertname="QuorateSchedulePaused",schedule="forgotten"}', value: 1 }

  - name: long holds with and without a waiter on another replica, and a lost hold
    interval: 1m
    input_series:
      - { series: 'quorate_lock_oldest_hold_seconds{job="app",cluster="c",instance="a",kind="mutex"}', values: "0+60x30" }
      - { series: 'quorate_lock_oldest_wait_seconds{job="app",cluster="c",instance="b",kind="mutex"}', values: "0+60x30" }
      - { series: 'quorate_lock_oldest_hold_seconds{job="app",cluster="c",instance="a",kind="semaphore"}', values: "0+60x30" }
      - { series: 'quorate_lock_oldest_wait_seconds{job="app",cluster="c",instance="b",kind="semaphore"}', values: "2x30" }
      - { series: 'quorate_lock_oldest_hold_seconds{job="app",cluster="c",instance="a",kind="singleton"}', values: "0+60x30" }
      - { series: 'quorate_lock_oldest_wait_seconds{job="app",cluster="c",instance="b",kind="singleton"}', values: "0+60x30" }
      - { series: 'quorate_lock_lost_total{job="app",cluster="c",instance="a",kind="lock"}', values: "0x14 1x15" }
      - { series: 'quorate_lock_lost_total{job="app",cluster="c",instance="a",kind="mutex"}', values: "3x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="QuorateLockHeldLong",kind="mutex"}', value: 1 }
          - { labels: '{alertname="QuorateHoldsLost",kind="lock"}', value: 1 }

  - name: shards that stay unheld, that move in a deploy, and members with old keys
    interval: 1m
    input_series:
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="a"}', values: "1x30" }
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="b"}', values: "0x30" }
      - { series: 'quorate_shards_unheld{job="app",cluster="c",instance="a",name="stuck"}', values: "0x9 3x20" }
      - { series: 'quorate_shards_unheld{job="app",cluster="c",instance="b",name="stuck"}', values: "0x30" }
      - { series: 'quorate_shards_unheld{job="app",cluster="c",instance="a",name="moving"}', values: "0x9 16 16 0 16 16 0 16 16 0x12" }
      - { series: 'quorate_shards_unheld{job="app",cluster="c",instance="b",name="removed"}', values: "5x30" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing",alertname="QuorateShardsUnheld"}', eval_time: 14m, exp_samples: [] }
      - expr: 'count by (name) (ALERTS{alertstate="firing",alertname="QuorateShardsUnheld"})'
        eval_time: 17m
        exp_samples:
          - { labels: '{name="stuck"}', value: 1 }

  - name: machines with a stopped replica, a large state, three deploys and the former format, and a member with old data
    interval: 1m
    input_series:
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="a"}', values: "1x40" }
      - { series: 'etcd_server_has_leader{job="app",cluster="c",instance="b"}', values: "0x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="seats",problem="stopped-wrong-version",replica="x"}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="b",machine="repaired",problem="stopped-other",replica="x"}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="orders",problem="near-limit",replica=""}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="api",problem="ids-near-limit",replica=""}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="till",problem="ids-full",replica=""}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="stuck",problem="holds-version-back",replica="x"}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="rolling",problem="holds-version-back",replica="x"}', values: "_x30 1x10" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="forgotten",problem="awaits-activation",replica=""}', values: "1x40" }
      - { series: 'quorate_machine_problem{job="app",cluster="c",instance="a",machine="former",problem="not-converted",replica=""}', values: "1x40" }
      - { series: 'quorate_machine_overdue_tasks{job="app",cluster="c",instance="a",machine="late",kind="timer"}', values: "3x40" }
      - { series: 'quorate_machine_overdue_tasks{job="app",cluster="c",instance="a",machine="burst",kind="timer"}', values: "0x32 900 0x7" }
      - { series: 'quorate_machine_failing_tasks{job="app",cluster="c",instance="a",machine="mail",kind="effect"}', values: "1x40" }
      - { series: 'quorate_machine_failing_tasks{job="app",cluster="c",instance="a",machine="mail",kind="timer"}', values: "0x40" }
    promql_expr_test:
      - expr: 'count by (alertname, machine) (ALERTS{alertstate="firing",alertname=~"QuorateMachine.*"})'
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="QuorateMachineStopped",machine="seats"}', value: 1 }
          - { labels: '{alertname="QuorateMachineTasksOverdue",machine="late"}', value: 1 }
          - { labels: '{alertname="QuorateMachineTasksFailing",machine="mail"}', value: 1 }
          - { labels: '{alertname="QuorateMachineLarge",machine="orders"}', value: 1 }
          - { labels: '{alertname="QuorateMachineLarge",machine="api"}', value: 1 }
          - { labels: '{alertname="QuorateMachineLarge",machine="till"}', value: 1 }
          - { labels: '{alertname="QuorateMachineDeployStuck",machine="stuck"}', value: 1 }
          - { labels: '{alertname="QuorateMachineDeployStuck",machine="forgotten"}', value: 1 }
          - { labels: '{alertname="QuorateMachineNotConverted",machine="former"}', value: 1 }
