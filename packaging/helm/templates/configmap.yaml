apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}
  {{- include "quorate.metadata" . | nindent 2 }}
data:
  plugins.toml: |
    {{- include "quorate.plugins" . | nindent 4 }}
