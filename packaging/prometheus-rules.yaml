# Alerts of docs/monitoring.md for Prometheus. They expect one scrape job for each cluster, with a name that begins with
# `conclave` and the targets that the page lists.
#
# An alert means that somebody must act. So each rule waits longer than a reboot, a rolling restart or a single refusal lasts.

groups:
  - name: conclave
    interval: 10s
    rules:
      # The next five rules cover the problems of `conclave status`. A member that has only just started may still wait for its
      # peers, so its critical problems count after 5 minutes.
      - alert: ConclaveProblem
        expr: max by (job, protocol, kind) (conclave_problems{severity="critical"}
          unless on (job, instance) min_over_time(up{job=~"conclave.*", protocol=""}[5m]) == 0) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.kind }}{{ with $labels.protocol }} in {{ . }}{{ end }}"
          action: Run `conclave status`, which names the remedy.
      # A cluster with one application may keep `open_steps`, and one whose admin addresses are local `unreachable_members`.
      # The author of a client answers for `unsupported_commands`. The other exceptions have the rules below.
      - alert: ConclaveWarning
        expr: max by (job, protocol, kind) (conclave_problems{severity="warning",
          kind!~"open_steps|unreachable_members|settings_differ|access_files_differ|mixed_versions|disconnected_members|limit_refusals|unsupported_commands"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.kind }}{{ with $labels.protocol }} in {{ . }}{{ end }}"
          action: Run `conclave status`, which names the remedy.
      # Members differ while a change is rolled out.
      - alert: ConclaveMembersDiffer
        expr: max by (job, kind) (conclave_problems{kind=~"settings_differ|access_files_differ|mixed_versions"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A change has not reached all members of {{ $labels.job }}: {{ $labels.kind }}"
          action: Run `conclave status`, and finish the change on the member that missed it.
      # Each member has its own alert, so that reboots in turn do not add up.
      - alert: ConclavePeerDisconnected
        expr: min by (job, member) (conclave_peer_connected) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A member of {{ $labels.job }} has no connection to {{ $labels.member }}"
          action: Start that member, or check the network.
      # `conclave status` shows a single refusal for an hour. Only refusals that go on need somebody.
      - alert: ConclaveRefusals
        expr: sum by (job, protocol, limit) (increase(conclave_limit_refusals_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.limit }} refuses {{ $labels.protocol }} clients of {{ $labels.job }} again and again"
          action: Run `conclave status`, which names the clients. Change them, or raise the limit.
      - alert: ConclaveMemberDown
        expr: min by (job, instance) (up{job=~"conclave.*"}) == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: Restart the member, or replace it.
      # Each short return would start the wait of the rules above again.
      - alert: ConclaveMemberFlaps
        expr: changes(up{job=~"conclave.*", protocol=""}[1h]) >= 10
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has stopped answering five times within an hour"
          action: Read the member's log for the cause of its restarts, or check the network.
      - alert: ConclaveClusterDown
        expr: max by (job) (up{job=~"conclave.*"}) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No member of {{ $labels.job }} answers"
          action: Start the members, or check the network to them.
      - alert: ConclaveLateHeartbeats
        expr: increase(conclave_late_heartbeats_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The leader {{ $labels.instance }} sends heartbeats late
          action: The leader lacks CPU time. Move other programs away.
      - alert: ConclaveSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"conclave.*"}[5m])) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: One in 100 log writes of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer
          action: Move other programs off the disk, or use a faster one.
      - alert: ConclaveFollowerBehind
        # A member that is gone has its own alerts.
        expr: conclave_peer_entries_behind > 10000 and max_over_time(conclave_peer_connected[5m]) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} entries behind the leader"
          action: Check the disk and the network of that member.
      - alert: ConclaveOpenFiles
        expr: conclave_open_files > 0.8 * conclave_open_files_limit
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open files, more than 80 % of its limit"
          action: Raise LimitNOFILE.
      - alert: ConclaveConnectionsRefused
        expr: increase(conclave_client_connections_refused_total{protocol=~"admin|peer"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes {{ $labels.protocol }} connections at its limit"
          action: Find the client that opens them, or raise LimitNOFILE.
      - alert: ConclaveClientMemory
        expr: increase(conclave_client_memory_waits_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.protocol }} clients of {{ $labels.instance }} wait for memory"
          action: Find the client that floods or does not read, or raise limits.client_memory_bytes.
      - alert: ConclaveProtocolPanic
        expr: increase(conclave_protocol_panics_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The code of {{ $labels.protocol }} panicked on {{ $labels.instance }}"
          action: Report the log line as a bug. The member continues.
      - alert: ConclaveDamagedFile
        expr: increase(conclave_scrub_damage_found_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found a damaged file on its disk"
          action: Replace the disk. The member repairs its files itself.
      # This problem ends after a minute, but its cause stays.
      - alert: ConclaveLostEntries
        expr: max by (job) (max_over_time(conclave_problems{kind="lost_entries"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "A member of {{ $labels.job }} has lost entries that it had acknowledged"
          action: Run `conclave why`. Check that member's disk, and never start it from a copy of its data folder.
  - name: conclave-kafka
    interval: 10s
    rules:
      # There is no epoch until the first broker connects.
      - alert: ConclaveKafkaNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"conclave.*"}) != 1
          and max by (job) (kafka_server_raftmetrics_current_epoch) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active Kafka controllers"
          action: Check that the cluster has a leader.
      - alert: ConclaveKafkaUncleanElection
        expr: max by (job) (increase(kafka_controller_controllerstats_uncleanleaderelections_total{job=~"conclave.*"}[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "A Kafka partition of {{ $labels.job }} got a leader that may lack acknowledged records"
          action: Search a member's log for `unclean leader election`, and check the data of the partitions that it names.
  - name: conclave-nacos
    rules:
      - alert: ConclaveNacosFailedPushes
        expr: increase(nacos_failed_pushes_total{job=~"conclave.*"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Nacos clients of {{ $labels.instance }} do not acknowledge pushes"
          action: Find the client with waiting pushes in the list of clients on the admin address.
      - alert: ConclaveNacosSplitConnections
        expr: increase(nacos_unregistered_calls_total{job=~"conclave.*"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Calls of Nacos clients reach {{ $labels.instance }} without their stream"
          action: Let the proxy pass on the gRPC port as TCP. The member's log names the address.
  - name: conclave-eureka
    rules:
      - alert: ConclaveEurekaUnknownRenewals
        expr: increase(eureka_unknown_renewals_total{job=~"conclave.*"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Eureka clients of {{ $labels.instance }} must register again and again"
          action: Find the expired instances with `conclave why eureka`, and raise their lease duration.
      - alert: ConclaveEurekaUnconfirmedAnswers
        expr: increase(eureka_unconfirmed_answers_total{job=~"conclave.*"}[2m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Eureka clients of {{ $labels.instance }} get lists that may be outdated"
          action: The member reaches no leader in time. Run `conclave status`.
  - name: conclave-redis
    rules:
      - alert: ConclaveRedisSlowSubscribers
        expr: increase(redis_slow_subscribers_total{job=~"conclave.*"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes Redis subscribers again and again"
          action: Find the client that does not read its messages, or raise `redis.subscriber_bytes`.
