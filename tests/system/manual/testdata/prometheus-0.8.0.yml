rule_files:
  - /usr/share/quorate/monitoring/prometheus-alerts.yml
scrape_configs:
  - job_name: backup
    file_sd_configs:
      - files: [/etc/prometheus/quorate/backup.json]
  - job_name: quorate-etcd
    file_sd_configs:
      - files: [/etc/prometheus/quorate/quorate-etcd.json]
