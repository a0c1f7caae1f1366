{{- define "quorate.backupSelector" -}}
app.kubernetes.io/name: {{ include "quorate.app" . }}-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
{{- define "quorate.backupFlags" -}}
- --endpoints={{ include "quorate.endpoint" . }}
{{- if .Values.tls.secretName }}
- --cacert=/etc/quorate/backup/ca.crt
{{- end }}
{{- if .Values.backup.tlsSecretName }}
- --cert=/etc/quorate/backup/tls.crt
- --key=/etc/quorate/backup/tls.key
{{- end }}
- --user=quorate-backup
- --password-file=/etc/quorate/backup/password
{{- end }}
{{- /* It leaves out the members' key, whose holder can act as a member. */}}
{{- define "quorate.backupVolume" -}}
- name: quorate-login
  projected:
    sources:
      - secret: {name: {{ quote .Values.backup.passwordSecretName }}, items: [{key: password, path: password}]}
      {{- with .Values.tls.secretName }}
      - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
      {{- end }}
      {{- with .Values.backup.tlsSecretName }}
      - secret: {name: {{ quote . }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
      {{- end }}
{{- end }}
{{- if .Values.backup.enabled }}
{{- $name := include "quorate.name" . }}
{{- if eq (hasPrefix "s3://" .Values.backup.to) (not (empty .Values.backup.claimName)) }}
{{- fail "set either backup.to to s3://BUCKET/PREFIX, or backup.claimName" }}
{{- end }}
{{- $hasUser := .Values.backup.passwordSecretName }}
{{- if and $hasUser .Values.tls.requireClientCertificate (not .Values.backup.tlsSecretName) }}
{{- fail "with tls.requireClientCertificate, backup.passwordSecretName needs backup.tlsSecretName" }}
{{- end }}
{{- if and .Values.backup.tlsSecretName (not (and $hasUser .Values.tls.secretName)) }}
{{- fail "backup.tlsSecretName needs backup.passwordSecretName and tls.secretName" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "quorate.backupSelector" . | nindent 6 }}
  template:
    metadata:
      {{- $selector := include "quorate.backupSelector" . | fromYaml }}
      labels: {{ include "quorate.strings" (list $selector .Values.commonLabels) }}
    spec:
      automountServiceAccountToken: false
      {{- with .Values.backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "quorate.podSpec" . | nindent 6 }}
      containers:
        - name: backup
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - quoratectl
            - backup
            - run
            - {{ printf "--to=%s" (.Values.backup.to | default "/backup") | quote }}
            - --interval={{ .Values.backup.interval }}
            - --retain={{ .Values.backup.retain }}
            - --spool-dir=/spool
            - --metrics-addr=0.0.0.0:2382
            {{- include (empty $hasUser | ternary "quorate.clientFlags" "quorate.backupFlags") . | nindent 12 }}
            {{- if .Values.backup.keySecretName }}
            - --key-file=/etc/quorate/key/key
            {{- end }}
            {{- range .Values.backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- with .Values.backup.s3SecretName }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          {{- if .Values.backup.extraEnvVars }}
          env:
            {{- include "quorate.items" (list . .Values.backup.extraEnvVars) | nindent 12 }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 2382}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            {{- toYaml .Values.backup.resources | nindent 12 }}
          securityContext: {{ include "quorate.containerSecurity" $ }}
          volumeMounts:
            # The default spool directory, so that `backup verify` and `restore` also work in `kubectl exec`.
            - {name: spool, mountPath: /var/tmp}
            - {name: spool, mountPath: /spool}
            {{- if .Values.backup.claimName }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- if .Values.backup.keySecretName }}
            - {name: key, mountPath: /etc/quorate/key, readOnly: true}
            {{- end }}
            {{- if $hasUser }}
            - {name: quorate-login, mountPath: /etc/quorate/backup, readOnly: true}
            {{- else }}
            {{- include "quorate.secretMounts" . | nindent 12 }}
            {{- end }}
            {{- include "quorate.items" (list . .Values.backup.extraVolumeMounts) | nindent 12 }}
      volumes:
        - {name: spool, emptyDir: {}}
        {{- with .Values.backup.claimName }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.backup.keySecretName }}
        - name: key
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- include (empty $hasUser | ternary "quorate.secretVolumes" "quorate.backupVolume") . | nindent 8 }}
        {{- include "quorate.items" (list . .Values.backup.extraVolumes) | nindent 8 }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-backup
  {{- include "quorate.metadataWith" (list . .Values.serviceMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.backupSelector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: backup/{{ .Release.Namespace }}/{{ .Release.Name }}}
{{- end }}
{{- end }}
