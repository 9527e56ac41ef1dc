# The Service for clients. It routes only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- range $key, $value := pick .Values.service "loadBalancerSourceRanges" "loadBalancerClass" "loadBalancerIP" }}
  {{- with $value }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "quorumta.labels" . | nindent 4 }}
  ports: {{- toYaml .Values.service.ports | nindent 4 }}
---
# The Service through which nodes find each other, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "quorumta.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorumta.labels" . | nindent 4 }}
  ports:
    {{- range list "cluster" "admin" "metrics" }}
    - {name: {{ . }}, port: {{ include "quorumta.port" (dict "root" $ "name" .) }}}
    {{- end }}
---
# Preserve quorum by evicting only one node at a time, and only while all others have caught up.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorumta.labels" . | nindent 6 }}
