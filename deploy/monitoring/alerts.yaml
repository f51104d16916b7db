# Alerts and recording rules for Quorate. alerts.test.yaml tests them, and docs/reference/metrics.md is generated from them.
#
# critical: writes fail, or are about to. warning: investigate today. info: investigate this week.
groups:
  - name: quorate-rules
    rules:
      # The name that some dashboards use.
      - record: raft_leader_changes
        expr: raft_leader_changes_total
      # Disk bytes per entry: this grows when batches get smaller, or entries larger.
      - record: quorate_wal_bytes_per_entry
        expr: rate(etcd_disk_wal_write_bytes_total[5m]) / (rate(quorate_wal_entries_total[5m]) > 0)
      # The share of calls that failed through no fault of the caller.
      - record: quorate:failed_calls:ratio_rate5m
        expr: |
          sum by (job, cluster) (rate(grpc_server_handled_total{grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]) and on (job, instance) quorate_leader_info)
            / (sum by (job, cluster) (rate(grpc_server_handled_total[5m]) and on (job, instance) quorate_leader_info) > 0)
      - record: quorate:failed_calls:ratio_rate1h
        expr: |
          sum by (job, cluster) (rate(grpc_server_handled_total{grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[1h]) and on (job, instance) quorate_leader_info)
            / (sum by (job, cluster) (rate(grpc_server_handled_total[1h]) and on (job, instance) quorate_leader_info) > 0)

  - name: quorate-critical
    rules:
      - alert: QuorateNoLeader
        expr: quorate_leader_info{leader_id="0"} == 1 unless on (job, instance) quorate_isolated == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader: writes and linearizable reads fail on this member."
          description: "The cluster has no quorum, or this member is partitioned from it. Start the members that are down. To find them: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, cluster, instance, le) (
            rate(grpc_server_handling_seconds_bucket{grpc_type="unary", grpc_method!~"Defragment|Lock|Campaign|Wait|Snapshot|HashKV|Hash"}[5m])
              and on (job, instance) quorate_leader_info)) > 0.5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The p99 latency of calls exceeds half a second at {{ $labels.instance }} ({{ $value | humanizeDuration }})."
          description: "The cause is the disk, a large read or the link to the leader. To find out which: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateDataDiffer
        expr: quorate_member_hash_mismatch == 1
        labels: { severity: critical }
        annotations:
          summary: "The data of member {{ $labels.member }} differ from the other members' data."
          description: "Compare the members first: etcdctl endpoint hashkv --cluster. Then replace the one that differs from the majority. For the evidence: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateNoSpace
        expr: etcd_debugging_server_alarms{alarm_type="NOSPACE"} == 1 and on (job, instance) quorate_leader_info
        labels: { severity: critical }
        annotations:
          summary: "The database quota is exhausted: writes are rejected until space is freed."
          description: "Delete the keys that you do not need. Then run, in this order: etcdctl compact REVISION; etcdctl defrag, on one member at a time; etcdctl alarm disarm."

      - alert: QuorateVolumeFull
        expr: quorate_volume_full == 1
        labels: { severity: critical }
        annotations:
          summary: "A volume of {{ $labels.instance }} is full: the member rejects writes that need room."
          description: "Free some space or enlarge the volume; writes then resume without a restart. To see what takes the room: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateArchiveLeaseEnds
        # The leader renews the lease when a quarter of it has passed.
        expr: quorate_archive_lease_seconds < quorate_archive_outage_limit_seconds / 3 unless on (job, instance) quorate_isolated == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} {{ if eq $value 0.0 }}does not serve{{ else }}stops serving in {{ $value | humanizeDuration }}{{ end }}: the lease on its archive is not renewed."
          description: "The bucket is unreachable or denies access, or there is no leader. For the reason: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateBudgetBurns
        expr: quorate:failed_calls:ratio_rate1h > 14.4 * 0.0005 and quorate:failed_calls:ratio_rate5m > 14.4 * 0.0005
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls failed in the last hour: at this rate the monthly error budget of 21.9 minutes (99.95 %) is exhausted in two days."
          description: "To find the calls and members: topk(5, rate(grpc_server_handled_total{grpc_code!=\"OK\"}[5m])). For the cause: quorate doctor --endpoints ADDRESS"

  - name: quorate-warning
    rules:
      - alert: QuorateMemberDown
        expr: up{job=~".*quorate.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is unreachable."
          description: "In a cluster of three, one more failure stops writes. Diagnose from a member that is still up: quorate doctor --endpoints ADDRESS"

      - alert: QuorateCallsFail
        expr: quorate:failed_calls:ratio_rate5m > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls fail."
          description: "To find the calls and members: topk(5, rate(grpc_server_handled_total{grpc_code!=\"OK\"}[5m])). For the cause: quorate doctor --endpoints ADDRESS"

      - alert: QuorateElectionStorm
        expr: sum by (job, cluster) (increase(raft_election_attempts_total[2m])) / 2 > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Members start elections {{ $value | humanize }} times a minute."
          description: "The count includes failed elections. The usual cause is a leader with late heartbeats, or a link that works in only one direction. To find the cause: quorate doctor --endpoints ADDRESS"

      - alert: QuorateElectionSlow
        expr: |
          increase(raft_election_duration_seconds_count[10m])
            - ignoring (le) increase(raft_election_duration_seconds_bucket{le="1"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was without a leader for more than a second."
          description: "For a breakdown by member: quorate why-slow --endpoints ADDRESS,ADDRESS,ADDRESS"

      - alert: QuorateMembersDisagree
        expr: count by (job, cluster) (count by (job, cluster, leader_id) (quorate_leader_info == 1 unless on (job, instance) quorate_isolated == 1)) > 1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "Members report {{ $value }} different leaders."
          description: "A member is partitioned and has not noticed. For each member's leader: quorate_leader_info, or quorate doctor --endpoints ADDRESS,ADDRESS,ADDRESS"

      - alert: QuorateTermsDiffer
        expr: max by (job, cluster) (raft_term unless on (job, instance) quorate_isolated == 1) - min by (job, cluster) (raft_term unless on (job, instance) quorate_isolated == 1) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Members have been in different terms for a minute."
          description: "The member whose term differs is partitioned from the others: quorate doctor --endpoints ADDRESS,ADDRESS,ADDRESS"

      - alert: QuorateLinkSilent
        expr: quorate_peer_last_contact_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has received nothing from member {{ $labels.peer }} for {{ $value | humanizeDuration }} ({{ $labels.direction }})."
          description: "If both directions are silent, the member is down. If only one is silent, check firewalls, switches and the member's advertised address. For details: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateMemberLags
        expr: quorate_peer_replication_lag_entries > 10000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.To }} lags {{ $value | humanize }} entries behind the leader."
          description: "The member's disk or link is too slow for the load. If the member gets one snapshot after another, keep more of the log (--snapshot-catchup-entries). For details: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateLeaderLate
        expr: increase(etcd_server_heartbeat_send_failures_total[5m]) > 0 and on (job, instance) quorate_leader_info and on (job, instance) etcd_server_is_leader == 1
        labels: { severity: warning }
        annotations:
          summary: "The leader, {{ $labels.instance }}, sent heartbeats too late: its followers may elect another one."
          description: "The cause is the leader's disk or CPU. Transfer leadership (etcdctl move-leader) and investigate: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateStalls
        # Each stall is reported for a minute, so this fires only for recurring stalls.
        expr: quorate_event_loop_stall_seconds > 0.5 * quorate_election_timeout_seconds
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} repeatedly stalled for {{ $value | humanizeDuration }}."
          description: "The process was paused, its machine is busy, or a long task blocked its event loop. If it runs with --enable-pprof: quorate profile --endpoints {{ $labels.instance }}"

      - alert: QuoratePaused
        expr: quorate_event_loop_stall_seconds > 4 * quorate_election_timeout_seconds
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was paused for {{ $value | humanizeDuration }}: the other members continued without it."
          description: "The process was stopped, migrated to another host, or swapped out. For the events in that time: quorate doctor --endpoints ADDRESS,ADDRESS,ADDRESS"

      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1 and on (job, instance) quorate_leader_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The WAL disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a sync."
          description: "Put the WAL on a dedicated disk (--wal-dir). If several members are slow at the same time, they probably share a host or its storage. For details: quorate doctor --endpoints ADDRESS,ADDRESS,ADDRESS"

      - alert: QuorateClockOffset
        expr: abs(quorate_peer_clock_offset_seconds) > 0.05
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of {{ $labels.instance }} and member {{ $labels.To }} differ by {{ $value | humanizeDuration }}."
          description: "Leases are not affected, but logs, certificates and signed tokens are. Check time synchronization: chronyc tracking"

      - alert: QuorateCertificateEnds
        expr: quorate_cert_expiry_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}."
          description: "Replace the certificate file; it is reloaded without a restart. Connections that use an expired certificate are rejected."

      - alert: QuorateQuotaLow
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8 and on (job, instance) quorate_leader_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the database quota is in use; at 100 % writes are rejected."
          description: "Compact (--auto-compaction-retention), find the client that writes the most, or raise --quota-backend-bytes."

      - alert: QuorateVolumeLow
        # The reserve is at most a sixteenth of the volume, and at most 64 MiB. A large volume can lose its last GiB quickly, so its trend counts too.
        expr: |
          quorate_volume_free_bytes < clamp_max(quorate_volume_size_bytes / 5, 2 ^ 30)
            or (quorate_volume_free_bytes < quorate_volume_size_bytes / 5
              and predict_linear(quorate_volume_free_bytes[30m], 4 * 3600) < quorate_volume_reserved_bytes)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The volume of {{ $labels.path }} at {{ $labels.instance }} has {{ $value | humanize1024 }}B left; when only its reserve is left, writes are rejected."
          description: "Free some space or enlarge the volume. To see what takes the room: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateIdentityConflict
        expr: increase(quorate_identity_conflicts_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found a copy of a member, or a second cluster."
          description: "Clients of the two sides may see different data. The alert is harmless when a former member returns after an automatic recovery. The member's log has the details: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateBackupFailed
        expr: increase(quorate_backups_total{result="failed"}[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot save its backup."
          description: "The member's log has the reason. Most often, the directory of --backup-dir is full or not writable. Meanwhile, save backups by hand: quorate snapshot save FILE --endpoints {{ $labels.instance }}"

      - alert: QuorateArchiveBehind
        # A member without a leader does not learn what is archived.
        expr: |
          max by (job, cluster) (quorate_archive_lag_seconds > quorate_archive_lag_limit_seconds + 5
            and on (job, instance) etcd_server_has_leader == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The oldest write that is not archived is {{ $value | humanizeDuration }} old. Losing all disks would lose that write and all later ones."
          description: "The bucket is slow, unreachable or denies access, or belongs to another cluster. For the reason: quorate doctor --endpoints ADDRESS"

      - alert: QuorateScheduleFails
        expr: max by (job, cluster, schedule) (quorate_schedule_failing) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The schedule {{ $labels.schedule }} is failing: its latest run or half of its last ten did not succeed, a run is stuck, or no replica has the job."
          description: "Run `quorate schedule list` beside a replica for the runs and their errors."

      - alert: QuorateScheduleNoSuccess
        # A member without a leader may have an old record.
        expr: |
          time() - max by (job, cluster, schedule) (quorate_schedule_success_deadline_timestamp_seconds
            and on (job, instance) etcd_server_has_leader == 1) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The schedule {{ $labels.schedule }} has not succeeded for two of its slots."
          description: "Its runs fail or hang, or no replica has the job. `quorate schedule list` shows which, and the last success. If the job was removed on purpose, run `quorate schedule remove NAME`."

      - alert: QuorateSchedulePaused
        expr: |
          time() - max by (job, cluster, schedule) (quorate_schedule_next_slot_timestamp_seconds
            and quorate_schedule_paused == 1 and on (job, instance) etcd_server_has_leader == 1) > 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The schedule {{ $labels.schedule }} is paused, and has had a slot due for {{ $value | humanizeDuration }}."
          description: "If the pause was forgotten, run `quorate schedule resume NAME`. For a job that should run only on request, run `quorate schedule reschedule NAME @manual` first."

      - alert: QuorateLockHeldLong
        # Elections and singletons are meant to be held for long.
        expr: |
          max by (job, cluster, kind) (quorate_lock_oldest_hold_seconds{kind=~"mutex|semaphore|lock"}) > 900
            and max by (job, cluster, kind) (quorate_lock_oldest_wait_seconds) > 300
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A {{ $labels.kind }} has been held for {{ $value | humanizeDuration }}, and a request for one has waited for over 5 minutes."
          description: "The holder's work may hang, or may have missed its release. `quorate holders` shows each name, its holder and its waiters."

      - alert: QuorateHoldsLost
        expr: increase(quorate_lock_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost a hold of the kind {{ $labels.kind }}, so two holders may have run at once."
          description: "The replica blocked its event loop or lost contact for longer than ttlSeconds, or somebody released the hold by force. Check the work that the hold protected, and run: quorate doctor --endpoints {{ $labels.instance }}"

      - alert: QuorateShardsUnheld
        # A member without a leader may have old keys.
        expr: |
          min by (job, cluster, name) (quorate_shards_unheld and on (job, instance) etcd_server_has_leader == 1) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} of the shards {{ $labels.name }} have no holder, so their keys are not served."
          description: "No process declares these shards, or the planned one cannot take them. `quorate shards NAME` shows which. If they were removed on purpose, run `quorate del /quorate/shards/NAME/plan`."

      - alert: QuorateMachineStopped
        # A member without a leader may report a problem that is over.
        expr: |
          max by (job, cluster, machine, problem, replica) (quorate_machine_problem{problem=~"stopped-.*|unreadable"}
            and on (job, instance) etcd_server_has_leader == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Calls of the state machine {{ $labels.machine }} fail on one or more replicas: {{ $labels.problem }} {{ $labels.replica }}"
          description: "Run `quorate machine list` beside a replica for the reason and the remedy."

      - alert: QuorateMachineLarge
        expr: |
          max by (job, cluster, machine) (quorate_machine_problem{problem=~"(ids-)?(near-limit|full)"}
            and on (job, instance) etcd_server_has_leader == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The state or the command IDs of the machine {{ $labels.machine }} are near their limit, or have reached it."
          description: "At the limit, commands that grow the state or have a new ID are rejected. `quorate machine list` shows both sizes. Propose commands that remove data; for IDs, shorten idRetentionMs or run `quorate machine free-ids NAME`, after which repeats of the freed IDs run again."

      - alert: QuorateMachineTasksOverdue
        expr: |
          max by (job, cluster, machine, kind) (quorate_machine_overdue_tasks
            and on (job, instance) etcd_server_has_leader == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The machine {{ $labels.machine }} has an overdue {{ $labels.kind }}."
          description: "No running replica has its command or handler, or the replicas cannot keep up. `quorate machine list` shows which."

      - alert: QuorateMachineTasksFailing
        expr: |
          max by (job, cluster, machine, kind) (quorate_machine_failing_tasks
            and on (job, instance) etcd_server_has_leader == 1) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The machine {{ $labels.machine }} has a failing {{ $labels.kind }}."
          description: "`quorate machine list` shows the error. The task is tried at least once an hour, until it succeeds or `quorate machine drop-task` removes it. Once the cause is corrected, `quorate machine retry-task` runs it at once."

      - alert: QuorateMachineDeployStuck
        expr: |
          max by (job, cluster, machine) (quorate_machine_problem{problem=~"holds-version-back|migration-fails|awaits-activation"}
            and on (job, instance) etcd_server_has_leader == 1)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A new version of the state machine {{ $labels.machine }} has been inactive for 30 minutes."
          description: "Nobody has run `quorate machine activate`, a replica still runs old code, or the migration fails. `quorate machine list` shows which."

      - alert: QuorateMachineNotConverted
        expr: |
          max by (job, cluster, machine) (quorate_machine_problem{problem="not-converted"}
            and on (job, instance) etcd_server_has_leader == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The state machine {{ $labels.machine }} still has the format of Quorate 0.7.0, so its commands are rejected."
          description: "Check the state that the application reads, and run `quorate machine activate`. Edit no command until then."

  - name: quorate-info
    rules:
      - alert: QuorateIsolated
        expr: quorate_isolated == 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has been isolated by an operator for an hour."
          description: "An isolated member serves no requests and does not vote, so the cluster tolerates one failure less. When the member is healthy again: quorate member reinstate NAME"

      - alert: QuorateMemoryHigh
        expr: process_resident_memory_bytes / quorate_memory_limit_bytes > 0.85
        for: 10m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit."
          description: "The usual causes are watches, large reads or a growing queue. Check the metrics queue_size and etcd_debugging_mvcc_pending_events_total. For details: quorate doctor --endpoints {{ $labels.instance }}"
