{{- define "quorate.probes" -}}
startupProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 900}
livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
{{- end }}
{{- $name := include "quorate.name" . }}
{{- if and .Values.tls.requireClientCertificate (not .Values.tls.secretName) }}
{{- fail "tls.requireClientCertificate needs tls.secretName" }}
{{- end }}
{{- if and .Values.backup.passwordSecretName (not .Values.rootPassword.secretName) }}
{{- fail "backup.passwordSecretName needs rootPassword.secretName" }}
{{- end }}
{{- $given := list .Values.extraArgs .Values.extraEnvVars | toJson | lower | replace "_" "-" }}
{{- $given = replace `force-new-cluster","value":"false"` "" $given }}
{{- if and (regexMatch `force-new-cluster(=true|=t|=1)?"` $given) (gt (int .Values.replicas) 1) }}
{{- fail "--force-new-cluster would make each pod a cluster of its own; set recovery.survivor instead" }}
{{- end }}
{{- $isPersistent := ne (toString .Values.storage.enabled) "false" }}
{{- if and (not $isPersistent) ((.Values.recovery).survivor | toString | regexFind "[0-9]") }}
{{- fail "recovery.survivor restarts the pod, which deletes its data without storage.enabled; save a snapshot instead" }}
{{- end }}
{{- $selector := include "quorate.selector" . | fromYaml }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No pod is ready without a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ include "quorate.strings" (list $selector .Values.podLabels .Values.commonLabels) }}
      {{- $checksum := dict "checksum/plugins" (include "quorate.plugins" . | sha256sum) }}
      annotations: {{ include "quorate.strings" (list $checksum .Values.podAnnotations) }}
    spec:
      serviceAccountName: {{ include "quorate.serviceAccount" . | quote }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 60
      {{- include "quorate.podSpec" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        {{- $members := dict "labelSelector" (.labelSelector | default (dict "matchLabels" $selector)) }}
        {{- include "quorate.items" (list $ (list (merge $members .))) | nindent 8 }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "quorate.selector" . | nindent 20 }}
        {{- end }}
      {{- if or .Values.initContainers .Values.pluginFiles }}
      initContainers:
        {{- range $number, $file := .Values.pluginFiles }}
        {{- if $file.image }}
        - name: plugin-{{ $number }}
          image: {{ quote $file.image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [cp, -f, {{ quote $file.path }}, /quorate-plugins/]
          resources: {{ toJson $.Values.resources }}
          securityContext: {{ include "quorate.containerSecurity" $ }}
          volumeMounts: [{name: quorate-plugins, mountPath: /quorate-plugins}]
        {{- end }}
        {{- end }}
        {{- include "quorate.items" (list . .Values.initContainers) | nindent 8 }}
      {{- end }}
      containers:
        - name: quorate
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # The number of replicas is read from Kubernetes, so that scaling restarts no pod.
          command:
            - quoratectl
            - kubernetes-pod
            - --pod=$(POD_NAME)
            - --host={{ $name }}-{n}.{{ include "quorate.domain" . }}
            {{- if .Values.rootPassword.secretName }}
            - --root-password-file=/etc/quorate/root/password
            {{- end }}
            {{- if .Values.backup.passwordSecretName }}
            - --backup-password-file=/etc/quorate/backup/password
            {{- end }}
            {{- with (.Values.recovery).survivor | toString | regexFind "[0-9]" }}
            - --survivor={{ . }}
            {{- end }}
            {{- with .Values.leaderPriorities }}
            - --leader-priorities={{ join "," . }}
            {{- end }}
            - --
            - quorate
            - --plugins=/etc/quorate/config/plugins.toml
            - --auto-compaction-retention={{ toJson .Values.autoCompactionRetention | trimAll "\"" }}
            {{- if kindIs "slice" .Values.limits }}
            - --limits-file=/etc/quorate/config/limits.toml
            {{- end }}
            {{- if .Values.tls.secretName }}
            - --cert-file=/etc/quorate/tls/tls.crt
            - --key-file=/etc/quorate/tls/tls.key
            {{- if .Values.tls.requireClientCertificate }}
            - --trusted-ca-file=/etc/quorate/tls/ca.crt
            - --client-cert-auth
            {{- end }}
            - --peer-cert-file=/etc/quorate/tls/tls.crt
            - --peer-key-file=/etc/quorate/tls/tls.key
            - --peer-trusted-ca-file=/etc/quorate/tls/ca.crt
            - --peer-client-cert-auth
            # A pod's address is not known in advance, so a member is recognised by its certificate's names.
            - --peer-skip-client-san-verification
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ include "quorate.domain" . }}
            {{- end }}
            {{- with (.Values.restore).from }}
            - {{ printf "--restore-from=%s" . | quote }}
            {{- end }}
            {{- if not (kindIs "invalid" (.Values.restore).bumpRevision) }}
            - --bump-revision={{ int64 .Values.restore.bumpRevision }}
            {{- end }}
            {{- if (.Values.restore).bumpRevision }}
            - --mark-compacted
            {{- end }}
            {{- if (.Values.restore).skipHashCheck }}
            - --skip-hash-check
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # For the command above, and for quoratectl in `kubectl exec`.
            - name: ETCDCTL_ENDPOINTS
              value: $(POD_NAME).{{ include "quorate.domain" . }}:2379
            {{- if .Values.tls.secretName }}
            - {name: ETCDCTL_CACERT, value: /etc/quorate/tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/quorate/tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/quorate/tls/tls.key}
            {{- end }}
            {{- include "quorate.items" (list . .Values.extraEnvVars) | nindent 12 }}
          {{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret }}
          envFrom:
            {{- with .Values.extraEnvVarsCM }}
            - configMapRef: {name: {{ tpl . $ | quote }}}
            {{- end }}
            {{- with .Values.extraEnvVarsSecret }}
            - secretRef: {name: {{ tpl . $ | quote }}}
            {{- end }}
          {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: health, containerPort: 2381}
          {{- range $kind, $usual := include "quorate.probes" . | fromYaml }}
          {{- $own := get $.Values $kind | default dict }}
          {{- if ne (toString $own.enabled) "false" }}
          {{- if or $own.exec $own.grpc $own.tcpSocket }}{{ $usual = omit $usual "httpGet" }}{{ end }}
          {{ $kind }}: {{ mergeOverwrite $usual (omit $own "enabled") | toJson }}
          {{- end }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{ include "quorate.containerSecurity" $ }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/config, readOnly: true}
            - {name: quorate-tmp, mountPath: /var/tmp}
            {{- range .Values.pluginFiles }}
            # The file alone, because the loader refuses a folder that everyone may write to.
            - name: {{ .volume | default "quorate-plugins" | quote }}
              subPath: {{ empty .volume | ternary (base .path) (trimPrefix "/" .path) | quote }}
              mountPath: {{ printf "/usr/local/lib/quorate/plugins/%s" (base .path) | quote }}
              readOnly: true
            {{- end }}
            {{- if .Values.backup.passwordSecretName }}
            - {name: quorate-backup, mountPath: /etc/quorate/backup, readOnly: true}
            {{- end }}
            {{- include "quorate.secretMounts" . | nindent 12 }}
            {{- include "quorate.items" (list . .Values.extraVolumeMounts) | nindent 12 }}
        {{- include "quorate.items" (list . .Values.sidecars) | nindent 8 }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - {name: quorate-tmp, emptyDir: {}}
        {{- if .Values.pluginFiles }}
        - {name: quorate-plugins, emptyDir: {}}
        {{- end }}
        {{- if not $isPersistent }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- with .Values.backup.passwordSecretName }}
        # A member serves without it.
        - name: quorate-backup
          secret: {secretName: {{ quote . }}, optional: true}
        {{- end }}
        {{- include "quorate.secretVolumes" . | nindent 8 }}
        {{- include "quorate.items" (list . .Values.extraVolumes) | nindent 8 }}
  {{- if $isPersistent }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "quorate.storageClass" . }}
        storageClassName: {{ trimPrefix "-" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
  {{- end }}
