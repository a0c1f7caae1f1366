{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label of at most 63. */}}
{{- define "quorate.name" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name)
    | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The domain of the pods' host names. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-headless.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "quorate.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "quorate.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "quorate.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "quorate.plugins" -}}
[storage]
plugin = "storage-{{ .Values.engine }}"
{{- with .Values.engineOptions }}

[storage.options]
{{- range $name, $value := . }}
{{ $name }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "quorate.secretMounts" -}}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
{{- end }}
{{- if .Values.rootPassword.secretName }}
- {name: root, mountPath: /etc/quorate/root, readOnly: true}
{{- end }}
{{- end -}}

{{- define "quorate.secretVolumes" -}}
{{- with .Values.tls.secretName }}
- name: tls
  secret: {secretName: {{ quote . }}}
{{- end }}
{{- with .Values.rootPassword.secretName }}
- name: root
  secret:
    secretName: {{ quote . }}
    items: [{key: {{ quote $.Values.rootPassword.key }}, path: password}]
{{- end }}
{{- end -}}
