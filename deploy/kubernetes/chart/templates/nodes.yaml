apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorumta.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.nodes }}
  podManagementPolicy: Parallel # no pod is ready until a quorum is running
  minReadySeconds: 10           # let a restarted node catch up before the next one stops
  selector:
    matchLabels: {{- include "quorumta.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorumta.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: 95 # draining takes at most 85 s
      automountServiceAccountToken: false
      enableServiceLinks: false # keep Service variables out of the configuration's environment
      securityContext:
        runAsNonRoot: true
        runAsUser: 7900
        runAsGroup: 7900
        fsGroup: 7900
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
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
      containers:
        - name: quorumta
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - {name: QUORUMTA_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUORUMTA_KEYS, value: /keys/$(QUORUMTA_NODE)}
            - {name: QUORUMTA_FIRST, value: {{ and .Release.IsInstall (not .Values.founded) | ternary "yes" "no" | quote }}}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range .Values.service.ports }}
            - {name: {{ .name }}, containerPort: {{ .targetPort }}}
            {{- end }}
            - {name: cluster, containerPort: 7900}
            - {name: admin, containerPort: 7980}
            - {name: metrics, containerPort: 9125}
          startupProbe: # a joining node copies its shards first
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 2 # /readyz itself waits out an election
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorumta}
            - {name: run, mountPath: /run/quorumta}
            - {name: run, mountPath: /tmp, subPath: tmp}
            - {name: config, mountPath: /config, readOnly: true}
            - {name: keys, mountPath: /keys, subPathExpr: $(QUORUMTA_NODE), readOnly: true} # only this node's keys
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- range .Values.secrets }}
            - {name: secret-{{ . }}, mountPath: /secrets/{{ . }}, readOnly: true}
            {{- end }}
      volumes:
        - name: run
          emptyDir: {}
        - name: config
          configMap: {name: {{ .Release.Name }}-config}
        - name: keys
          projected:
            defaultMode: 0440
            sources:
              {{- range $i := until (int .Values.nodes) }}
              {{- $node := printf "%s-%d" $.Release.Name $i }}
              - secret:
                  name: {{ $node }}
                  optional: true # some nodes may have no ca.key
                  items:
                    {{- range list "ca.pem" "ca.key" "first-start.json" "mx.pem" "mx.key" (print $node ".pem") (print $node ".key") }}
                    - {key: {{ . }}, path: {{ $node }}/{{ $node }}/{{ . }}} # symlinks in the nodes' volumes point to /keys/POD
                    {{- end }}
              {{- end }}
        {{- if .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ .Values.tlsSecret }}, defaultMode: 0440}
        {{- end }}
        {{- range .Values.secrets }}
        - name: secret-{{ . }}
          secret: {secretName: {{ . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
