# These tests show when each alert fires, and that none fires on a healthy server. Run them with:
#   promtool test rules docs/deploy/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a healthy server
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x480'}
      - {series: 'process_start_time_seconds{instance="a"}', values: '1000x480'}
      - {series: 'process_open_fds{instance="a"}', values: '20x480'}
      - {series: 'process_max_fds{instance="a"}', values: '65536x480'}
      - {series: 'oncelog_unready{instance="a",code="not-ready"}', values: '1 1 0x478'}
      - {series: 'oncelog_unready{instance="a",code="draining"}', values: '0x480'}
      - {series: 'oncelog_unready{instance="a",code="storage-full"}', values: '0x480'}
      - {series: 'oncelog_unready{instance="a",code="storage-failed"}', values: '0x480'}
      - {series: 'oncelog_findings{instance="a",level="trouble"}', values: '0x480'}
      - {series: 'oncelog_partitions_out_of_service{instance="a"}', values: '0x480'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="c"}', values: '0 500 20 0x477'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="c"}', values: '0 50 110 0x477'}
      - {series: 'oncelog_gaps_lasting_total{instance="a"}', values: '3x480'}
      - {series: 'oncelog_batches_reused_total{instance="a"}', values: '2x480'}
      - {series: 'oncelog_appends_refused_total{instance="a",code="too-large"}', values: '4x480'}
      - {series: 'oncelog_appends_refused_total{instance="a",code="rate-limited"}', values: '0+1x480'}
      - {series: 'oncelog_appends_refused_total{instance="a",code="unauthenticated"}', values: '0+1x480'} # Basic challenges
      - {series: 'oncelog_stranger_requests_total{instance="a"}', values: '0+1000x480'}
      - {series: 'oncelog_findings_open{instance="a",code="push-blocked"}', values: '0x480'}
      - {series: 'oncelog_hooks_refused_total{instance="a"}', values: '2x480'}
      - {series: 'oncelog_hook_requests_total{instance="a",outcome="stored"}', values: '0+100x480'}
      - {series: 'oncelog_hook_requests_total{instance="a",outcome="unknown-source"}', values: '0+5x480'}
      - {series: 'oncelog_push_attempts_total{instance="a",outcome="failed"}', values: '0+1x480'}
      - {series: 'oncelog_dead_letters_open{instance="a",topic="t",consumer="c"}', values: '0x480'}
      - {series: 'oncelog_http_requests_total{instance="a",code="200"}', values: '0+1000x480'}
      - {series: 'oncelog_http_requests_total{instance="a",code="503"}', values: '0+5x480'}
      - {series: 'oncelog_commit_duration_seconds_bucket{instance="a",le="0.01"}', values: '0+100x480'}
      - {series: 'oncelog_commit_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x480'}
      - {series: 'oncelog_disk_free_bytes{instance="a"}', values: '9e10-1e6x480'}
      - {series: 'oncelog_store_free_bytes{instance="a"}', values: '0x480'}
      - {series: 'oncelog_store_size_bytes{instance="a"}', values: '1e11x480'}
      - {series: 'oncelog_store_allocated_bytes{instance="a"}', values: '1e11x480'}
      - {series: 'oncelog_partitions_near_max_producers{instance="a"}', values: '0x480'}
      - {series: 'oncelog_producers{instance="a"}', values: '1000x480'}
      - {series: 'oncelog_producers_max{instance="a"}', values: '0x480'}
      - {series: 'oncelog_producers_evicted_total{instance="a"}', values: '0x480'}
      - {series: 'oncelog_producers_cut_off_total{instance="a"}', values: '0x480'}
      - {series: 'oncelog_bbolt_open_read_transactions{instance="a"}', values: '0 1 0 0x477'}
      - {series: 'oncelog_bbolt_pending_pages{instance="a"}', values: '10 300 10 10x477'}
      - {series: 'oncelog_tls_certificate_not_after_timestamp_seconds{instance="a"}', values: '5000000x480'}
    promql_expr_test:
      - {eval_time: 1m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
      - {eval_time: 8h, expr: 'ALERTS', exp_samples: []}

  - name: nothing is scraped
    interval: 1m
    promql_expr_test:
      - {eval_time: 1m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogGone"}', value: 1}]}

  - name: one of two servers is down, and an unrelated program that is down is ignored
    interval: 1m
    input_series:
      - {series: 'up{job="oncelog",instance="a"}', values: '1 1 0x20'}
      - {series: 'up{job="oncelog",instance="b"}', values: '1x20'}
      - {series: 'up{job="other",instance="c"}', values: '0x20'}
      - {series: 'oncelog_build_info{job="oncelog",instance="a"}', values: '1 1 stale'}
      - {series: 'oncelog_build_info{job="oncelog",instance="b"}', values: '1x20'}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="OncelogGone", instance="a"}', value: 1}]

  - name: discovery removes the only server in the namespace alone, and one of the two in pair
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{job="oncelog",namespace="alone",instance="a"}', values: '1x10 stale'}
      - {series: 'oncelog_build_info{job="oncelog",namespace="pair",instance="b"}', values: '1x10 stale'}
      - {series: 'oncelog_build_info{job="oncelog",namespace="pair",instance="c"}', values: '1x60'}
      - {series: 'oncelog_build_info{job="oncelog",namespace="healthy",instance="d"}', values: '1x60'}
    promql_expr_test:
      - {eval_time: 12m, expr: *firing, exp_samples: []}
      - eval_time: 60m
        expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogGone", namespace="alone"}', value: 1}
          - {labels: '{alertname="OncelogGone", namespace="pair"}', value: 1}

  - name: a pod is replaced by one with another address, and gateways are scaled down
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{job="server",instance="old"}', values: '1x20 stale'}
      - {series: 'oncelog_build_info{job="server",instance="new"}', values: '_x17 1x30'}
      - {series: 'oncelog_build_info{job="gateways",instance="a"}', values: '1x20 stale'}
      - {series: 'oncelog_cluster_info{job="gateways",instance="a"}', values: '1x20 stale'}
      - {series: 'oncelog_build_info{job="gateways",instance="b"}', values: '1x40'}
      - {series: 'oncelog_cluster_info{job="gateways",instance="b"}', values: '1x40'}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS[40m])', exp_samples: []}

  - name: another job on the same machine restarts, and runs out of files
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{job="oncelog",instance="a"}', values: '1x20'}
      - {series: 'process_start_time_seconds{job="postgres",instance="a"}', values: '0+60x20'}
      - {series: 'process_open_fds{job="postgres",instance="a"}', values: '900x20'}
      - {series: 'process_max_fds{job="postgres",instance="a"}', values: '1024x20'}
    promql_expr_test:
      - {eval_time: 10m, expr: 'ALERTS', exp_samples: []}

  - name: one webhook is refused
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_appends_refused_total{instance="a",code="unauthenticated"}', values: '0 0 0 1x27'}
      - {series: 'oncelog_findings_open{instance="a",code="unauthenticated"}', values: '0 0 0 1x27'}
      - {series: 'oncelog_appends_refused_total{instance="a",code="too-large"}', values: '0x30'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - eval_time: 3m
        expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="OncelogAppendsRefused", code="unauthenticated"}', value: 1}]
      - {eval_time: 20m, expr: *firing, exp_samples: []}

  - name: the server refuses appends
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_unready{instance="a",code="storage-failed"}', values: '0 1x20'}
      - {series: 'oncelog_unready{instance="a",code="storage-full"}', values: '0 0 1 0x20'}
      - {series: 'oncelog_unready{instance="a",code="not-ready"}', values: '0 0 0 1x20'}
      - {series: 'oncelog_unready{instance="a",code="draining"}', values: '0x20'}
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogStorageFailed"}', value: 1}, {labels: '{alertname="OncelogStorageFull"}', value: 1}]
      - eval_time: 7m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogStorageFailed"}', value: 1}]
      - eval_time: 8m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogStorageFailed"}', value: 1}, {labels: '{alertname="OncelogNotReady"}', value: 1}]

  - name: gateway a loses Kafka, b does not finish stopping, and c has no cluster and is starting
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_cluster_info{instance="a",cluster="k",gateway="1"}', values: '1x20'}
      - {series: 'oncelog_cluster_info{instance="b",cluster="k",gateway="2"}', values: '1x20'}
      - {series: 'oncelog_unready{instance="a",code="not-ready"}', values: '0 1x10 0x9'}
      - {series: 'oncelog_unready{instance="b",code="not-ready"}', values: '0x20'}
      - {series: 'oncelog_unready{instance="b",code="draining"}', values: '0 1x10 0x9'}
      - {series: 'oncelog_unready{instance="c",code="not-ready"}', values: '0 1x10 0x9'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogKafkaUnreachable", instance="a"}', value: 1}
          - {labels: '{alertname="OncelogNotReady", instance="b"}', value: 1}
          - {labels: '{alertname="OncelogNotReady", instance="c"}', value: 1}
      - {eval_time: 13m, expr: *firing, exp_samples: []}

  - name: the server keeps restarting, and an unrelated process that restarts is ignored
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'process_start_time_seconds{instance="a"}', values: '1 2 3 4x20'}
      - {series: 'process_start_time_seconds{instance="other"}', values: '1 2 3 4x20'}
      - {series: 'process_open_fds{instance="a"}', values: '900x20'}
      - {series: 'process_open_fds{instance="other"}', values: '900x20'}
      - {series: 'process_max_fds{instance="a"}', values: '1024x20'}
      - {series: 'process_max_fds{instance="other"}', values: '1024x20'}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogRestarts"}', value: 1}, {labels: '{alertname="OncelogFilesLow"}', value: 1}]

  - name: producers send bad sequences, or stored data is damaged
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_partitions_out_of_service{instance="a"}', values: '0 2x20'}
      - {series: 'oncelog_gaps_lasting_total{instance="a"}', values: '3 4x20'}
      - {series: 'oncelog_batches_reused_total{instance="a"}', values: '0 1x20'}
      - {series: 'oncelog_findings{instance="a",level="trouble"}', values: '0 1x20'}
      - {series: 'oncelog_findings{instance="a",level="attention"}', values: '1x20'}
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="OncelogOutOfService"}', value: 1}
          - {labels: '{alertname="OncelogLastingGap"}', value: 1}
          - {labels: '{alertname="OncelogSequenceReused"}', value: 1}
          - {labels: '{alertname="OncelogTrouble"}', value: 1}

  - name: the server fails or is slow
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_http_requests_total{instance="a",code="200"}', values: '0+97x20'}
      - {series: 'oncelog_http_requests_total{instance="a",code="503"}', values: '0+1x20'}
      - {series: 'oncelog_http_requests_total{instance="a",code="500"}', values: '0+1x20'}
      - {series: 'oncelog_http_requests_total{instance="a",code="409"}', values: '0+1x20'}
      - {series: 'oncelog_commit_duration_seconds_bucket{instance="a",le="1"}', values: '0+90x20'}
      - {series: 'oncelog_commit_duration_seconds_bucket{instance="a",le="2"}', values: '0+100x20'}
      - {series: 'oncelog_commit_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x20'}
    promql_expr_test:
      - eval_time: 8m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogServerErrors"}', value: 1}]
      - eval_time: 15m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogServerErrors"}', value: 1}, {labels: '{alertname="OncelogCommitsSlow"}', value: 1}]

  - name: timeouts of combined appends are routine only on a gateway
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="gateway"}', values: '1x20'}
      - {series: 'oncelog_cluster_info{instance="gateway"}', values: '1x20'}
      - {series: 'oncelog_http_requests_total{instance="gateway",route="/appends",code="501"}', values: '0+5x20'}
      - {series: 'oncelog_http_requests_total{instance="gateway",route="/appends",code="504"}', values: '0+5x20'}
      - {series: 'oncelog_http_requests_total{instance="single",route="/appends",code="504"}', values: '0x10 5+5x9'}
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogServerErrors"}', value: 1}]

  - name: disk space is low, unless the store's file has free space or the disk's free space is unknown
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_disk_free_bytes{instance="low"}', values: '5e8x20'}
      - {series: 'oncelog_store_free_bytes{instance="low"}', values: '5e8x20'}
      - {series: 'oncelog_store_size_bytes{instance="low"}', values: '1e11x20'}
      - {series: 'oncelog_store_allocated_bytes{instance="low"}', values: '1e11x20'}
      - {series: 'oncelog_disk_free_bytes{instance="roomy"}', values: '5e8x20'}
      - {series: 'oncelog_store_free_bytes{instance="roomy"}', values: '6e8x20'}
      - {series: 'oncelog_store_size_bytes{instance="roomy"}', values: '1e11x20'}
      - {series: 'oncelog_store_allocated_bytes{instance="roomy"}', values: '1e11x20'}
      - {series: 'oncelog_disk_free_bytes{instance="unknown"}', values: '-1x20'}
      - {series: 'oncelog_store_free_bytes{instance="unknown"}', values: '0x20'}
      - {series: 'oncelog_store_size_bytes{instance="unknown"}', values: '1e11x20'}
      - {series: 'oncelog_store_allocated_bytes{instance="unknown"}', values: '1e11x20'}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="OncelogDiskLow", instance="low"}', value: 1}]

  - name: the disk fills up
    interval: 5m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x96'}
      - {series: 'oncelog_disk_free_bytes{instance="a"}', values: '96e9-1e9x90'}
      - {series: 'oncelog_store_free_bytes{instance="a"}', values: '0x96'}
      - {series: 'oncelog_store_size_bytes{instance="a"}', values: '1e11x96'}
      - {series: 'oncelog_store_allocated_bytes{instance="a"}', values: '1e11x96'}
    promql_expr_test:
      - {eval_time: 7h, expr: *firing, exp_samples: [{labels: '{alertname="OncelogDiskFillsUp"}', value: 1}]}

  - name: producers reach their limits
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_partitions_near_max_producers{instance="a"}', values: '1x20'}
      - {series: 'oncelog_producers{instance="b"}', values: '95x20'}
      - {series: 'oncelog_producers_max{instance="b"}', values: '100x20'}
      - {series: 'oncelog_producers{instance="c"}', values: '95x20'}
      - {series: 'oncelog_producers_max{instance="c"}', values: '0x20'}
      - {series: 'oncelog_producers_evicted_total{instance="a"}', values: '0 1x20'}
      - {series: 'oncelog_producers_cut_off_total{instance="a"}', values: '0 1x20'}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="OncelogNearMaxProducers"}', value: 2}
          - {labels: '{alertname="OncelogProducersEvicted"}', value: 1}
          - {labels: '{alertname="OncelogProducersCutOff"}', value: 1}

  - name: a consumer falls behind, one is dead, another one catches up, and one is slow but steady
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="behind"}', values: '1+100x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="ahead"}', values: '9000-100x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="steady"}', values: '70-2x9 70-2x9 70-2x9 70-2x9 70-2x9 70-2x9'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="quiet",consumer="dead"}', values: '0 1x29 2x29'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="nightly"}', values: '1+100x60'}
      - {series: 'oncelog_consumer_scheduled{instance="a",topic="t",consumer="nightly"}', values: '1x60'}
    promql_expr_test:
      - eval_time: 45m
        expr: count by (alertname, consumer) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogConsumerBehind", consumer="behind"}', value: 1}
          - {labels: '{alertname="OncelogConsumerBehind", consumer="dead"}', value: 1}

  - name: the abandoned group of another Kafka application alerts nobody
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="console"}', values: '5+5x60'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="console"}', values: '3600+60x60'}
      - {series: 'oncelog_consumer_external{instance="a",topic="t",consumer="console"}', values: '1x60'}
    promql_expr_test:
      - {eval_time: 60m, expr: *firing, exp_samples: []}

  - name: records wait ever longer for one consumer, briefly for another, and for a scheduled one
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x60'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="slow"}', values: '0+55x49 0x10'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="rewound"}', values: '0x36 90000x3 0x20'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="nightly"}', values: '0+60x60'}
      - {series: 'oncelog_consumer_scheduled{instance="a",topic="t",consumer="nightly"}', values: '1x60'}
    promql_expr_test:
      - {eval_time: 30m, expr: *firing, exp_samples: []}
      - eval_time: 40m
        expr: count by (alertname, consumer) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogRecordsWaiting", consumer="slow"}', value: 1}
      - {eval_time: 55m, expr: *firing, exp_samples: []}

  - name: delivery has stalled for two consumers, while one is slow, one works through an import, and one is scheduled
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x60'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="busy"}', values: '0+60x49 0x10'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="busy"}', values: '1+50x49 0x10'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="quiet"}', values: '0+60x49 0x10'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="quiet"}', values: '1x49 0x10'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="slow"}', values: '1800+30x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="slow"}', values: '1+50x60'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="import"}', values: '0+60x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="import"}', values: '9000-100x60'}
      - {series: 'oncelog_consumer_oldest_waiting_seconds{instance="a",topic="t",consumer="nightly"}', values: '0+60x60'}
      - {series: 'oncelog_consumer_lag_records{instance="a",topic="t",consumer="nightly"}', values: '1+50x60'}
      - {series: 'oncelog_consumer_scheduled{instance="a",topic="t",consumer="nightly"}', values: '1x60'}
    promql_expr_test:
      - eval_time: 30m
        expr: &paging count by (alertname, consumer) (ALERTS{alertstate="firing",severity="page"})
        exp_samples: []
      - eval_time: 37m
        expr: *paging
        exp_samples:
          - {labels: '{alertname="OncelogDeliveryStopped", consumer="busy"}', value: 1}
          - {labels: '{alertname="OncelogDeliveryStopped", consumer="quiet"}', value: 1}
      - {eval_time: 55m, expr: *paging, exp_samples: []}

  - name: an uptime monitor gets 503 for a finding
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x20'}
      - {series: 'oncelog_http_requests_total{instance="a",route="/findings",code="503"}', values: '0+1x20'}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}

  - name: webhooks are refused for their signature on a, for the secret key on b, and while the disk of c is full
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_hooks_refused_total{instance="a"}', values: '0 1x29'}
      - {series: 'oncelog_findings_open{instance="b",code="secret-key"}', values: '1x4 0x25'}
      - {series: 'oncelog_hooks_refused_total{instance="b"}', values: '0+1x4 4x25'}
      - {series: 'oncelog_unready{instance="c",code="storage-full"}', values: '1x3 0x26'}
      - {series: 'oncelog_hooks_refused_total{instance="c"}', values: '0+1x3 3x26'}
    promql_expr_test:
      - eval_time: 3m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogWebhooksRefused", instance="a"}', value: 1}
          - {labels: '{alertname="OncelogSourceLocked", instance="b"}', value: 1}
          - {labels: '{alertname="OncelogStorageFull", instance="c"}', value: 1}
      - {eval_time: 25m, expr: *firing, exp_samples: []}

  - name: event ids are reused, webhooks have to be redelivered, a consumer is stuck, and a sender uses GET
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_findings_open{instance="a",code="hook-id-reused"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="hook-outage"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="rolled-back"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="file-replaced"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="partition-limit"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="clock-ahead"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="token-expiry"}', values: '0 1x4 0x24'}
      - {series: 'oncelog_findings_open{instance="a",code="consumer-stuck"}', values: '0 1x4 0x24'}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="OncelogEventIDsReused"}', value: 1}
          - {labels: '{alertname="OncelogWebhookOutage"}', value: 1}
          - {labels: '{alertname="OncelogRolledBack"}', value: 1}
          - {labels: '{alertname="OncelogFileReplaced"}', value: 1}
          - {labels: '{alertname="OncelogPartitionLimit"}', value: 1}
          - {labels: '{alertname="OncelogClockAhead"}', value: 1}
          - {labels: '{alertname="OncelogTokenExpires"}', value: 1}
          - {labels: '{alertname="OncelogConsumerStuck"}', value: 1}
      - {eval_time: 10m, expr: *firing, exp_samples: []}

  - name: a push stays blocked on a, recovers on b, and gives up on a record on c
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_findings_open{instance="a",code="push-blocked"}', values: '0 1x29'}
      - {series: 'oncelog_findings_open{instance="b",code="push-blocked"}', values: '0 1x9 0x19'}
      - {series: 'oncelog_dead_letters_open{instance="c",topic="t",consumer="shop"}', values: '0x14 1x15'}
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogPushBlocked", instance="a"}', value: 1}
          - {labels: '{alertname="OncelogDeadLetters", instance="c"}', value: 1}

  - name: a standby is full, and a store has given its free pages back to a disk that runs low
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x10'}
      - {series: 'oncelog_bucket_standby_full{instance="a"}', values: '1x10'}
      - {series: 'oncelog_disk_free_bytes{instance="b"}', values: '1e8x10'}
      - {series: 'oncelog_store_free_bytes{instance="b"}', values: '5e9x10'}
      - {series: 'oncelog_store_size_bytes{instance="b"}', values: '6e9x10'}
      - {series: 'oncelog_store_allocated_bytes{instance="b"}', values: '1e9x10'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="OncelogStandbyFull"}', value: 1}
          - {labels: '{alertname="OncelogDiskLow"}', value: 1}

  - name: a read stays open
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x40'}
      - {series: 'oncelog_bbolt_open_read_transactions{instance="a"}', values: '1x40'}
      - {series: 'oncelog_bbolt_pending_pages{instance="a"}', values: '10+5x40'}
    promql_expr_test:
      - {eval_time: 25m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogReadPinsPages"}', value: 1}]}

  - name: checkpoints are slow for a while, and then only limit the speed of an import
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_checkpoint_wait_seconds_total{instance="a"}', values: '0+50x30'}
      - {series: 'oncelog_findings_open{instance="a",code="checkpoints-slow"}', values: '0 1x4 0x24'}
    promql_expr_test:
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogCheckpointsSlow"}', value: 1}]}
      - {eval_time: 30m, expr: *firing, exp_samples: []}

  - name: the certificate expires
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x5'}
      - {series: 'oncelog_tls_certificate_not_after_timestamp_seconds{instance="a"}', values: '1000000x5'}
      - {series: 'oncelog_findings_open{instance="a",code="certificate-expiry"}', values: '1x5'}
      # A short-lived certificate that is not due yet must not count.
      - {series: 'oncelog_tls_certificate_not_after_timestamp_seconds{instance="b"}', values: '400000x5'}
      - {series: 'oncelog_findings_open{instance="b",code="certificate-expiry"}', values: '0x5'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogCertificateExpires"}', value: 1}]}

  - name: idempotency keys fill the brokers of one cluster
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x5'}
      - {series: 'oncelog_kafka_keys{instance="a"}', values: '1700000x5'}
      - {series: 'oncelog_findings_open{instance="a",code="kafka-keys"}', values: '1x5'}
      # Brokers with a large heap may have more keys.
      - {series: 'oncelog_kafka_keys{instance="b"}', values: '9000000x5'}
      - {series: 'oncelog_findings_open{instance="b",code="kafka-keys"}', values: '0x5'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogKafkaKeys"}', value: 1}]}

  - name: the brokers of one cluster are upgraded to a faulty version
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x5'}
      - {series: 'oncelog_findings_open{instance="a",code="kafka-version"}', values: '1x5'}
      - {series: 'oncelog_findings_open{instance="b",code="kafka-version"}', values: '0x5'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: [{labels: '{alertname="OncelogKafkaVersion"}', value: 1}]}

  - name: a writer and its standby are healthy, although the standby refuses the load balancer's probes
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x30'}
      - {series: 'oncelog_bucket_role{instance="a",bucket="s3://b/p",role="writer"}', values: '1x30'}
      - {series: 'oncelog_bucket_role{instance="b",bucket="s3://b/p",role="writer"}', values: '0x30'}
      - {series: 'oncelog_bucket_role{instance="b",bucket="s3://b/p",role="standby"}', values: '1x30'}
      - {series: 'oncelog_bucket_outage{instance="a"}', values: '0 1 0x28'}
      - {series: 'oncelog_bucket_base_failed{instance="a"}', values: '0x30'}
      - {series: 'oncelog_bucket_wait_duration_seconds_bucket{instance="a",le="0.25"}', values: '0+100x30'}
      - {series: 'oncelog_bucket_wait_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x30'}
      - {series: 'oncelog_unready{instance="b",code="not-ready"}', values: '1x30'}
      - {series: 'oncelog_http_requests_total{instance="b",code="503"}', values: '0+60x30'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - {eval_time: 30m, expr: 'ALERTS', exp_samples: []}

  - name: one bucket is unreachable, one has no writer, and one is slow and gets no base
    interval: 1m
    input_series:
      - {series: 'oncelog_build_info{instance="a"}', values: '1x130'}
      - {series: 'oncelog_bucket_role{instance="a",bucket="s3://b/out",role="writer"}', values: '1x130'}
      - {series: 'oncelog_bucket_outage{instance="a"}', values: '1x130'}
      - {series: 'oncelog_unready{instance="a",code="not-ready"}', values: '1x130'}
      - {series: 'oncelog_bucket_role{instance="b",bucket="s3://b/alone",role="writer"}', values: '0x130'}
      - {series: 'oncelog_bucket_base_failed{instance="c"}', values: '1x130'}
      - {series: 'oncelog_findings_open{instance="c",code="bucket-locked"}', values: '0x20 1x109'}
      - {series: 'oncelog_bucket_wait_duration_seconds_bucket{instance="c",le="2"}', values: '0+10x130'}
      - {series: 'oncelog_bucket_wait_duration_seconds_bucket{instance="c",le="4"}', values: '0+100x130'}
      - {series: 'oncelog_bucket_wait_duration_seconds_bucket{instance="c",le="+Inf"}', values: '0+100x130'}
    promql_expr_test:
      - eval_time: 8m
        expr: *firing
        exp_samples: [{labels: '{alertname="OncelogBucketOutage"}', value: 1}, {labels: '{alertname="OncelogNoWriter"}', value: 1}]
      - eval_time: 125m
        expr: count by (alertname) (ALERTS{alertstate="firing",instance="c"})
        exp_samples: [{labels: '{alertname="OncelogBucketSlow"}', value: 1}, {labels: '{alertname="OncelogBaseFailed"}', value: 1}, {labels: '{alertname="OncelogBucketLocked"}', value: 1}]

  - name: one server never had a backup, the job of another has stopped, and a third was restarted after its backup
    interval: 5m
    input_series:
      - {series: 'oncelog_build_info{instance="never"}', values: '1x620'}
      - {series: 'oncelog_last_backup_timestamp_seconds{instance="never"}', values: '0x620'}
      - {series: 'oncelog_last_backup_timestamp_seconds{instance="stopped"}', values: '0x11 3600x608'}
      - {series: 'oncelog_last_backup_timestamp_seconds{instance="restarted"}', values: '0x287 86400x10 0x321'}
    promql_expr_test:
      - {eval_time: 47h, expr: *firing, exp_samples: []}
      - eval_time: 50h
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OncelogBackupOld", instance="never"}', value: 1}
          - {labels: '{alertname="OncelogBackupOld", instance="stopped"}', value: 1}
