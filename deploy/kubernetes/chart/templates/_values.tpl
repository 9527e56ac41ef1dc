{{/*
Helm reads values as YAML 1.1, in which no is false and 0660 is 432. This restores the keywords on and off in .value,
and fails for any other boolean or number where the configuration expects text. .path is the entry of .types for
.value, and .shown is its name in errors. Errors omit the value, which may be a password.
*/}}
{{- define "quorumta.checkTypes" -}}
{{- $type := get .types .path }}
{{- $advice := "put it in quotes, or use configText" }}
{{- if kindIs "map" .value }}
  {{- range $key := keys .value | sortAlpha }}
    {{- $value := index $.value $key }}
    {{- if has $key (list "true" "false") }}
      {{- $_ := unset $.value $key }}
      {{- $key = eq $key "true" | ternary "on" "off" }}
      {{- if or (hasKey $.value $key) (not (hasKey $.types (print $.path "." $key))) }}
        {{- fail (printf "%s: Helm has read a key as a boolean; %s" $.shown $advice) }}
      {{- end }}
      {{- $_ = set $.value $key $value }}
    {{- end }}
    {{- $path := print $.path "." (eq $type "map" | ternary "NAME" $key) }}
    {{- if and (kindIs "bool" $value) (eq (get $.types $path) "switch") }}
      {{- $_ := set $.value $key (ternary "on" "off" $value) }}
    {{- else if not (kindIs "string" $value) }}
      {{- include "quorumta.checkTypes" (dict "types" $.types "path" $path "shown" (print $.shown "." $key) "value" $value) }}
    {{- end }}
  {{- end }}
{{- else if kindIs "slice" .value }}
  {{- range $i, $value := .value }}
    {{- include "quorumta.checkTypes" (dict "types" $.types "path" $.path "shown" (printf "%s[%d]" $.shown $i) "value" $value) }}
  {{- end }}
{{- else if and (kindIs "bool" .value) (ne $type "boolean") }}
  {{- fail (printf "%s: Helm has read the value as a boolean, which this key does not take; %s" .shown $advice) }}
{{- else if kindIs "float64" .value }}
  {{- /* Above 2^53, digits are lost. Integers from --set have another kind, and are exact. */}}
  {{- if or (ne $type "number") (ge .value 9007199254740992.0) }}
    {{- fail (printf "%s: Helm has read the value as a number, which can change it; %s" .shown $advice) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The names of the texts that the pods get in /config/files, as a JSON list. */}}
{{- define "quorumta.textNames" -}}
{{- $names := list }}
{{- range $name, $text := .Values.files }}
  {{- if has $name (list "true" "false") }}
    {{- fail "files: Helm has read a name as a boolean; put it in quotes" }}
  {{- else if eq (splitList "/" $name | first) "configText" }}
    {{- fail "files: the name configText is reserved" }}
  {{- else if kindIs "string" $text }}
    {{- $names = append $names $name }}
  {{- end }}
{{- end }}
{{- if or $names .Values.configText }}
  {{- $names = prepend $names "configText" }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* The annotations that hold these texts. */}}
{{- define "quorumta.textAnnotations" -}}
{{- $size := 0 }}
{{- range $i, $name := include "quorumta.textNames" . | fromJsonArray }}
  {{- $text := $.Values.configText | default "" }}
  {{- if $i }}
    {{- $text = get $.Values.files $name }}
  {{- end }}
  {{- if ne $text (list $text | toJson | fromJsonArray | first) }}
    {{- fail (printf "%s is not UTF-8; convert it, or mount it with configMaps" $name) }}
  {{- end }}
  {{- $size = add $size (len (toJson $text)) }}
  {{- /* Helm deletes the words "no value" in angle brackets from its output. */}}
quorumta/file-{{ $i }}: {{ quote $text | replace "<no" "\\x3cno" }}
{{- end }}
{{- /* Kubernetes limits the annotations of an object to 256 KiB. */}}
{{- if gt $size 200000 }}
  {{- fail (printf "configText and files take %d bytes, but the limit is 200000; mount large tables with configMaps" $size) }}
{{- end }}
{{- end }}

{{/* The items of a downward API volume for these annotations. */}}
{{- define "quorumta.textItems" -}}
{{- range $i, $name := include "quorumta.textNames" . | fromJsonArray }}
- {path: files/{{ $name }}, fieldRef: {fieldPath: "metadata.annotations['quorumta/file-{{ $i }}']"}}
{{- end }}
{{- end }}
