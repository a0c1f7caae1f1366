# `helm test`: a linearizable read through the Service. The pod must not have the members' labels.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- $own := dict "app.kubernetes.io/name" (printf "%s-test" (include "quorate.app" .)) }}
  labels: {{ include "quorate.strings" (list $own .Values.commonLabels) }}
  annotations: {helm.sh/hook: test}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "quorate.podSpec" . | nindent 2 }}
  containers:
    - name: test
      image: {{ include "quorate.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - quoratectl
        - endpoint
        - health
        - --command-timeout=60s
        {{- include "quorate.clientFlags" . | nindent 8 }}
      resources: {{ toJson .Values.resources }}
      securityContext: {{ include "quorate.containerSecurity" . }}
      volumeMounts:
        {{- include "quorate.secretMounts" . | nindent 8 }}
  volumes:
    {{- include "quorate.secretVolumes" . | nindent 4 }}
