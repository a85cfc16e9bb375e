# The alerts to set first, for Prometheus: name this file under rule_files. docs/operations.md has what to do about each.
groups:
  - name: odradek
    rules:
      - alert: OdradekPartitionsOffline
        expr: max(odradek_controller_partitions_offline) > 0
        for: 1m
        annotations:
          summary: '{{ $value }} partitions have no leader: they can be neither written nor read'
      - alert: OdradekWritesRefused
        expr: sum(odradek_partitions_under_min_isr) > 0
        for: 1m
        annotations:
          summary: '{{ $value }} partitions have too few replicas in sync: writes with acks=all are refused'
      - alert: OdradekNoController
        expr: sum(odradek_controller_active) != 1
        for: 1m
        annotations:
          summary: 'The quorum has no leader: nothing about topics, leaders and groups can change'
      - alert: OdradekNodeDown
        expr: up{job="odradek"} == 0 or odradek_ready == 0
        for: 5m
        annotations:
          summary: '{{ $labels.instance }} does not serve: one more failure may stop its partitions'
      - alert: OdradekDiskFilling
        expr: odradek_disk_free_bytes / odradek_disk_size_bytes < 0.15
        for: 10m
        annotations:
          summary: '{{ $labels.instance }} has less than 15 % of its disk left: below limits.diskFreeBytesMin, it refuses records'
      - alert: OdradekCoordinatorLimitNear
        expr: max by (limit) (odradek_coordinator_limit_usage_ratio) > 0.8
        for: 10m
        annotations:
          summary: 'More than 80 % of limits.{{ $labels.limit }} is in use: at the limit, new groups or members are rejected, or idle transactional ids are evicted'
