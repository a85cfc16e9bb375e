# Recommended Prometheus alerts. Add this file to rule_files. See docs/operations/monitoring.md for how to respond to each.
groups:
  - name: odradek
    rules:
      - alert: OdradekPartitionsOffline
        expr: max(odradek_controller_partitions_offline) > 0
        for: 1m
        annotations:
          summary: '{{ $value }} partitions have no leader and cannot be read or written'
      - alert: OdradekWritesRefused
        expr: sum(odradek_partitions_under_min_isr) > 0
        for: 1m
        annotations:
          summary: '{{ $value }} partitions are below min.insync.replicas and reject writes with acks=all'
      - alert: OdradekNoController
        expr: sum(odradek_controller_active) != 1
        for: 1m
        annotations:
          summary: 'The metadata quorum has no leader, so topics, partition leaders and groups cannot change'
      - alert: OdradekNodeDown
        expr: up{job="odradek"} == 0 or odradek_ready == 0
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} is down or not ready. Another failure may make its partitions unavailable'
      - alert: OdradekSinglePointOfFailure
        expr: max by (broker, effect, kind) (odradek_controller_failure_impact) > 0 and on () sum(odradek_controller_brokers) > 1
        for: 15m
        annotations:
          summary: 'Node {{ $labels.broker }} is a single point of failure (kind: {{ $labels.kind }}, effect: {{ $labels.effect }}, count: {{ $value }}). Run "odradek cluster describe" for the names'
      - alert: OdradekAssertionFailed
        expr: increase(odradek_failed_assertions_total[1h]) > 0 or (odradek_failed_assertions_total > 0 unless odradek_failed_assertions_total offset 1h)
        annotations:
          summary: '{{ $labels.instance }} has reloaded its {{ $labels.state }} state after a failed assertion; report the stack trace in its log'
      - alert: OdradekNodeDegraded
        expr: odradek_controller_broker_degraded > 0
        for: 2m
        annotations:
          summary: 'Node {{ $labels.broker }} is degraded ({{ $labels.cause }}), so its partitions have less redundancy'
      - alert: OdradekPeerUnreachable
        expr: odradek_peer_unreachable > 0
        for: 2m
        annotations:
          summary: '{{ $labels.instance }} cannot reach node {{ $labels.peer }} (step: {{ $labels.step }})'
      - alert: OdradekDnsSlow
        expr: increase(odradek_dns_lookup_problems_total{kind="slow"}[5m]) > 3
        for: 5m
        annotations:
          summary: 'DNS lookups on {{ $labels.instance }} are slow or time out. A restarted node or application may fail to connect'
      - alert: OdradekDiskFilling
        expr: odradek_disk_free_bytes / odradek_disk_size_bytes < 0.15
        for: 10m
        annotations:
          summary: '{{ $labels.instance }} has less than 15% free disk space. It will reject writes below limits.diskFreeBytesMin'
      - alert: OdradekRecordsCorrupt
        expr: odradek_log_corrupt_ranges > 0
        for: 1m
        annotations:
          summary: '{{ $labels.instance }} has corrupt records that no other replica can supply. Consumers and backups stop at them'
      - alert: OdradekTieringShared
        expr: max(odradek_tiering_deletion_suspended{reason="copy"}) > 0
        for: 10m
        annotations:
          summary: 'A copy of this cluster uses its tiered storage, so expired objects are not deleted'
      - alert: OdradekTieringFailing
        expr: odradek_tiering_failing_partitions > 0 or sum without (operation) (increase(odradek_tiering_errors_total[3m])) > 0
        for: 10m
        annotations:
          summary: '{{ $labels.instance }} cannot use its object store. Records that are not uploaded stay on the local disks'
      - alert: OdradekTieringBehind
        expr: max by (topic) (odradek_tiering_upload_lag_seconds) > 3600
        for: 5m
        annotations:
          summary: 'Records of {{ $labels.topic }} have waited more than an hour for their upload to tiered storage'
      - alert: OdradekCoordinatorLimitNear
        expr: max by (limit) (odradek_coordinator_limit_usage_ratio) > 0.8
        for: 10m
        annotations:
          summary: 'More than 80% of limits.{{ $labels.limit }} is in use. At the limit, new groups or members are rejected, or idle transactional ids are evicted'
      - alert: OdradekBackupOld
        expr: max(odradek_backup_age_seconds) > 26 * 3600
        for: 10m
        annotations:
          summary: 'The last complete backup is more than 26 hours old'
      - alert: OdradekMirrorLagging
        expr: max by (mirror, topic) (odradek_mirror_lag_seconds) > 60
        for: 2m
        annotations:
          summary: 'The mirrored topic {{ $labels.topic }} is more than a minute behind its source'
      - alert: OdradekSwitchUnfinished
        expr: max(odradek_switch_seconds) > 60
        annotations:
          summary: 'A planned switch has left this cluster frozen; run "odradek mirror promote" again, or add --cancel'
      - alert: OdradekMirrorStopped
        expr: max by (mirror, topic) (odradek_mirror_topic_problems{kind="stopped"}) > 0 or max by (mirror) (odradek_mirror_not_copied{kind="topic"}) > 0
        for: 1m
        annotations:
          summary: 'The mirror {{ $labels.mirror }} does not copy a selected topic; "odradek mirror status" shows the cause'
      - alert: OdradekStandbyBehind
        expr: max by (mirror) (odradek_standby_recovery_point_seconds) > 30
        for: 1m
        annotations:
          summary: 'A failover to the standby {{ $labels.mirror }} would lose more than 30 seconds; "odradek mirror status" shows the cause'
      - alert: OdradekStandbyHoldsCompaction
        expr: max by (mirror) (odradek_standby_hold_seconds) > 3600
        for: 5m
        annotations:
          summary: 'Compaction has waited an hour for the standby {{ $labels.mirror }}; start its mirror, or run "odradek mirror retire"'
      - alert: OdradekErasureOverdue
        expr: odradek_erasure_overdue > 0
        for: 15m
        annotations:
          summary: '{{ $labels.instance }} may hold deleted data after its erasure deadline; "odradek cluster describe" shows the reason'
      - alert: OdradekGroupMissedDeletions
        expr: max by (group) (odradek_group_missed_deletions) > 0
        annotations:
          summary: 'The consumers of {{ $labels.group }} may keep deleted keys, because compaction has removed tombstones that they had not read'
      - alert: OdradekSettingsDiffer
        expr: odradek_setting_differing_nodes == on (job, setting) group_left max by (job, setting) (odradek_setting_differing_nodes)
        for: 30m
        annotations:
          summary: '{{ $labels.setting }} on {{ $labels.instance }} differs from that of other nodes; "odradek cluster describe" shows the values'
      - alert: OdradekCertificateExpiring
        # The second term leaves time for automatic renewal, which usually starts with a third of the lifetime left.
        expr: odradek_tls_certificate_remaining_seconds < 30 * 86400 and odradek_tls_certificate_remaining_seconds < odradek_tls_certificate_lifetime_seconds / 4
        for: 5m
        annotations:
          summary: 'The {{ $labels.kind }} of {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
      - alert: OdradekClockWrong
        expr: abs(odradek_clock_skew_seconds) > 0
        for: 2m
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from that of the cluster by {{ $value | humanizeDuration }}; check its time synchronization'
      - alert: OdradekClocksDisagree
        expr: odradek_clock_agreed == 0
        for: 15m
        annotations:
          summary: 'No majority of the clocks confirms the time of {{ $labels.instance }}, so retention, erasure and delayed jobs may wait; check the time synchronization of all nodes'
      - alert: OdradekReplicaForked
        expr: odradek_forked_replicas > 0
        for: 1m
        annotations:
          summary: '{{ $labels.instance }} has committed records that their leader has replaced, and keeps the only copy; its log names the partitions'
      - alert: OdradekQueueStalled
        expr: max by (group) (odradek_share_oldest_record_age_seconds) > 900
        for: 5m
        annotations:
          summary: 'The oldest unfinished job of {{ $labels.group }} is more than 15 minutes old'
      - alert: OdradekJobMemoryNearLimit
        expr: sum by (instance) (odradek_tracked_jobs_memory_usage_ratio) > 0.8
        for: 1m
        annotations:
          summary: 'The jobs on {{ $labels.instance }} use more than 80% of limits.trackedJobsBytesMax. The largest queues reject new jobs at 100%'
      - alert: OdradekQueueRejectsJobs
        expr: odradek_tracked_jobs_rejecting > 0
        for: 1m
        annotations:
          summary: '{{ $labels.instance }} lacks the memory or the disk space for new jobs of {{ $labels.topic }}'
      - alert: OdradekDelayedJobsStuck
        expr: odradek_delayed_records{state="blocked"} > 0 or odradek_delay_overdue_seconds > 60
        for: 5m
        annotations:
          summary: 'Due jobs of {{ $labels.topic }} do not enter their queue'
      - alert: OdradekJobsNearRetention
        expr: sum by (group, topic) (odradek_share_records_near_retention) > 0
        for: 1m
        annotations:
          summary: 'Retention will delete records of {{ $labels.topic }} that {{ $labels.group }} has not finished'
      - alert: OdradekSourceRetainsWal
        expr: max by (source) (odradek_source_retained_wal_bytes) > 5 * 2^30
        for: 5m
        annotations:
          summary: 'PostgreSQL retains more than 5 GiB of WAL for the source {{ $labels.source }}'
      - alert: OdradekSourceDown
        expr: max by (source) (max_over_time(odradek_source_active[1d])) unless max by (source) (odradek_source_active) == 1
        for: 5m
        annotations:
          summary: 'The source {{ $labels.source }} has no active instance, so its slot retains WAL'
      - alert: OdradekOutboxStuck
        expr: max by (source) (odradek_source_outbox_age_seconds) > 60
        for: 5m
        annotations:
          summary: 'Rows of the outbox table of {{ $labels.source }} wait for more than a minute'
      - alert: OdradekOutboxUnread
        expr: increase(odradek_source_unread_messages_total[15m]) > 0 or (odradek_source_unread_messages_total > 0 unless odradek_source_unread_messages_total offset 15m)
        annotations:
          summary: 'Source {{ $labels.source }} saw outbox messages that no source delivers; its log names the prefix'
      - alert: OdradekSourceDeadLetters
        expr: sum by (source) (increase(odradek_source_dead_letters_total[15m])) > 0
        annotations:
          summary: 'The source {{ $labels.source }} rejected outbox messages or rows'
      - alert: OdradekSourceTableStale
        expr: max by (source, topic) (odradek_source_stale_tables) > 0
        for: 10m
        annotations:
          summary: 'The topic {{ $labels.topic }} no longer follows its table; "odradek connectors list" shows the cause and the repair'
      - alert: OdradekSinkPaused
        expr: max by (job, topic) (odradek_sink_paused_partitions) > 0
        for: 5m
        annotations:
          summary: 'A sink cannot write the topic {{ $labels.topic }}; its log has the reason'
      - alert: OdradekSourceAheadOfStandby
        expr: max by (source) (odradek_source_standby_released) == 1
        annotations:
          summary: 'The source {{ $labels.source }} has released WAL that its standby cluster lacks'
      - alert: OdradekSourceGap
        # The second term covers a gap that a new process counts before its first scrape.
        expr: sum by (source) (increase(odradek_source_gaps_total[1h])) > 0 or sum by (source) (odradek_source_gaps_total > 0 unless odradek_source_gaps_total offset 1h)
        annotations:
          summary: 'The source {{ $labels.source }} lost its replication slot, and with it some changes and outbox messages'
