# Tests of the alerts: `promtool test rules prometheus-rules.test.yaml`. Each check lists the alerts that have fired so far.
rule_files: [prometheus-rules.yaml]
evaluation_interval: 1m
tests:
  - name: reboots in turn with a new version and a new setting raise nothing
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1 0x7 1x60
      - series: 'up{job="conclave", instance="m2"}'
        values: 1x9 0x7 1x60
      - series: 'up{job="conclave", instance="m3"}'
        values: 1x70
      - series: 'conclave_peer_connected{job="conclave", instance="m3", member="m1"}'
        values: 1 0x8 1x60
      - series: 'conclave_peer_connected{job="conclave", instance="m3", member="m2"}'
        values: 1x9 0x8 1x60
      - series: 'conclave_problems{job="conclave", instance="m3", kind="disconnected_members", severity="warning"}'
        values: _ 1x17 stale
      - series: 'conclave_problems{job="conclave", instance="m3", kind="mixed_versions", severity="warning"}'
        values: _x9 2x30 stale
      - series: 'conclave_problems{job="conclave", instance="m3", kind="settings_differ", severity="warning"}'
        values: _x9 1x30 stale
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 65m
        exp_samples: []
  - name: a reboot of all hosts raises nothing, although one is first
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1 0x2 1x30
      - series: 'up{job="conclave", instance="m2"}'
        values: 1 0x5 1x30
      - series: 'conclave_problems{job="conclave", instance="m1", kind="no_quorum", severity="critical"}'
        values: _x4 1x2 stale
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 30m
        exp_samples: []
  - name: a member stays down
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1x30
      - series: 'up{job="conclave", instance="m2"}'
        values: 1 0x30
      - series: 'conclave_peer_connected{job="conclave", instance="m1", member="m2"}'
        values: 1 0x30
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="ConclaveMemberDown"}', value: 1 }
          - { labels: '{alertname="ConclavePeerDisconnected"}', value: 1 }
  - name: a follower that is behind raises its alert only if it is connected at times
    interval: 1m
    input_series:
      - series: 'conclave_peer_entries_behind{job="conclave", instance="m1", member="dead"}'
        values: 20000x30
      - series: 'conclave_peer_connected{job="conclave", instance="m1", member="dead"}'
        values: 1 0x29
      - series: 'conclave_peer_entries_behind{job="conclave", instance="m1", member="unsteady"}'
        values: 20000x30
      - series: 'conclave_peer_connected{job="conclave", instance="m1", member="unsteady"}'
        values: 1x5 0x1 1x5 0x1 1x14
    promql_expr_test:
      - expr: count by (alertname, member) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="ConclavePeerDisconnected", member="dead"}', value: 1 }
          - { labels: '{alertname="ConclaveFollowerBehind", member="unsteady"}', value: 1 }
  - name: all members stay down
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1 0x30
      - series: 'up{job="conclave", instance="m2"}'
        values: 1 0x30
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="ConclaveClusterDown"}', value: 1 }
  - name: the quorum stays lost after a start
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 0 1x30
      - series: 'conclave_problems{job="conclave", instance="m1", kind="no_quorum", severity="critical"}'
        values: _ 1x30
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="ConclaveProblem", kind="no_quorum"}', value: 1 }
  - name: each problem has an alert in its time
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1x70
      - series: 'conclave_problems{job="conclave", instance="m1", kind="certificates_expired", severity="critical"}'
        values: 1x70
      - series: 'conclave_problems{job="conclave", instance="m1", kind="backup_failing", severity="warning"}'
        values: 1x70
      - series: 'conclave_problems{job="conclave", instance="m1", kind="settings_differ", severity="warning"}'
        values: 1x70
      - series: 'conclave_problems{job="conclave", instance="m1", kind="open_steps", severity="warning"}'
        values: 1x70
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="ConclaveProblem", kind="certificates_expired"}', value: 1 }
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="ConclaveProblem", kind="certificates_expired"}', value: 1 }
          - { labels: '{alertname="ConclaveWarning", kind="backup_failing"}', value: 1 }
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 61m
        exp_samples:
          - { labels: '{alertname="ConclaveProblem", kind="certificates_expired"}', value: 1 }
          - { labels: '{alertname="ConclaveWarning", kind="backup_failing"}', value: 1 }
          - { labels: '{alertname="ConclaveMembersDiffer", kind="settings_differ"}', value: 1 }
  - name: one refusal raises nothing
    interval: 1m
    input_series:
      - series: 'conclave_limit_refusals_total{job="conclave", instance="m1", protocol="redis", limit="redis.max_key_bytes"}'
        values: 1 2x70
      - series: 'conclave_problems{job="conclave", instance="m1", kind="limit_refusals", severity="warning"}'
        values: 1x60 stale
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 65m
        exp_samples: []
  - name: refusals go on
    interval: 1m
    input_series:
      - series: 'conclave_limit_refusals_total{job="conclave", instance="m1", protocol="redis", limit="redis.max_key_bytes"}'
        values: 1+1x30
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="ConclaveRefusals"}', value: 1 }
  - name: a member crashes every few minutes
    interval: 1m
    input_series:
      - series: 'up{job="conclave", instance="m1"}'
        values: 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="ConclaveMemberFlaps"}', value: 1 }
  - name: admin addresses that listen only on loopback raise nothing
    interval: 1m
    input_series:
      - series: 'conclave_problems{job="conclave", instance="m1", kind="unreachable_members", severity="warning"}'
        values: 1x30
    promql_expr_test:
      - expr: count by (alertname, kind) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 30m
        exp_samples: []
  - name: counters that keep rising raise their alerts at the default interval, and one step does not
    # Real samples never lie exactly on both ends of a range.
    interval: 1m1ms
    input_series:
      - series: 'conclave_late_heartbeats_total{job="conclave", instance="m1"}'
        values: 0+1x40
      - series: 'conclave_client_memory_waits_total{job="conclave", instance="m1", protocol="etcd"}'
        values: 0+1x40
      - series: 'eureka_unconfirmed_answers_total{job="conclave", instance="m1"}'
        values: 0+1x40
      - series: 'conclave_late_heartbeats_total{job="conclave", instance="m2"}'
        values: 0x5 9x35
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="ConclaveLateHeartbeats", instance="m1"}', value: 1 }
          - { labels: '{alertname="ConclaveClientMemory", instance="m1"}', value: 1 }
          - { labels: '{alertname="ConclaveEurekaUnconfirmedAnswers", instance="m1"}', value: 1 }
