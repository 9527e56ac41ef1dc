{{- if eq (mod (int .Values.nodes) 2) 0 }}
{{- fail "nodes must be an odd number: an even number adds no fault tolerance" }}
{{- end }}
{{- $stopWait := include "quorumta.number" (dict "values" .Values "key" "stopWait" "default" 240) }}
{{- /* A mesh's proxy connects from loopback, which hides the clients, and is not running yet during "prepare". */}}
{{- $annotations := merge (dict) (.Values.podAnnotations | default dict) (dict "linkerd.io/inject" "disabled") }}
{{- $mesh := dict "sidecar.istio.io/inject" (get $annotations "sidecar.istio.io/inject" | default "false") }}
{{- $texts := include "quorumta.textItems" . | trim }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
  {{- if .Values.maintenance }}
  annotations: {quorumta/maintenance: "true"} # Argo CD does not notice a change that affects only the hook
  {{- end }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.nodes }}
  podManagementPolicy: Parallel # no pod is ready until a quorum is running
  minReadySeconds: {{ include "quorumta.number" (dict "values" .Values "key" "minReadySeconds" "default" 10) }}
  selector:
    matchLabels: {{- include "quorumta.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "quorumta.labels" . | fromYaml) (.Values.podLabels | default dict) $mesh | toYaml | nindent 8 }}
      annotations:
        # Unlike a ConfigMap, an annotation never changes during the life of a pod.
        quorumta/config: {{ include "quorumta.config" . | toJson }}
        {{- if $texts }}
        {{- include "quorumta.textAnnotations" . | trim | nindent 8 }}
        {{- end }}
        kubectl.kubernetes.io/default-container: quorumta
        {{- toYaml $annotations | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}-node
      terminationGracePeriodSeconds: {{ add $stopWait 95 }} # draining takes at most 85 s
      {{- include "quorumta.pod" . | nindent 6 }}
      {{- if (.Values.zones).enabled }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ include "quorumta.zoneLabel" . | quote }}
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "quorumta.labels" . | nindent 14 }}
      {{- end }}
      affinity: # one machine failure must not take down two nodes
        podAntiAffinity:
          {{- if .Values.shareMachines }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorumta.labels" . | nindent 20 }}
          {{- else }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "quorumta.labels" . | nindent 18 }}
          {{- end }}
      initContainers:
        - name: prepare
          command: [quorumta, kubernetes, prepare{{ if $texts }}, --files=/config/files{{ end }}]
          {{- include "quorumta.container" (dict "root" . "api" true) | nindent 10 }}
          resources: {{- include "quorumta.helperResources" . | nindent 12 }}
      containers:
        - name: quorumta
          command: [quorumta, serve]
          {{- include "quorumta.container" (dict "root" .) | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          ports:
            {{- include "quorumta.containerPorts" . | trim | nindent 12 }}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
            terminationGracePeriodSeconds: 95
          readinessProbe: # the disruption budget and rolling updates count on a ready pod's replicas
            httpGet: {path: /caughtupz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 2 # the endpoint itself waits out an election
          {{- if ne $stopWait "0" }}
          lifecycle:
            preStop:
              exec:
                command: [quorumta, kubernetes, stop, --wait={{ $stopWait }}s]
          {{- end }}
        - name: agent
          command: [quorumta, kubernetes, agent]
          {{- include "quorumta.container" (dict "root" . "api" true) | nindent 10 }}
          resources: {{- include "quorumta.helperResources" . | nindent 12 }}
      volumes:
        - name: config
          downwardAPI:
            items:
              - {path: quorumta.yaml, fieldRef: {fieldPath: "metadata.annotations['quorumta/config']"}}
              {{- with $texts }}
              {{- nindent 14 . }}
              {{- end }}
        {{- include "quorumta.volumes" (dict "root" . "optional" false) | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ toJson .Values.storage.size }}
