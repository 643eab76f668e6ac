# Alert rules for Prometheus. The severity "page" needs attention now, and "ticket" within the day.
# The summary says what is wrong, and the description says what to do. alerts_test.yaml shows when each
# alert fires. Run it with: promtool test rules docs/deploy/alerts_test.yaml
#
# Series are joined on job and instance, because several programs may share an instance label. A rule that reads
# a histogram has a second query for a Prometheus that stores it as a native histogram.
groups:
  - name: oncelog
    rules:
      - alert: OncelogGone
        # Each "or" adds a case:
        # 1. A server that was seen in the last week stops responding.
        # 2. Service discovery has removed all servers of a job and namespace within the last day.
        # 3. It has removed some of them. Servers are counted, because a new pod has another instance label. A count
        #    must have lasted ten minutes, because old and new pods overlap. Gateways are exempt, since they scale.
        # 4. No server reports metrics.
        expr: >-
          up == 0 and on (job, instance) max_over_time(oncelog_build_info[1w])
          or on (job, namespace) (count by (job, namespace) (max_over_time(oncelog_build_info[1d]))
          unless on (job, namespace) oncelog_build_info)
          or on (job, namespace) (count by (job, namespace) (oncelog_build_info)
          < max_over_time(min_over_time(count by (job, namespace) (oncelog_build_info)[10m:1m])[1d:1m])
          unless on (job, namespace) max_over_time(oncelog_cluster_info[1d]))
          or on () absent(oncelog_build_info)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.instance $labels.namespace $labels.job \"all servers\" }}: Prometheus gets no metrics from a server."
          description: Check that the server is running and that Prometheus can read /metrics. With access control on, it needs a token with the consume scope. Clients keep their records and send them when the server is back. If you have removed the server on purpose, silence this alert for a day.

      - alert: OncelogStorageFailed
        expr: oncelog_unready{code="storage-failed"} == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: a write to disk failed, or the store's files were deleted. The server refuses appends."
          description: Read /readyz first. If oncelog.db was deleted, run oncelog backup before any restart, because the running server has the last copy; docs/recovery.md has the steps. If only a file of the journal was deleted, restart the server cleanly, without SIGKILL. After a failed write, no acknowledged records are lost. Check the log and the disk, restart the server, and run oncelog verify.

      - alert: OncelogStorageFull
        expr: oncelog_unready{code="storage-full"} == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the disk is full. The server refuses appends, but reads still work."
          description: Trim or delete topics, or free space on the disk. Appends then resume automatically. A standby does not take over from a writer whose disk is full; docs/recovery.md shows how to hand over.

      - alert: OncelogNotReady
        # A standby is never ready, and outages of the bucket and of Kafka have alerts of their own.
        expr: >-
          max by (job, instance) (oncelog_unready{code=~"not-ready|draining"}) == 1
          unless on (job, instance) (oncelog_bucket_role{role="standby"} == 1 or oncelog_bucket_outage == 1
          or (oncelog_unready{code="not-ready"} == 1 and on (job, instance) oncelog_cluster_info))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the server has been starting or stopping for five minutes."
          description: "Do not kill the server, or it will have to start over. /readyz says whether it is starting or stopping. After a crash, or on a slow disk, startup takes longer; the log shows its progress. A gateway does not finish starting until it reaches Kafka."

      - alert: OncelogKafkaUnreachable
        # Only a gateway has oncelog_cluster_info.
        expr: oncelog_unready{code="not-ready"} == 1 and on (job, instance) oncelog_cluster_info
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the gateway cannot use its Kafka cluster, so it refuses appends and reads."
          description: /readyz and the log show the cause. Check the brokers, the network and the credentials. The gateway resumes automatically; a restart does not help.

      - alert: OncelogRestarts
        expr: changes(process_start_time_seconds[15m]) > 2 and on (job, instance) oncelog_build_info
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the server started more than twice in 15 minutes."
          description: The last log lines before each start say why the server exited. If there are none, the system killed it, most often because memory ran out.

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
          summary: "{{ $labels.instance }}: a gap in a producer's sequence numbers has stayed open for 30 seconds, so records are missing."
          description: The log line "a producer has left a gap" names the producer, the partition and the sequences that are missing. The producer must send those records. If it no longer has them, as after a restore, they are lost. A named producer then claims its name again, and numbers its unacknowledged records from nextSeq. A producer without a name sends them with a higher epoch, from sequence 0.

      - alert: OncelogSequenceReused
        expr: increase(oncelog_batches_reused_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a producer reused a sequence number for a different record, which was not stored."
          description: Two programs share a producer id, or one restarted its sequence at 0 without a new epoch. The status page names the producer.

      - alert: OncelogAppendsRefused
        # Excludes codes that are transient or have their own alerts. The metric does not count requests from scanners.
        # The finding is resolved when the refused appends are retried successfully, as wget does after every Basic challenge.
        expr: >-
          increase(oncelog_appends_refused_total{code!~"rate-limited|overloaded|not-ready|draining|storage-full|storage-failed"}[15m]) > 0
          and on (job, instance, code) oncelog_findings_open > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: appends were refused with {{ $labels.code }}."
          description: The status page names the topic and says what to do. A webhook sender or log shipper might not retry, so resend the refused events after you fix the cause. If you replace a token, keep its --name, or retries are stored again.

      - alert: OncelogWebhooksRefused
        # The metric does not count requests from scanners. A server that is not ready has alerts of its own.
        expr: >-
          increase(oncelog_hooks_refused_total[15m]) > 0
          unless on (job, instance) (oncelog_unready == 1 or oncelog_findings_open{code="secret-key"} > 0)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: signed webhooks were refused."
          description: The status page names the topic, and oncelog source show lists the reasons. Fix the cause, then have the sender resend the events. GitHub never resends them automatically.

      - alert: OncelogSourceLocked
        expr: oncelog_findings_open{code="secret-key"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the server's secret key cannot decrypt some sources or pushes. Those sources refuse webhooks, and those pushes send nothing. A standby is affected once it takes over."
          description: The status page names them. Restart the server with the right --secret-key-file or secret.key, or set the sources and pushes again.

      - alert: OncelogFileReplaced
        expr: oncelog_findings_open{code="file-replaced"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the server reads an outdated TLS file, so it misses new certificates."
          description: The status page names the file. It is mounted as a single file, and was replaced outside the container. Restart the container, and mount the file's folder instead.

      - alert: OncelogPartitionLimit
        expr: oncelog_findings_open{code="partition-limit"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: new topics are refused, because there are too many partitions."
          description: Existing topics still work, but new users and streams get none. Raise --max-auto-partitions.

      - alert: OncelogEventIDsReused
        expr: oncelog_findings_open{code="hook-id-reused"} > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: different webhooks have the same event id, so all but the first are dropped."
          description: The status page names the topic. Run oncelog source update with another --idempotency-key-from, then have the sender resend only the events that the topic lacks. The stored ones would get new keys, and be stored twice.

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
          summary: "{{ $labels.instance }}: webhooks may have been missed while no server was ready."
          description: The status page names the topics and the period. Have the senders redeliver the events from that period; GitHub allows that for three days.

      - alert: OncelogPushBlocked
        # An occasional failure is normal, and does not raise a finding.
        expr: oncelog_findings_open{code="push-blocked"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a push has been failing for 15 minutes, and later records are waiting."
          description: The status page names the push and the cause, and says what to do. oncelog push show lists the target's responses. Retention can delete records that the push has not delivered yet.

      - alert: OncelogDeadLetters
        expr: oncelog_dead_letters_open > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the consumer {{ $labels.consumer }} of {{ $labels.topic }} has {{ $value }} open dead letters."
          description: oncelog dead-letters list shows them, with the handler's responses. Fix the handler and run oncelog push resend --all, or dismiss them.

      - alert: OncelogConsumerStuck
        expr: oncelog_findings_open{code="consumer-stuck"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a consumer's workers claim a partition, but make no progress in it."
          description: The status page names the consumer and the record. Fix the handler, or give its workers a dead-letter topic.

      - alert: OncelogConsumerBehind
        # resets counts how often the lag fell. It detects a consumer that never commits, even if the topic gets no new records.
        expr: >-
          min_over_time(oncelog_consumer_lag_records[15m]) > 0
          and (delta(oncelog_consumer_lag_records[15m]) > 0 or resets(oncelog_consumer_lag_records[15m]) == 0)
          unless on (job, instance, topic, consumer) (oncelog_consumer_scheduled or oncelog_consumer_external)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the consumer {{ $labels.consumer }} of {{ $labels.topic }} is not keeping up: at least {{ $value }} records are waiting."
          description: The overview of the status page says whether its workers have stopped. If they are running, raise their concurrency or start more of them. If the consumer is no longer needed, delete it (oncelog consumers delete).

      - alert: OncelogRecordsWaiting
        # Unlike the lag, the age of the oldest record also reveals a consumer that catches up too slowly.
        expr: oncelog_consumer_oldest_waiting_seconds > 1800 unless on (job, instance, topic, consumer) (oncelog_consumer_scheduled or oncelog_consumer_external)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a record of {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for the consumer {{ $labels.consumer }}."
          description: The overview of the status page says why, and whether the consumer is catching up. Mark the consumer of a nightly job with oncelog consumers update --scheduled.

      - alert: OncelogDeliveryStopped
        # The oldest record has stayed the same, so its age has grown with the clock, and the lag has never fallen.
        expr: >-
          oncelog_consumer_oldest_waiting_seconds > 1800 and delta(oncelog_consumer_oldest_waiting_seconds[15m]) > 870
          unless on (job, instance, topic, consumer) (resets(oncelog_consumer_lag_records[15m]) > 0 or oncelog_consumer_scheduled or oncelog_consumer_external)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: delivery of {{ $labels.topic }} to {{ $labels.consumer }} has stalled. Its oldest record has waited {{ $value | humanizeDuration }}."
          description: oncelog findings and the status page say why, such as a target that is down, a paused push or stopped workers. Retention can delete records that the consumer has not processed yet.

      - alert: OncelogTrouble
        expr: max_over_time(oncelog_findings{level="trouble"}[1m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the status page reports a serious problem with the server."
          description: Open the status page. It says what is wrong and what to do.

      - alert: OncelogServerErrors
        # /findings?check=true returns 503 for any finding, even a single dead letter.
        # A gateway gives up on /appends after a second. Clients then send the batches alone, and those requests count.
        expr: >-
          sum by (job, instance) (rate(oncelog_http_requests_total{code=~"5..",route!="/findings"}[5m])
          unless (rate(oncelog_http_requests_total{code=~"501|504",route="/appends"}[5m]) and on (job, instance) oncelog_cluster_info))
          > 0.01 * sum by (job, instance) (rate(oncelog_http_requests_total[5m]))
          unless on (job, instance) max_over_time(oncelog_bucket_role{role="standby"}[5m]) == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: more than 1 % of the requests fail because of the server."
          description: Each failure has a log line with its problem.code. overloaded means that the disk cannot keep up, and commit-timeout means that it hangs. Please report the code internal as a bug. storage-full and storage-failed have alerts of their own.

      - alert: OncelogCommitsSlow
        expr: >-
          (histogram_quantile(0.99, sum by (job, instance, le) (rate(oncelog_commit_duration_seconds_bucket[5m])))
          or histogram_quantile(0.99, sum by (job, instance) (rate(oncelog_commit_duration_seconds[5m])))) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: commits take {{ $value | humanizeDuration }}; the disk is slow to sync."
          description: Every append waits for the disk. Find out what else writes to it, and whether it is failing.

      - alert: OncelogCheckpointsSlow
        # The finding counts only long waits. The rate of the waiting time is also high during a healthy bulk import.
        expr: oncelog_findings_open{code="checkpoints-slow"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: appends keep waiting several seconds for checkpoints."
          description: Check whether the disk has reached its limit for reads or writes, and what else uses it.

      - alert: OncelogDiskLow
        # Free space inside the store's file counts too, unless it was already returned to the file system.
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
          summary: "{{ $labels.instance }}: at the growth rate of the last six hours, the disk will be full within a day."
          description: Find out which topics are growing (oncelog topic list) and limit their retention, or use a larger disk.

      - alert: OncelogFilesLow
        expr: process_open_fds > 0.8 * process_max_fds and on (job, instance) oncelog_build_info
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} files and connections are open, more than 80 % of the limit."
          description: Raise LimitNOFILE in the service, or find out which client opens so many connections. At the limit, new connections fail.

      - alert: OncelogNearMaxProducers
        expr: >-
          oncelog_partitions_near_max_producers > 0
          or (oncelog_producers > 0.9 * oncelog_producers_max and oncelog_producers_max > 0)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the number of producers is close to the limit. At the limit, the server evicts those that have been idle the longest."
          description: Raise the topic's maxProducers or --max-producers, or find out which client allocates a new producer id for each request.

      - alert: OncelogProducersEvicted
        expr: increase(oncelog_producers_evicted_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the server is evicting producers before they expire, because it has reached a producer limit."
          description: If an evicted producer comes back, it gets producer-expired, learns what is stored, and continues with a higher epoch. Raise the topic's maxProducers or --max-producers, or find out which client allocates a new producer id for each request.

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
          summary: "{{ $labels.instance }}: the space of deleted records cannot be reused, because a read transaction is staying open."
          description: Check whether a backup is stuck. If no backup is running, this is a bug; please report it. A restart helps.

      - alert: OncelogCertificateExpires
        # The finding decides when renewal is overdue. A fixed number of days would always fire for a short-lived certificate.
        expr: >-
          (oncelog_tls_certificate_not_after_timestamp_seconds - time())
          and ignoring (code) (oncelog_findings_open{code="certificate-expiry"} > 0)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the certificate is overdue for renewal, or not yet valid. It expires in {{ $value | humanizeDuration }}."
          description: Replace the certificate and key files. The server reloads them automatically, or immediately on SIGHUP.

      - alert: OncelogTokenExpires
        expr: oncelog_findings_open{code="token-expiry"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a token that is in use expires within a week."
          description: The status page names it. Create a token with the same --name, or retries are stored again. Give it to the program, and revoke the old one by its id.

      - alert: OncelogKafkaKeys
        # The finding comes at 80 % of --kafka-max-keys, or at 2 million keys if that flag is 0.
        expr: oncelog_kafka_keys and ignoring (code) (oncelog_findings_open{code="kafka-keys"} > 0)
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize }} idempotency keys and producer ids are filling the heap of the Kafka brokers."
          description: Requests with a key are refused at --kafka-max-keys. If that flag is 0, the brokers can run out of memory. docs/scale.md lists the ways out.

      - alert: OncelogKafkaVersion
        expr: oncelog_findings_open{code="kafka-version"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a broker runs a version of Kafka that can lose or repeat records."
          description: The status page names the broker and its fault. On Kafka 4.0 and 4.3, a gateway does not start again unless it has --kafka-allow-faulty-version.

      - alert: OncelogBackupOld
        # Only a server without a bucket or a cluster has this metric. It is 0 after a restart, so the rule uses
        # its maximum over two days. The alert does not fire during a new server's first two days.
        expr: >-
          time() - max_over_time(oncelog_last_backup_timestamp_seconds[2d]) > 2 * 86400
          and oncelog_last_backup_timestamp_seconds
          and max_over_time(oncelog_last_backup_timestamp_seconds[1w] offset 2d)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the records are on a single disk, and no backup has been taken for two days."
          description: Run oncelog backup each day and keep the file on another machine, or replicate the data with --bucket.

      - alert: OncelogBucketOutage
        expr: oncelog_bucket_outage == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the server cannot use its bucket. A writer refuses appends and reads, and a standby cannot take over."
          description: The status page and the log show the cause. Check the network, the credentials and the provider. The server resumes automatically, and no acknowledged records are lost.

      - alert: OncelogNoWriter
        expr: max by (bucket) (oncelog_bucket_role{role="writer"}) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.bucket }}: this bucket has no writer, so no server accepts appends."
          description: Check the status pages of the bucket's servers. A server that is starting may still be restoring the store. A standby with --take-over-after=never does not take over automatically; restart it with --take-over-after=0s.

      - alert: OncelogBucketSlow
        expr: >-
          (histogram_quantile(0.99, sum by (job, instance, le) (rate(oncelog_bucket_wait_duration_seconds_bucket[5m])))
          or histogram_quantile(0.99, sum by (job, instance) (rate(oncelog_bucket_wait_duration_seconds[5m])))) > 2
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: responses wait up to {{ $value | humanizeDuration }} for the bucket."
          description: Every append waits for a write to the bucket, and after five seconds it fails. Check --bucket-every, the bandwidth, and whether the bucket is in the same region.

      - alert: OncelogStandbyFull
        expr: oncelog_bucket_standby_full == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: this standby has no space left for records. If it takes over, it will refuse every append."
          description: Free space on its disk, or trim topics on the writer.

      - alert: OncelogBaseFailed
        expr: oncelog_bucket_base_failed == 1
        for: 2h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the server cannot upload a base (a full copy of the store), or cannot delete old objects from its bucket."
          description: The status page shows the cause. The server has all records, but the bucket grows, and a restore takes longer or fails. A base needs as much free disk space as a backup, and the clean-up needs permission to delete objects.

      - alert: OncelogBucketLocked
        expr: oncelog_findings_open{code="bucket-locked"} > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a retention policy or a hold prevents the server from deleting objects in its bucket."
          description: Nothing is lost, but the bucket grows, and erased records cannot be removed from it. The status page shows the cause. Remove the policy or the hold, or move the store to another bucket.
