# Prometheus alerting rules for Quorate. They expect one scrape job for each cluster, with "quorate" in its name.
# Each runbook_url names the page that the Debian package installs. If you publish that page, replace its address.
groups:
  - name: quorate-availability
    rules:
      - alert: QuorateMemberDown
        expr: up{job=~".*quorate.*"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: Check the process and its log. The cluster tolerates one failure fewer.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratememberdown
      - alert: QuorateNoLeader
        expr: etcd_server_has_leader{job=~".*quorate.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader."
          description: It serves no writes or linearizable reads. Check that a majority is running and connected.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratenoleader
      # A deleted pod leaves discovery, so the size of the cluster also comes from the members that remain.
      - alert: QuorateQuorumLost
        expr: >-
          sum by (job) (up{job=~".*quorate.*"}) <= count by (job) (up{job=~".*quorate.*"}) / 2
          or (sum by (job) (up{job=~".*quorate.*"})
            <= max by (job) (count by (job, instance) (etcd_network_known_peers{job=~".*quorate.*"})) / 2
            unless max by (job) (etcd_server_has_leader{job=~".*quorate.*"}) == 1)
          or (count by (job) (count_over_time(etcd_server_has_leader{job=~".*quorate.*"}[1d]))
            unless count by (job) (up{job=~".*quorate.*"}))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No majority of {{ $labels.job }} can be scraped."
          description: Restart the missing members. Learners count as members here.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratequorumlost
      - alert: QuorateClusterSplit
        expr: >-
          sum by (job) (etcd_server_is_leader{job=~".*quorate.*"}) > 1
          or count by (job) (quorate_membership_conflict{job=~".*quorate.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has two leaders, or its members disagree about who is a member."
          description: Two clusters may be taking different writes. Stop the clients, and delete no data.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateclustersplit
      - alert: QuorateFrequentElections
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*quorate.*"}[15m])) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changes often."
          description: Look for slow disks, CPU starvation or packet loss.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratefrequentelections
      - alert: QuoratePeerDisconnected
        expr: etcd_network_active_peers{job=~".*quorate.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach member {{ $labels.Remote }}."
          description: The member's log gives the reason. Check peer URLs, firewalls and certificates.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratepeerdisconnected
      - alert: QuorateRequestsFailing
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{job=~".*quorate.*", grpc_type="unary",
            grpc_method!~"Lock|Campaign",
            grpc_code=~"Unavailable|DeadlineExceeded|ResourceExhausted|Internal|DataLoss"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total{job=~".*quorate.*", grpc_type="unary"}[5m])) > 0.02
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."
          description: The labels of grpc_server_handled_total show which methods and codes.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoraterequestsfailing
      - alert: QuorateConnectionsNearLimit
        expr: quorate_client_connections{job=~".*quorate.*"} / quorate_client_connections_limit >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its client connections."
          description: At the limit, new clients wait. Raise the hard limit on open files.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateconnectionsnearlimit
      - alert: QuorateLearnerNotPromoted
        expr: max by (job) (quorate_learners{job=~".*quorate.*"} > 0 and quorate_voters % 2 == 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has a learner beside an even number of voters."
          description: A replacement may be unfinished. Start the learner, and promote it.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratelearnernotpromoted
      # A channel plugin may report only the expiry.
      - alert: QuorateCertificateExpiresSoon
        expr: >-
          quorate_certificate_expiry_timestamp_seconds{job=~".*quorate.*"} - time() < 14 * 86400
          unless on (job, instance, option) quorate_tls_file_due_timestamp_seconds >= time()
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate in {{ $labels.path }} on {{ $labels.instance }} is near its end."
          description: Replace the file; the member reloads it without a restart.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratecertificateexpiressoon
      # A member that a client has left does not see its renewal, but another does.
      - alert: QuorateClientCertificateExpiresSoon
        expr: >-
          min by (job) (quorate_client_certificate_expiry_timestamp_seconds{job=~".*quorate.*", connected="true"}
            or (quorate_client_certificate_expiry_timestamp_seconds{job=~".*quorate.*"}
              unless on (job, key) quorate_client_certificate_renewed_info))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of a client of {{ $labels.job }} is near its end."
          description: quoratectl status shows a monitor or root whose it is. Renew it, and make the client reconnect.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateclientcertificateexpiressoon
      - alert: QuorateTlsFileUnusable
        expr: quorate_tls_file_problem{job=~".*quorate.*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.path }} on {{ $labels.instance }} would fail a restart."
          description: Restart no member until you have corrected what this member's log names.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratetlsfileunusable
      # Some member trusts no key of this certificate's chain. PromQL cannot join certificates with members pair by pair,
      # so there are two tests, each sufficient. Either the members that trust each key add up to less than all members.
      # Or no key of the chain is trusted by all, and some member trusts no key of any such chain.
      # Both can miss two gaps at once, which quoratectl status finds.
      - alert: QuoratePeerCaMissing
        expr: >-
          sum by (job, instance, option) (quorate_tls_peer_issuer_info{job=~".*quorate.*"}
            * on (job, key) group_left count by (job, key) (quorate_tls_peer_authority_info))
          < on (job) group_left count by (job) (count by (job, instance) (quorate_tls_peer_authority_info))
          or count by (job, instance, option)
            (quorate_tls_peer_issuer_info{job=~".*quorate.*"} unless on (job, instance, option) (
              quorate_tls_peer_issuer_info and on (job, key) (count by (job, key) (quorate_tls_peer_authority_info)
                == on (job) group_left count by (job) (count by (job, instance) (quorate_tls_peer_authority_info)))))
          and on (job) (quorate_tls_peer_authority_info unless on (job, instance) (
            quorate_tls_peer_authority_info and on (job, key)
              (quorate_tls_peer_issuer_info{job=~".*quorate.*"} unless on (job, instance, option) (
                quorate_tls_peer_issuer_info and on (job, key) (count by (job, key) (quorate_tls_peer_authority_info)
                  == on (job) group_left count by (job) (count by (job, instance) (quorate_tls_peer_authority_info)))))))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Some members do not trust the CA of {{ $labels.instance }}."
          description: Restart no member until all have it in --peer-trusted-ca-file. quoratectl status names them.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratepeercamissing
      - alert: QuorateRevocationListsDiffer
        expr: >-
          count by (job, option) (
            count by (job, option, digest) (quorate_tls_revoked_certificates{job=~".*quorate.*"})) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The members of {{ $labels.job }} revoke different certificates in --{{ $labels.option }}."
          description: Some still accept a revoked one. Install the newest list on all.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoraterevocationlistsdiffer

  - name: quorate-storage
    rules:
      - alert: QuorateAlarmActive
        expr: max by (job, alarm_type) (etcd_debugging_server_alarms{job=~".*quorate.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.alarm_type }} and refuses writes."
          description: Run quoratectl status, and do as it says. Do not disarm the alarm if a standby has raised it.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratealarmactive
      - alert: QuorateQuotaNearlyUsed
        expr: >-
          quorate_quota_used_bytes{job=~".*quorate.*"} / (etcd_server_quota_backend_bytes > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota."
          description: Raise --quota-backend-bytes, or save a snapshot, delete unneeded keys and compact.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratequotanearlyused
      - alert: QuoratePrefixQuotaNearlyUsed
        expr: max by (job, prefix) (quorate_prefix_quota_used_ratio{job=~".*quorate.*"}) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The prefix {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota."
          description: Raise its quota in --limits-file, or save a snapshot, delete unneeded keys and compact.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateprefixquotanearlyused
      - alert: QuorateLimitsDiffer
        expr: count by (job) (count by (job, digest) (quorate_limits_file_info{job=~".*quorate.*"})) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The members of {{ $labels.job }} have different limits files in force."
          description: A client's limits and quotas depend on the member that it calls. quoratectl status names them.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratelimitsdiffer
      - alert: QuorateStorageRefusesWrites
        expr: quorate_disk_full{job=~".*quorate.*"} == 1 or quorate_engine_healthy{job=~".*quorate.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full or failing."
          description: Free space, but delete no file of the member. The member's log names the error.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratestoragerefuseswrites
      - alert: QuorateDataDirectoryLost
        expr: quorate_data_directory_lost{job=~".*quorate.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.instance }} was moved or deleted."
          description: Do not restart the member. Move the directory back, or save a snapshot at once.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratedatadirectorylost
      - alert: QuorateDiskStalled
        expr: quorate_disk_delay_seconds{job=~".*quorate.*"} > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.disk }} disk of {{ $labels.instance }} is slow or hangs."
          description: The member's log names the directory. Check the device, and what else uses it.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratediskstalled
      - alert: QuorateStateInvalid
        expr: quorate_state_valid{job=~".*quorate.*"} == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses clients because its state is or may be wrong."
          description: It has not been able to repair itself. Read its log.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratestateinvalid
      - alert: QuorateDataDamaged
        expr: >-
          increase(quorate_storage_damage_total{job=~".*quorate.*"}[1h]) > 0
          or increase(quorate_state_repairs_total{job=~".*quorate.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damaged or diverged data."
          description: Check its disk and memory. A single member cannot repair itself; do not restart it yet.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratedatadamaged

  - name: quorate-latency
    rules:
      # 0.512 is the bucket nearest to half a second.
      - alert: QuorateSlowRequests
        expr: >-
          1 - sum by (job, instance) (rate(etcd_server_request_duration_seconds_bucket{job=~".*quorate.*",
            type=~"Put|Txn|DeleteRange", le="0.512"}[5m]))
          / sum by (job, instance) (rate(etcd_server_request_duration_seconds_count{job=~".*quorate.*",
            type=~"Put|Txn|DeleteRange"}[5m])) >= 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the writes at {{ $labels.instance }} take over 0.5 s."
          description: quoratectl top --slow shows the step in which they spend that time.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateslowrequests
      - alert: QuorateSlowWalSync
        expr: >-
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*quorate.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of the WAL syncs on {{ $labels.instance }} take over {{ $value | humanizeDuration }}."
          description: Every write waits for a sync. Give --wal-dir a faster or less busy disk.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateslowwalsync
      - alert: QuorateSlowPeerLink
        expr: >-
          histogram_quantile(0.9, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*quorate.*"}[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Round trips from {{ $labels.instance }} to member {{ $labels.To }} are slow."
          description: Check the network, or raise --heartbeat-interval and --election-timeout.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateslowpeerlink
      - alert: QuorateWatchersBehind
        expr: quorate_watch_lag_seconds{job=~".*quorate.*"} >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A watcher on {{ $labels.instance }} is not catching up."
          description: quoratectl top names its client. A compaction past its position cancels the watch.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratewatchersbehind
      - alert: QuorateAuthPluginsDiffer
        expr: >-
          count by (job, plugin) (quorate_plugin_info{job=~".*quorate.*", plugin=~"auth-.*"})
          < on (job) group_left count by (job) (quorate_build_info{job=~".*quorate.*"})
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Some members of {{ $labels.job }} lack {{ $labels.plugin }}."
          description: They do not enforce its policy or accept its logins. quoratectl status names them.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateauthpluginsdiffer
      - alert: QuorateAuthPluginHangs
        expr: quorate_auth_plugin_call_seconds{job=~".*quorate.*"} >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A call to {{ $labels.plugin }} on {{ $labels.instance }} does not end."
          description: Four such calls block all logins through that plugin.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateauthpluginhangs
      - alert: QuorateAuthPluginFails
        expr: rate(quorate_auth_plugin_errors_total{job=~".*quorate.*"}[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Calls to {{ $labels.plugin }} on {{ $labels.instance }} keep failing."
          description: Clients that depend on it cannot log in, or get Unavailable.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quorateauthpluginfails
      - alert: QuorateStandbyBroken
        expr: max by (job) (quorate_standby_role{job=~".*quorate.*", role="broken"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The standby {{ $labels.job }} is broken and serves no keys."
          description: quoratectl standby status names the cause. Keep its data until you know that the source has it.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratestandbybroken
      - alert: QuorateStandbyNeedsAttention
        expr: max by (job) (quorate_standby_problems{job=~".*quorate.*"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.job }} reports a problem with its source."
          description: quoratectl status names the cause and the cure.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratestandbyneedsattention
      - alert: QuorateStandbyBehind
        expr: quorate_standby_lag_seconds{job=~".*quorate.*"} > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has been behind its source for {{ $value | humanizeDuration }}."
          description: Check the source and the link, before the source compacts what the standby lacks.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratestandbybehind

  # For `quoratectl backup run`. Its job has "backup" in its name, and not "quorate", because it is no member.
  - name: quorate-backup
    rules:
      - alert: QuorateBackupBehind
        expr: min by (job) (quorate_backup_age_seconds{job=~".*backup.*"}) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old."
          description: The agent's log says whether the cluster or the store fails.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratebackupbehind
      # Six hours in all leave time to retry a large snapshot. The ranges bridge the restarts of an agent.
      - alert: QuorateBackupSnapshotOverdue
        expr: >-
          time() - max by (job) (max_over_time(quorate_backup_snapshot_timestamp_seconds{job=~".*backup.*"}[1h]) > 0)
          > max by (job) (last_over_time(quorate_backup_snapshot_interval_seconds{job=~".*backup.*"}[1h])) + 3600
        for: 5h
        labels: {severity: warning}
        annotations:
          summary: "The latest snapshot of {{ $labels.job }} is {{ $value | humanizeDuration }} old."
          description: The backup keeps growing, and a restore takes ever longer. The agent's log names the cause.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratebackupsnapshotoverdue
      - alert: QuorateBackupAgentGone
        expr: >-
          count by (job) (last_over_time(quorate_backup_age_seconds{job=~".*backup.*"}[1d]))
          unless count by (job) (quorate_backup_age_seconds{job=~".*backup.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No backup agent of {{ $labels.job }} can be scraped."
          description: Start it again before the cluster compacts the changes that it has missed.
          runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#quoratebackupagentgone
