{{- define "quorate.backupSelector" -}}
app.kubernetes.io/name: quorate-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
{{- if .Values.backup.enabled }}
{{- $name := include "quorate.name" . }}
{{- if eq (hasPrefix "s3://" .Values.backup.to) (not (empty .Values.backup.claimName)) }}
{{- fail "set either backup.to to s3://BUCKET/PREFIX, or backup.claimName" }}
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
      labels:
        {{- include "quorate.backupSelector" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: [{{ range . }}{name: {{ quote . }}}, {{ end }}]
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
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
            - --endpoints={{ $name }}.{{ .Release.Namespace }}.svc:2379
            {{- if .Values.tls.secretName }}
            - --cacert=/etc/quorate/tls/ca.crt
            - --cert=/etc/quorate/tls/tls.crt
            - --key=/etc/quorate/tls/tls.key
            {{- end }}
            {{- if .Values.rootPassword.secretName }}
            - --user=root
            - --password-file=/etc/quorate/root/password
            {{- end }}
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
          ports:
            - {name: metrics, containerPort: 2382}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          resources:
            {{- toYaml .Values.backup.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: spool, mountPath: /spool}
            {{- if .Values.backup.claimName }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- if .Values.backup.keySecretName }}
            - {name: key, mountPath: /etc/quorate/key, readOnly: true}
            {{- end }}
            {{- include "quorate.secretMounts" . | nindent 12 }}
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
        {{- include "quorate.secretVolumes" . | nindent 8 }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-backup
  {{- include "quorate.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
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
