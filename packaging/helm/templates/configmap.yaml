apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}
  {{- include "quorate.metadata" . | nindent 2 }}
data:
  plugins.toml: |
    {{- include "quorate.plugins" . | nindent 4 }}
  {{- /* Always there, for pods that still have --limits-file while the value is being removed. */}}
  limits.toml: |
    # From the chart's value "limits".
    {{- range .Values.limits }}
    [[{{ ternary "quota" "limit" (hasKey . "prefix") }}]]
    {{- range $key, $value := . }}
    {{ $key }} = {{ toJson $value }}
    {{- end }}
    {{- end }}
