{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "quorate.name" . }}
{{- $job := printf "%s/%s/%s" (.Values.serviceMonitor.jobPrefix | default "quorate") .Release.Namespace .Release.Name }}
{{- $runbooks := "file:///usr/share/doc/quorate/docs/operate/runbooks.md" }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- include "quorate.metadataWith" (list . .Values.serviceMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  endpoints:
    - port: health
      interval: {{ .Values.serviceMonitor.interval }}
      # The rules take a job for a cluster.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "quorate.metadataWith" (list . .Values.serviceMonitor) | nindent 2 }}
spec:
  {{- /* Aggregations drop the label `namespace`, without which no AlertmanagerConfig gets an alert. */}}
  {{- .Files.Get "prometheus-alerts.yml" | replace `job=~".*quorate.*"` (printf "job=%q" $job)
      | replace "labels: {" (printf "labels: {namespace: %q, " .Release.Namespace)
      | replace $runbooks (.Values.serviceMonitor.runbookURL | default $runbooks)
      | replace `job=~".*backup.*"` (printf `job="backup/%s/%s"` .Release.Namespace .Release.Name) | nindent 2 }}
{{- end }}
