# Alert rules for Prometheus. page: look now. ticket: look today.
# summary says what is wrong, description what to do. alerts_test.yaml shows when each
# of them fires; try it with: promtool test rules docs/deploy/alerts_test.yaml
groups:
  - name: oncelog
    rules:
      - alert: OncelogGone
        # One that was there in the last week and does not answer, or none at all.
        expr: >-
          up == 0 and on (job, instance) max_over_time(oncelog_build_info[1w])
          or on () absent(oncelog_build_info)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.instance \"all servers\" }}: Prometheus gets no metrics."
          description: Check that the server runs and that Prometheus may read /metrics. With access control on, it needs a token with the scope consume. Clients keep their records and send them when the server is back.

      - alert: OncelogStorageFailed
        expr: oncelog_unready{code="storage-failed"} == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: a write to disk failed. The server refuses appends until it is restarted."
          description: Look at the log and at the disk, then restart the server. Nothing that was acknowledged is lost meanwhile. After the restart, run oncelog verify.

      - alert: OncelogStorageFull
        expr: oncelog_unready{code="storage-full"} == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the disk is full. The server refuses appends; reading works."
          description: Trim or delete topics, or free space on the disk. Appends then work again by themselves. A standby does not take over from a full writer; docs/recovery.md shows how to hand over.

      - alert: OncelogNotReady
        # A standby is never ready, and outages of the bucket and of Kafka have alerts of their own.
        expr: >-
          max by (instance) (oncelog_unready{code=~"not-ready|draining"}) == 1
          unless on (instance) (oncelog_bucket_role{role="standby"} == 1 or oncelog_bucket_outage == 1
          or (oncelog_unready{code="not-ready"} == 1 and on (instance) oncelog_cluster_info))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: it has been starting or stopping for five minutes."
          description: "Do not kill it: then it has to begin again. /readyz says whether it is starting or stopping. After a crash, or on a slow disk, a start takes longer; the log shows its progress. A gateway does not finish its start until it reaches Kafka."

      - alert: OncelogKafkaUnreachable
        # Only a gateway has oncelog_cluster_info.
        expr: oncelog_unready{code="not-ready"} == 1 and on (instance) oncelog_cluster_info
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: it cannot use its Kafka cluster, so it refuses appends and reads."
          description: /readyz and the log have the cause. Check the brokers, the network and the login. The gateway resumes by itself; a restart does not help.

      - alert: OncelogRestarts
        expr: changes(process_start_time_seconds[15m]) > 2 and on (instance) oncelog_build_info
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: it started more than twice in 15 minutes."
          description: The last log lines before each start say why it ended. If there are none, the system killed it, most often because memory ran out.

      - alert: OncelogOutOfService
        expr: oncelog_partitions_out_of_service > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} partitions are out of service: their stored data is damaged."
          description: The log names them. Stop the server, keep a copy of the data directory, and run oncelog check on it.

      - alert: OncelogLastingGap
        expr: increase(oncelog_gaps_lasting_total[15m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: a producer left a gap: records are missing."
          description: The log line "a producer has left a gap" names the producer, the partition and the sequences that are missing. Its program must send them. If it no longer has them, they are lost, and it can go on with a higher epoch.

      - alert: OncelogSequenceReused
        expr: increase(oncelog_batches_reused_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a producer used a sequence again for another record, which was not stored."
          description: Two programs share a producer id, or one started to count from 0 again without a new epoch. The status page names the producer.

      - alert: OncelogAppendsRefused
        # Without the codes that pass by themselves or have alerts of their own. Strangers are not in this metric.
        # The finding ends when the refused appends have been sent again, as wget does after every Basic challenge.
        expr: >-
          increase(oncelog_appends_refused_total{code!~"rate-limited|overloaded|not-ready|draining|storage-full|storage-failed"}[15m]) > 0
          and on (instance, code) oncelog_findings_open > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: appends were refused with {{ $labels.code }}."
          description: The status page names the topic and says what to do. A webhook sender or log shipper may not try again, so send its events again once the cause is gone.

      - alert: OncelogAppendByGET
        expr: oncelog_findings_open{code="append-by-get"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a sender seems to send its records with GET. It gets 200, but nothing is stored."
          description: The status page names the topic. Configure the sender to use POST.

      - alert: OncelogWebhooksRefused
        # Scanners are not in this metric. A server that is not ready has alerts of its own.
        expr: >-
          increase(oncelog_hooks_refused_total[15m]) > 0
          unless on (instance) (oncelog_unready == 1 or oncelog_findings_open{code="secret-key"} > 0)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: signed webhooks were refused."
          description: The status page names the topic, and oncelog source show lists the reasons. Fix the cause, then have the sender resend the events. GitHub never does so by itself.

      - alert: OncelogSourceLocked
        expr: oncelog_findings_open{code="secret-key"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: its secret key does not open some sources or pushes. They refuse webhooks and wait, on a standby after its takeover."
          description: The status page names them. Restart it with the right --secret-key-file or secret.key, or set the sources and pushes again.

      - alert: OncelogEventIDsReused
        expr: oncelog_findings_open{code="hook-id-reused"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: different webhooks have the same event id, so all but the first are dropped."
          description: The status page names the topic. Run oncelog source update with another --idempotency-key-from, then have the sender resend the events.

      - alert: OncelogRolledBack
        expr: oncelog_findings_open{code="rolled-back"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the server was started on an older copy of its data."
          description: Newer records are missing, and erased ones are back. Follow the steps under "After a restore" in docs/recovery.md.

      - alert: OncelogClockAhead
        expr: oncelog_findings_open{code="clock-ahead"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the store's clock is ahead of the machine's."
          description: Check the machine's clock, then follow "The store's clock is ahead" in docs/recovery.md.

      - alert: OncelogWebhookOutage
        expr: oncelog_findings_open{code="hook-outage"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: webhooks may have been turned away while no server was ready."
          description: The status page names the topics and the period. Have their senders redeliver it; GitHub allows that for three days.

      - alert: OncelogPushBlocked
        # A failure now and then is normal, and makes no finding.
        expr: oncelog_findings_open{code="push-blocked"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a push has been failing for 15 minutes, and later records wait."
          description: The status page names the push and the cause, and says what to do. oncelog push show lists the target's answers. Retention does not wait for a push.

      - alert: OncelogDeadLetters
        expr: oncelog_dead_letters_open > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the consumer {{ $labels.consumer }} of {{ $labels.topic }} has {{ $value }} open dead letters."
          description: oncelog dead-letters list shows them, with the handler's answers. Fix the handler and run oncelog push resend --all, or dismiss them.

      - alert: OncelogConsumerStuck
        expr: oncelog_findings_open{code="consumer-stuck"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the workers of a consumer take a partition, but get no further in it."
          description: The status page names the consumer and the record. Fix the handler, or give its workers a dead-letter topic.

      - alert: OncelogConsumerBehind
        # resets counts how often it fell. If it never does, nobody commits, perhaps in a topic with few records.
        expr: >-
          min_over_time(oncelog_consumer_lag_records[15m]) > 0
          and (delta(oncelog_consumer_lag_records[15m]) > 0 or resets(oncelog_consumer_lag_records[15m]) == 0)
          unless on (instance, topic, consumer) oncelog_consumer_scheduled
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the consumer {{ $labels.consumer }} of {{ $labels.topic }} does not keep up: at least {{ $value }} records wait for it."
          description: The overview of the status page says whether its workers are gone. If they are at work, raise their concurrency or start more of them. If the consumer is no longer needed, delete it (oncelog consumers delete).

      - alert: OncelogRecordsWaiting
        # Unlike the lag, the age also tells of a consumer that catches up too slowly.
        expr: oncelog_consumer_oldest_waiting_seconds > 1800 unless on (instance, topic, consumer) oncelog_consumer_scheduled
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a record of {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for the consumer {{ $labels.consumer }}."
          description: The overview of the status page says why, and whether the consumer is catching up. Mark the consumer of a nightly job with oncelog consumers update --scheduled.

      - alert: OncelogDeliveryStopped
        # The oldest record has stayed the same, so its age has grown with the clock, and the lag has never fallen.
        expr: >-
          oncelog_consumer_oldest_waiting_seconds > 1800 and delta(oncelog_consumer_oldest_waiting_seconds[15m]) > 870
          unless on (instance, topic, consumer) (resets(oncelog_consumer_lag_records[15m]) > 0 or oncelog_consumer_scheduled)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: delivery of {{ $labels.topic }} to {{ $labels.consumer }} stands still. Its oldest record has waited {{ $value | humanizeDuration }}."
          description: oncelog findings and the status page say why, such as a target that is down, a paused push or workers that are gone. Retention does not wait for a consumer.

      - alert: OncelogTrouble
        expr: max_over_time(oncelog_findings{level="trouble"}[1m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the status page says that the server is in trouble."
          description: Open the page. It says what is wrong and what to do.

      - alert: OncelogServerErrors
        # /findings?check=true answers 503 for any finding, even a single dead letter.
        expr: >-
          sum by (instance) (rate(oncelog_http_requests_total{code=~"5..",route!="/findings"}[5m]))
          > 0.01 * sum by (instance) (rate(oncelog_http_requests_total[5m]))
          unless on (instance) max_over_time(oncelog_bucket_role{role="standby"}[5m]) == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: more than 1 % of the requests fail because of the server."
          description: Each failure has a log line with its problem.code. overloaded means that the disk cannot keep up, commit-timeout that it hangs. Please report internal as a bug. storage-full and storage-failed have alerts of their own.

      - alert: OncelogCommitsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(oncelog_commit_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: commits take {{ $value | humanizeDuration }}; the disk is slow to sync."
          description: Every append waits for the disk. Find out what else writes to it, and whether it is failing.

      - alert: OncelogDiskLow
        # What is free in the file counts, unless it has been given back to the disk.
        expr: >-
          oncelog_disk_free_bytes >= 0 and oncelog_disk_free_bytes
          + clamp_min(oncelog_store_free_bytes - (oncelog_store_size_bytes - oncelog_store_allocated_bytes), 0) < 1073741824
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: less than 1 GiB is left for records."
          description: Trim or delete topics, limit their retention, or use a larger disk. Below --disk-reserve the server refuses appends.

      - alert: OncelogDiskFillsUp
        expr: oncelog_disk_free_bytes > 0 and predict_linear(oncelog_disk_free_bytes[6h], 86400) < 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: if it goes on like the last six hours, the disk is full within a day."
          description: Find out which topics grow (oncelog topic list) and limit their retention, or use a larger disk.

      - alert: OncelogFilesLow
        expr: process_open_fds > 0.8 * process_max_fds and on (instance) oncelog_build_info
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} files and connections are open, more than 80 % of the limit."
          description: Raise LimitNOFILE in the service, or find out who opens so many connections. At the limit, new connections fail.

      - alert: OncelogNearMaxProducers
        expr: >-
          oncelog_partitions_near_max_producers > 0
          or (oncelog_producers > 0.9 * oncelog_producers_max and oncelog_producers_max > 0)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: it nearly remembers as many producers as it may. At the limit it forgets those that have been idle for longest."
          description: Raise maxProducers of the topic or --max-producers, or find out who takes a new producer id for each request.

      - alert: OncelogProducersEvicted
        expr: increase(oncelog_producers_evicted_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: it forgets producers early, to make room for others."
          description: If a forgotten producer comes back, it gets producer-expired, learns what is stored, and goes on with a higher epoch. Raise maxProducers of the topic or --max-producers, or find out who takes a new producer id for each request.

      - alert: OncelogProducersCutOff
        expr: increase(oncelog_producers_cut_off_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: so many producers have expired that a partition no longer remembers what each of them stored."
          description: Nothing is stored twice, but a producer that comes back after a long time cannot learn what was stored.

      - alert: OncelogReadPinsPages
        expr: min_over_time(oncelog_bbolt_open_read_transactions[10m]) > 0 and delta(oncelog_bbolt_pending_pages[10m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the space of deleted records cannot be used again, because a read does not end."
          description: Check whether a backup is stuck. If there is none, this is a bug; please report it. A restart helps.

      - alert: OncelogCertificateExpires
        expr: oncelog_tls_certificate_not_after_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires in {{ $value | humanizeDuration }}."
          description: Replace the certificate and key files. The server reads them by itself, or at once on SIGHUP.

      - alert: OncelogBackupOld
        # Only a server without a bucket or a cluster has this metric. It is 0 after a restart, so this looks
        # back. A new server gets two days, too.
        expr: >-
          time() - max_over_time(oncelog_last_backup_timestamp_seconds[2d]) > 2 * 86400
          and oncelog_last_backup_timestamp_seconds
          and max_over_time(oncelog_last_backup_timestamp_seconds[1w] offset 2d)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: its records are on one disk, and nobody has taken a backup for two days."
          description: Run oncelog backup each day and keep the file on another machine, or give the server a second copy with --bucket.

      - alert: OncelogBucketOutage
        expr: oncelog_bucket_outage == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: it cannot use its bucket. A writer refuses appends and reads, and a standby cannot take over."
          description: The status page and the log have the cause. Check the network, the credentials and the provider. The server resumes by itself, and nothing that was acknowledged is lost.

      - alert: OncelogNoWriter
        expr: max by (bucket) (oncelog_bucket_role{role="writer"}) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.bucket }}: no server writes to it, so nobody takes appends."
          description: Look at the status pages of its servers. One that is starting may still be restoring the store. A standby with --take-over-after never waits for you; restart it with 0s.

      - alert: OncelogBucketSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(oncelog_bucket_wait_duration_seconds_bucket[5m]))) > 2
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: answers wait up to {{ $value | humanizeDuration }} for the bucket."
          description: Every append waits for a write to the bucket, and after five seconds it fails. Check --bucket-every, the bandwidth, and whether the bucket is in the same region.

      - alert: OncelogStandbyFull
        expr: oncelog_bucket_standby_full == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: this standby has no room for records. If it takes over, it refuses every append."
          description: Free space on its disk, or trim topics on the writer.

      - alert: OncelogBaseFailed
        expr: oncelog_bucket_base_failed == 1
        for: 2h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: it cannot upload a base, or cannot clean up its bucket."
          description: The status page has the cause. Nothing is lost, but the bucket grows and a restore takes longer. A base needs as much free disk space as a backup, and the clean-up needs the right to delete.

      - alert: OncelogBucketLocked
        expr: oncelog_findings_open{code="bucket-locked"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a retention policy or a hold keeps its bucket from deleting."
          description: Nothing is lost, but the bucket grows, and erased records cannot leave it. The status page has the cause. Remove the policy or the hold, or move the store to another bucket.
