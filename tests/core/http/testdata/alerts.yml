# For `promtool test rules`. The series have one sample a minute.
rule_files: [../../../../packaging/helm/prometheus-alerts.yml]
tests:
  - name: connections near the limit
    interval: 1m
    input_series:
      - {series: 'quorate_client_connections{job="quorate", instance="near"}', values: 10 205 205 10}
      - {series: 'quorate_client_connections_limit{job="quorate", instance="near"}', values: 256+0x3}
      - {series: 'quorate_client_connections{job="quorate", instance="below"}', values: 204+0x3}
      - {series: 'quorate_client_connections_limit{job="quorate", instance="below"}', values: 256+0x3}
      - {series: 'quorate_client_connections{job="quorate", instance="burst"}', values: 10 10 250 10}
      - {series: 'quorate_client_connections_limit{job="quorate", instance="burst"}', values: 256+0x3}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="QuorateConnectionsNearLimit", instance="near"}', value: 1}]
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: a watcher that stays behind, even by one revision
    interval: 1m
    input_series:
      - {series: 'quorate_watch_lag_seconds{job="quorate", instance="stuck"}', values: 0 10 70 0}
      - {series: 'quorate_watch_lag_revisions{job="quorate", instance="stuck"}', values: 0 1 1 0}
      - {series: 'quorate_watch_lag_seconds{job="quorate", instance="busy"}', values: 9+0x3}
      - {series: 'quorate_watch_lag_seconds{job="quorate", instance="replay"}', values: 0 0 40 0}
      - {series: 'quorate_watch_lag_revisions{job="quorate", instance="replay"}', values: 0 90000 20000 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="QuorateWatchersBehind", instance="stuck"}', value: 1}]
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: a member lacks an auth plugin for long, during a rolling restart, or has only another engine
    interval: 1m
    input_series:
      - {series: 'quorate_build_info{job="quorate", instance="a"}', values: 1+0x30}
      - {series: 'quorate_build_info{job="quorate", instance="b"}', values: 1+0x30}
      - {series: 'quorate_plugin_info{job="quorate", instance="a", plugin="storage-lmdb"}', values: 1+0x30}
      - {series: 'quorate_plugin_info{job="quorate", instance="a", plugin="auth-freeze"}', values: 1+0x30}
      - {series: 'quorate_plugin_info{job="quorate", instance="b", plugin="auth-freeze"}', values: _x8 1+0x5 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - {expr: *firing, eval_time: 25m, exp_samples: [{labels: '{alertname="QuorateAuthPluginsDiffer"}', value: 1}]}

  - name: an auth plugin that hangs, and one that is slow
    interval: 1m
    input_series:
      - {series: 'quorate_auth_plugin_call_seconds{job="quorate", instance="stuck"}', values: 0 10 70}
      - {series: 'quorate_auth_plugin_call_seconds{job="quorate", instance="slow"}', values: 4 4 4}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="QuorateAuthPluginHangs", instance="stuck"}', value: 1}]

  - name: an auth plugin that keeps failing, and one that has failed once
    interval: 1m
    input_series:
      - {series: 'quorate_auth_plugin_errors_total{job="quorate", instance="down"}', values: 0+3x8}
      - {series: 'quorate_auth_plugin_errors_total{job="quorate", instance="once"}', values: 0 9+0x7}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="QuorateAuthPluginFails", instance="down"}', value: 1}]

  - name: targets that leave discovery
    interval: 1m
    input_series:
      - {series: 'up{job="quorate-one", instance="0"}', values: 1+0x30}
      - {series: 'up{job="quorate-one", instance="1"}', values: 1+0x30}
      - {series: 'up{job="quorate-one", instance="2"}', values: 1 1 stale}
      - {series: 'etcd_server_has_leader{job="quorate-one", instance="0"}', values: 1+0x30}
      - {series: 'etcd_network_known_peers{job="quorate-one", instance="0", Remote="0"}', values: 1+0x30}
      - {series: 'etcd_network_known_peers{job="quorate-one", instance="0", Remote="1"}', values: 1+0x30}
      - {series: 'etcd_network_known_peers{job="quorate-one", instance="0", Remote="2"}', values: 1+0x30}
      - {series: 'up{job="quorate-two", instance="0"}', values: 1+0x30}
      - {series: 'up{job="quorate-two", instance="1"}', values: 1 1 stale}
      - {series: 'up{job="quorate-two", instance="2"}', values: 1 1 stale}
      - {series: 'etcd_server_has_leader{job="quorate-two", instance="0"}', values: 1 1 0+0x28}
      - {series: 'etcd_network_known_peers{job="quorate-two", instance="0", Remote="0"}', values: 1+0x30}
      - {series: 'etcd_network_known_peers{job="quorate-two", instance="0", Remote="1"}', values: 1+0x30}
      - {series: 'etcd_network_known_peers{job="quorate-two", instance="0", Remote="2"}', values: 1+0x30}
      - {series: 'up{job="quorate-all", instance="0"}', values: 1 1 stale}
      - {series: 'up{job="quorate-all", instance="1"}', values: 1 1 stale}
      - {series: 'up{job="quorate-all", instance="2"}', values: 1 1 stale}
      - {series: 'etcd_server_has_leader{job="quorate-all", instance="0"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="QuorateQuorumLost", alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{job="quorate-two"}', value: 1}, {labels: '{job="quorate-all"}', value: 1}]

  - name: a lock that times out is no failure of the member
    interval: 1m
    input_series:
      - series: >-
          grpc_server_handled_total{job="quorate", instance="Lock", grpc_type="unary", grpc_method="Lock",
          grpc_code="DeadlineExceeded"}
        values: 0+60x20
      - series: >-
          grpc_server_handled_total{job="quorate", instance="Put", grpc_type="unary", grpc_method="Put",
          grpc_code="DeadlineExceeded"}
        values: 0+60x20
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorateRequestsFailing", instance="Put"}', value: 1}]

  - name: over a tenth of the writes are slow, fewer are, and only reads are
    interval: 1m
    input_series:
      - series: >-
          etcd_server_request_duration_seconds_bucket{job="quorate", instance="slow", type="Txn", le="0.512"}
        values: 0+89x20
      - series: etcd_server_request_duration_seconds_count{job="quorate", instance="slow", type="Txn"}
        values: 0+100x20
      - series: >-
          etcd_server_request_duration_seconds_bucket{job="quorate", instance="below", type="Put", le="0.512"}
        values: 0+91x20
      - series: etcd_server_request_duration_seconds_count{job="quorate", instance="below", type="Put"}
        values: 0+100x20
      - series: >-
          etcd_server_request_duration_seconds_bucket{job="quorate", instance="reads", type="Range", le="0.512"}
        values: 0+0x20
      - series: etcd_server_request_duration_seconds_count{job="quorate", instance="reads", type="Range"}
        values: 0+100x20
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorateSlowRequests", instance="slow"}', value: 1}]

  - name: a prefix near its quota, once for all members
    interval: 1m
    input_series:
      - {series: 'quorate_prefix_quota_used_ratio{job="quorate", instance="0", prefix="/a/"}', values: 0.9+0x9}
      - {series: 'quorate_prefix_quota_used_ratio{job="quorate", instance="1", prefix="/a/"}', values: 0.9+0x9}
      - {series: 'quorate_prefix_quota_used_ratio{job="quorate", instance="0", prefix="/b/"}', values: 0.8+0x9}
    promql_expr_test:
      - expr: count by (prefix) (ALERTS{alertname="QuoratePrefixQuotaNearlyUsed", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{prefix="/a/"}', value: 1}]

  - name: a split, but no election or removal
    interval: 1m
    input_series:
      - {series: 'etcd_server_is_leader{job="quorate-leaders", instance="0"}', values: 1+0x5}
      - {series: 'etcd_server_is_leader{job="quorate-leaders", instance="1"}', values: 0 1+0x4}
      - {series: 'quorate_membership_conflict{job="quorate-members", instance="0", member="b"}', values: 1+0x5}
      - {series: 'etcd_server_is_leader{job="quorate-election", instance="0"}', values: 1 1 1 1 1 0}
      - {series: 'etcd_server_is_leader{job="quorate-election", instance="1"}', values: 0 0 0 1 1 1}
      - {series: 'quorate_membership_conflict{job="quorate-removal", instance="0", member="b"}', values: _ 1 1 stale}
    promql_expr_test:
      - expr: count by (job) (count_over_time(ALERTS{alertname="QuorateClusterSplit", alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples: [{labels: '{job="quorate-leaders"}', value: 1}, {labels: '{job="quorate-members"}', value: 1}]

  - name: a lost data directory, at once
    interval: 1m
    input_series:
      - {series: 'quorate_data_directory_lost{job="quorate", instance="lost"}', values: 0 1}
      - {series: 'quorate_data_directory_lost{job="quorate", instance="well"}', values: 0 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: [{labels: '{alertname="QuorateDataDirectoryLost", instance="lost"}', value: 1}]

  - name: snapshots that keep failing, also across restarts, but no late one and no longer interval
    interval: 30m
    input_series:
      - {series: 'quorate_backup_snapshot_timestamp_seconds{job="backup-failing"}', values: 1+0x20}
      - {series: 'quorate_backup_snapshot_interval_seconds{job="backup-failing"}', values: 3600+0x20}
      - series: 'quorate_backup_snapshot_timestamp_seconds{job="backup-restarting"}'
        values: 1+0x6 stale 1+0x2 0 1+0x8
      - {series: 'quorate_backup_snapshot_interval_seconds{job="backup-restarting"}', values: 3600+0x6 stale 3600+0x12}
      - {series: 'quorate_backup_snapshot_timestamp_seconds{job="backup-retried"}', values: 1+0x11 21600+1800x8}
      - {series: 'quorate_backup_snapshot_interval_seconds{job="backup-retried"}', values: 3600+0x20}
      - {series: 'quorate_backup_snapshot_timestamp_seconds{job="backup-daily"}', values: 1+0x20}
      - {series: 'quorate_backup_snapshot_interval_seconds{job="backup-daily"}', values: 86400+0x20}
    promql_expr_test:
      - expr: group by (job) (count_over_time(ALERTS{alertname=~".*SnapshotOverdue", alertstate="firing"}[8h]))
        eval_time: 8h
        exp_samples: [{labels: '{job="backup-failing"}', value: 1}, {labels: '{job="backup-restarting"}', value: 1}]
