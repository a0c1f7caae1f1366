{{/* A section whose lines are all commented out is null, so optional sections are read as (.Values.X).Y. */}}

{{/* Not the chart's name, which an alias changes: the volumes are named after this. */}}
{{- define "quorate.app" -}}
{{ .Values.nameOverride | default "quorate" | trunc 52 | trimSuffix "-" }}
{{- end -}}

{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label of at most 63. */}}
{{- define "quorate.name" -}}
{{- $app := include "quorate.app" . -}}
{{- $usual := ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name) -}}
{{- .Values.fullnameOverride | default $usual | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "quorate.serviceAccount" -}}
{{- $isOurs := ne (toString (.Values.serviceAccount).create) "false" -}}
{{ (.Values.serviceAccount).name | default (ternary (include "quorate.name" .) "default" $isOurs) }}
{{- end -}}

{{- define "quorate.endpoint" -}}
{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc:{{ (.Values.service).port | default 2379 }}
{{- end -}}

{{/* The domain of the pods' host names. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-headless.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "quorate.image" -}}
{{- $repository := .Values.image.repository -}}
{{- with (.Values.global).imageRegistry | default .Values.image.registry -}}
{{- $path := regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "" -}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) $path -}}
{{- end -}}
{{ $repository }}
{{- with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- end -}}

{{/* A claim template cannot change, so a release keeps its class when a global one appears. */}}
{{- define "quorate.storageClass" -}}
{{- $class := .Values.storage.className -}}
{{- with (.Values.global).storageClass | default (not $class | ternary (.Values.global).defaultStorageClass "") -}}
{{- $class = . -}}
{{- with (lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "quorate.name" $)).spec -}}
{{- range .volumeClaimTemplates -}}
{{- $class = hasKey .spec "storageClassName" | ternary (.spec.storageClassName | default "-") "" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{ $class | default "" }}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.app" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Takes a list of maps, of which the first wins. Kubernetes accepts only strings as labels and annotations. */}}
{{- define "quorate.strings" -}}
{{- $all := dict -}}
{{- range reverse . }}{{ range $key, $value := . -}}
{{- $_ := set $all $key (kindIs "string" $value | ternary $value (toJson $value)) -}}
{{- end }}{{ end -}}
{{ toJson $all }}
{{- end -}}

{{/* Takes a list: the context, and the values that hold this object's own labels and annotations. */}}
{{- define "quorate.metadataWith" -}}
{{- $own := last . -}}
{{- with first . -}}
{{- $usual := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service
    "helm.sh/chart" (printf "quorate-%s" .Chart.Version | replace "+" "_") -}}
{{- $selector := include "quorate.selector" . | fromYaml -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{ include "quorate.strings" (list $selector ($own).labels .Values.commonLabels $usual) }}
annotations: {{ include "quorate.strings" (list ($own).annotations .Values.commonAnnotations) }}
{{- end -}}
{{- end -}}

{{- define "quorate.metadata" -}}
{{ include "quorate.metadataWith" (list . dict) }}
{{- end -}}

{{/* Takes a list: the context, and items that may hold templates, as a parent chart needs for its own names. */}}
{{- define "quorate.items" -}}
{{- with last . }}{{ tpl (toYaml .) (first $) }}{{ end -}}
{{- end -}}

{{/* Parent charts switch a security context with the key `enabled`, which Kubernetes would reject. */}}
{{- define "quorate.unlessDisabled" -}}
{{ eq (toString .enabled) "false" | ternary dict (omit . "enabled") | toJson }}
{{- end -}}

{{/* What all of the chart's pods share. */}}
{{- define "quorate.podSpec" -}}
# A Service named etcd or quorate would set variables that the programs take for flags.
enableServiceLinks: false
securityContext: {{ include "quorate.unlessDisabled" (.Values.podSecurityContext | default dict) }}
{{- with concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) | uniq }}
imagePullSecrets: [{{ range . }}{{ kindIs "map" . | ternary . (dict "name" .) | toJson }}, {{ end }}]
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "quorate.containerSecurity" -}}
{{- $usual := fromYaml "{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}" }}
{{- mergeOverwrite $usual (.Values.containerSecurityContext | default dict) | include "quorate.unlessDisabled" }}
{{- end -}}

{{/* The flags with which quoratectl reaches the Service. */}}
{{- define "quorate.clientFlags" -}}
- --endpoints={{ include "quorate.endpoint" . }}
{{- if .Values.tls.secretName }}
- --cacert=/etc/quorate/tls/ca.crt
- --cert=/etc/quorate/tls/tls.crt
- --key=/etc/quorate/tls/tls.key
{{- end }}
{{- if .Values.rootPassword.secretName }}
- --user=root
- --password-file=/etc/quorate/root/password
{{- end }}
{{- end -}}

{{/* A value in TOML's inline form. Helm's toToml would write integers as floats. */}}
{{- define "quorate.toml" -}}
{{- $parts := list -}}
{{- if kindIs "map" . -}}
{{- range $key, $value := . }}{{ if not (kindIs "invalid" $value) -}}
{{- $parts = printf "%s = %s" (toJson $key) (include "quorate.toml" $value) | append $parts -}}
{{- end }}{{ end -}}
{ {{ join ", " $parts }} }
{{- else if kindIs "slice" . -}}
{{- range . }}{{ $parts = include "quorate.toml" . | append $parts }}{{ end -}}
[{{ join ", " $parts }}]
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end -}}

{{- define "quorate.plugins" -}}
{{- $storage := dict "plugin" (printf "storage-%s" .Values.engine) "options" .Values.engineOptions -}}
{{- range $section, $value := merge (deepCopy (.Values.plugins | default dict)) (dict "storage" $storage) }}
{{- if $value }}
{{ $section }} = {{ include "quorate.toml" $value }}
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
  secret:
    secretName: {{ quote . }}
    {{- /* The server warns of a key that all users can read. Without fsGroup, it could not read this one. */}}
    {{- if (include "quorate.unlessDisabled" ($.Values.podSecurityContext | default dict) | fromJson).fsGroup }}
    defaultMode: 288  # 0440
    {{- end }}
{{- end }}
{{- with .Values.rootPassword.secretName }}
- name: root
  secret:
    secretName: {{ quote . }}
    items: [{key: {{ quote $.Values.rootPassword.key }}, path: password}]
{{- end }}
{{- end -}}
