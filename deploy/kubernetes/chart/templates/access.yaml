# The account of the init container and the agent. The node's own container has no token.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-node
  labels: {{- include "quorumta.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-node
  labels: {{- include "quorumta.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ include "quorumta.podNames" . }}}
  - {apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: [{{ .Release.Name }}-join]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ .Release.Name }}-state]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: {{ include "quorumta.podNames" . }}}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, patch]
    resourceNames:
      {{- range include "quorumta.podNames" . | fromJsonArray }}
      - data-{{ . }}
      {{- end }}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ .Release.Name | quote }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}-node
  labels: {{- include "quorumta.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-node}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}-node, namespace: {{ .Release.Namespace | quote }}}]
{{- if (.Values.zones).enabled }}
{{- $name := printf "quorumta:%s:%s" .Release.Namespace .Release.Name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name | quote }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name | quote }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name | quote }}}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}-node, namespace: {{ .Release.Namespace | quote }}}]
{{- end }}
