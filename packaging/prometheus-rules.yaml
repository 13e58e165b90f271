# Alerts of docs/monitoring.md for Prometheus. They expect one scrape job for each ensemble, with a name that begins with
# `conclave` and the targets that the page lists.

groups:
  - name: conclave
    interval: 10s
    rules:
      - alert: ConclaveMemberDown
        expr: up{job=~"conclave.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: Restart the member, or replace it.
      - alert: ConclavePeerDisconnected
        expr: conclave_peer_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $labels.member }}"
          action: Check the member and the network between both.
      - alert: ConclaveNoLeader
        expr: conclave_leader_known == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          action: Start the stopped members, and check their peer addresses.
      - alert: ConclaveNoWrites
        expr: conclave_can_commit == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} serves no writes"
          action: Check for a lost quorum or full disks. The member's /health names the reason.
      - alert: ConclaveLeaderChanges
        expr: increase(conclave_leader_changes_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: The leader changed more than 3 times in 15 minutes, seen by {{ $labels.instance }}
          action: Run `conclave why`.
      - alert: ConclaveLateHeartbeats
        expr: increase(conclave_late_heartbeats_total[1m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader {{ $labels.instance }} sends heartbeats late
          action: The leader lacks CPU time. Move other programs away.
      - alert: ConclaveSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"conclave.*"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: One in 100 log writes of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer
          action: Move other programs off the disk, or use a faster one.
      - alert: ConclaveDiskFull
        expr: conclave_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is full
          action: Free space on the disk. Writes resume by themselves.
      - alert: ConclaveQuota
        expr: conclave_state_bytes > conclave_quota_soft_bytes
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B, more than quota.soft_bytes"
          action: Delete keys, or raise quota.hard_bytes and memory.
      - alert: ConclaveQuotaFull
        expr: max by (job) (conclave_problems{protocol="", kind="quota_full"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A quota of {{ $labels.job }} is full, and refuses writes"
          action: Run `conclave status` for its key. Delete data, or raise the quota.
      - alert: ConclaveSplitBrain
        expr: max by (job) (conclave_problems{protocol="", kind="split_brain"}) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The cluster that {{ $labels.job }} replaced has a quorum again"
          action: Run `conclave status`, and stop the old members that it names.
      - alert: ConclaveDataLoss
        expr: max by (job) (conclave_problems{protocol="", kind="data_loss"}) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} may lack acknowledged writes"
          action: Keep all data folders, and run `conclave status`.
      - alert: ConclaveFollowerBehind
        expr: conclave_peer_entries_behind > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} entries behind the leader"
          action: Check the disk and the network of that member.
      - alert: ConclaveOpenFiles
        expr: conclave_open_files > 0.8 * conclave_open_files_limit
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open files, more than 80 % of its limit"
          action: Raise LimitNOFILE.
      - alert: ConclaveConnectionsRefused
        expr: increase(conclave_client_connections_refused_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes {{ $labels.protocol }} connections at its limit"
          action: Find the client that opens them, or raise limits.client_connections and LimitNOFILE.
      - alert: ConclaveClientMemory
        expr: increase(conclave_client_memory_waits_total[1m]) > 0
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
      - alert: ConclaveStateHealed
        expr: increase(conclave_states_healed_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} repaired its state in memory"
          action: Test the memory of that machine.
      - alert: ConclaveBackupFails
        expr: increase(conclave_backup_failures_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write the continuous backup"
          action: Read the reason under `backup` in /status.
      # The member opens the problem, because the limit depends on its backup.flush_interval.
      - alert: ConclaveBackupLag
        expr: conclave_backup_lag_seconds and on (job, instance) conclave_problems{kind="backup_lag"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup of {{ $labels.instance }} lacks the changes of {{ $value }} seconds"
          action: Check the store of the backup, and the network to it.
  - name: conclave-protocols
    interval: 10s
    rules:
      # The problems of all protocols, except those with an alert of their own below. That for RocketMQ's masters covers
      # only sets in controller mode.
      - alert: ConclaveProtocolProblem
        expr: max by (job, protocol, kind)
          (conclave_problems{severity="critical", protocol!="", kind!="offline_partitions"}) > 0
          unless on (job, kind) label_replace(max by (job, set) (rocketmq_has_master) == 0, "kind", "sets_without_master", "", "")
          unless on (job, protocol, kind) conclave_problems{protocol="sentinel", kind="sets_without_master"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.protocol }} of {{ $labels.job }} has the problem {{ $labels.kind }}"
          action: Run `conclave status`.
      - alert: ConclaveProtocolWarning
        expr: max by (job, protocol, kind)
          (conclave_problems{severity="warning", protocol!="", kind!~"fenced_brokers|under_replicated_sets"}) > 0
          unless on (job, protocol, kind) conclave_problems{protocol="sentinel", kind="sets_without_replica"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.protocol }} of {{ $labels.job }} has the problem {{ $labels.kind }}"
          action: Run `conclave status`.
  - name: conclave-kafka
    interval: 10s
    rules:
      # There is no epoch until the first broker connects, and older members report no controller until then.
      - alert: ConclaveKafkaNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"conclave.*"}) != 1
          and max by (job) (kafka_server_raftmetrics_current_epoch) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active Kafka controllers"
          action: Check that the ensemble has a leader.
      - alert: ConclaveKafkaOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"conclave.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} Kafka partitions of {{ $labels.job }} have no leader"
          action: Start their brokers. `conclave why kafka/TOPIC-PARTITION` names the cause.
      - alert: ConclaveKafkaFencedBrokers
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job=~"conclave.*"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} Kafka brokers of {{ $labels.job }} are fenced"
          action: Start the broker, or unregister it with `kafka-cluster.sh unregister`.
      - alert: ConclaveKafkaUncleanElection
        expr: max by (job) (increase(kafka_controller_controllerstats_uncleanleaderelections_total{job=~"conclave.*"}[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "A Kafka partition of {{ $labels.job }} got a leader that may lack acknowledged records"
          action: Search a member's log for `unclean leader election`, and check the data of the partitions that it names.
  - name: conclave-rocketmq
    interval: 10s
    rules:
      - alert: ConclaveRocketMQNoMaster
        expr: max by (job, set) (rocketmq_has_master{job=~"conclave.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The RocketMQ broker set {{ $labels.set }} has no master"
          action: Start a broker that was in sync. `conclave why rocketmq/{{ $labels.set }}` names the cause.
      - alert: ConclaveRocketMQSingleCopy
        expr: max by (job, set) (rocketmq_in_sync_replicas{job=~"conclave.*"}) < 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The RocketMQ broker set {{ $labels.set }} has no slave in sync"
          action: Start the slaves, or check their disks and network.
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
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Eureka clients of {{ $labels.instance }} get lists that may be outdated"
          action: The member reaches no leader in time. Run `conclave status`.
  - name: conclave-redis
    rules:
      - alert: ConclaveSentinelNoMaster
        expr: max by (job, set) (sentinel_has_master{job=~"conclave.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Redis replica set {{ $labels.set }} has no master"
          action: Start the master or a replica. Run `conclave why sentinel/NAME`.
      - alert: ConclaveSentinelNoPromotableReplica
        expr: max by (job, set) (sentinel_promotable_replicas{job=~"conclave.*"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No replica can replace the master of Redis replica set {{ $labels.set }}"
          action: Start a replica, or check its link to the master.
      - alert: ConclaveRedisSlowSubscribers
        expr: increase(redis_slow_subscribers_total{job=~"conclave.*"}[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes Redis subscribers again and again"
          action: Find the client that does not read its messages, or raise `redis.subscriber_bytes`.
