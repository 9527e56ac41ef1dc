# This hook runs before Helm changes anything. It refuses an unsafe release, and creates the Secrets and
# the state, which must outlive the release.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quorumta.hookMetadata" (dict "root" . "weight" -1) | nindent 2 }}
data:
  quorumta.yaml: |
    {{- include "quorumta.config" . | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "quorumta.hookMetadata" (dict "root" . "weight" -1) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "quorumta.hookMetadata" (dict "root" . "weight" -2) | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ include "quorumta.podNames" . }}}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ .Release.Name }}-state, {{ .Release.Name }}-config]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ .Release.Name | quote }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "quorumta.hookMetadata" (dict "root" . "weight" -1) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-check}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}-check, namespace: {{ .Release.Namespace | quote }}}]
---
{{- $texts := include "quorumta.textItems" . | trim }}
{{- $wait := .Values.checkWait | default 30 | int }}
{{- /* A mesh's proxy would keep the Job from completing. */}}
{{- $labels := dict "app.kubernetes.io/name" "quorumta-check" "app.kubernetes.io/instance" .Release.Name "sidecar.istio.io/inject" "false" }}
{{- $annotations := dict "linkerd.io/inject" "disabled" }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorumta.hookMetadata" (dict "root" . "weight" 0) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $wait 600 }} # allows for scheduling and pulling the image
  template:
    metadata:
      labels:
        {{- merge $labels (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- merge $annotations (omit (.Values.podAnnotations | default dict) "sidecar.istio.io/inject") | toYaml | nindent 8 }}
        {{- if $texts }}
        {{- include "quorumta.textAnnotations" . | trim | nindent 8 }}
        {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ .Release.Name }}-check
      {{- include "quorumta.pod" . | nindent 6 }}
      containers:
        - name: check
          command:
            - quorumta
            - kubernetes
            - check
            - --wait={{ $wait }}s
            {{- /* An older image rejects these flags, whereas it would ignore environment variables. */}}
            {{- if $texts }}
            - --files=/config/files
            {{- end }}
            {{- if .Values.maintenance }}
            - --maintenance
            {{- end }}
            {{- range .Values.skipChecks }}
            - --skip-{{ . }}
            {{- end }}
          {{- include "quorumta.container" (dict "root" . "api" true "node" (print .Release.Name "-0")) | nindent 10 }}
          resources: {{- include "quorumta.helperResources" . | nindent 12 }}
      volumes:
        - {name: data, emptyDir: {}}
        - name: config
          projected:
            sources:
              - configMap: {name: {{ .Release.Name }}-check}
              {{- with $texts }}
              - downwardAPI:
                  items: {{- nindent 20 . }}
              {{- end }}
        {{- include "quorumta.volumes" (dict "root" . "optional" true) | nindent 8 }}
