# docs/kubernetes.md describes how to install and operate the chart.
#
# Quote text that looks like a boolean or a number, because Helm reads an unquoted no as false and 0660
# as 432. The chart refuses a boolean or number where it expects text, except for the keywords on and off.
# Avoid leading zeros in counts and numeric names: Helm reads them as octal, which the chart cannot detect.
image:
  repository: quorumta
  # The default is the chart's appVersion. Quote a tag that looks like a number.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of nodes. It must be odd.
# A new cluster of five or more nodes keeps five replicas of each shard, and a smaller one three.
nodes: 3
# If true, the nodes never bootstrap a new cluster, even if the ConfigMap RELEASE-state permits it
# or is missing.
founded: false
# If true, all nodes stop and their pods wait in the container "prepare", for a restore or a recovery.
maintenance: false

# Allow several nodes on one machine. Losing a machine that runs a majority of the nodes
# stops all mail.
shareMachines: false
# Spread the pods across zones, and set each node's cluster.zone from this label of its machine.
# This creates a ClusterRole that can read Kubernetes nodes.
zones:
  enabled: false
  label: topology.kubernetes.io/zone

# Domain of the nodes' host names: POD.DOMAIN.
domain: cluster.local
postmaster: postmaster@localhost.localdomain
# A kubernetes.io/tls Secret with the certificate to present to clients, for example from
# cert-manager. The default is mx.pem and mx.key from the Secret of each node. Nodes reload the
# certificate when it changes.
tlsSecret: ""
# A Secret whose entry encryption.keys is the key file for encryption at rest, as written by
# "quorumta encryption new-key". Encryption cannot be turned off again. To rotate the key, append a new
# one to the entry, and run "kubectl rollout restart" on the StatefulSet.
encryptionSecret: ""
# The value of cluster.managed_by. With "files", the nodes refuse pushes, because Helm owns their configuration.
managedBy: files
# The configuration, which overrides the settings that the chart generates. docs/reference.md lists all keys.
# For ACME, set tls.acme.http to ":8080", and map port 80 to it in service.ports.
config:
  nets:
    # Only the pod itself may relay until you name the networks of your applications. Exclude load balancers
    # and machines that forward connections from elsewhere.
    # trusted: [10.244.0.0/16]
    loopback: [127.0.0.0/8, "::1"]
    private: [0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1/128", "fc00::/7", "fe80::/10"]
  listeners:
    # Mail from trusted devices is repaired. Exempt servers that forward internet mail with "strict" (docs/devices.md).
    - {name: mx, address: ":2525", tls: offer, bare_lf: trusted, submission: {from: trusted}}
  policy:
    rcpt:
      - {name: trusted, if: client.ip in nets.trusted, do: accept}
  routers:
    - {name: internet, mx: {}, ignore_target_hosts: [private]}
# More configuration, as the text of a quorumta.yaml. It overrides config, and Helm does not parse it, so
# values such as no and 0660 need no quotes. It overrides key by key, and its lists replace whole lists.
# It cannot set node, data, cluster.listen, cluster.members, admin.socket, admin.listen or admin.metrics,
# on which the chart's objects depend.
configText: ""
# Tables and included files, by their paths relative to the configuration. They are not secret.
# They are validated and rolled back with the configuration. Write each text as a block after "|". With
# --set-file, escape the dots in a name: 'files.rules\.yaml=rules.yaml'. configText and files must be
# UTF-8, and can total 200 KB.
files: {}
# Environment variables for the configuration, Secrets to mount at /secrets/NAME, and ConfigMaps to
# mount at /files/NAME. A Secret or ConfigMap must exist before the upgrade that first names it. If it
# belongs to the same umbrella chart or Argo CD application, add it in one upgrade and name it in the next.
env: []
secrets: []
configMaps: []

# Checks that an upgrade omits: "config" (quorumta check), "defects" (the configuration adds no defect)
# and "health" (all pods are ready).
skipChecks: []
# Seconds that an upgrade waits for a degraded cluster to recover before it fails.
checkWait: 30
# Seconds that a deleted pod keeps running while the cluster cannot spare it.
stopWait: 240
# Seconds that a restarted pod must be ready before a rolling update stops the next one.
minReadySeconds: 10

# These need the Prometheus Operator. The rules expect the job name that the ServiceMonitor sets.
serviceMonitor:
  enabled: false
  labels: {}
  job: quorumta
prometheusRule:
  enabled: false
  labels: {}

service:
  type: ClusterIP
  annotations: {}
  # Relay permission depends on client addresses. Local preserves them for LoadBalancer and NodePort.
  externalTrafficPolicy: Local
  # For the type LoadBalancer: the networks that may connect (default: all), its class and its address.
  loadBalancerSourceRanges: []
  loadBalancerClass: ""
  loadBalancerIP: ""
  ports:
    - {name: smtp, port: 25, targetPort: 2525}

storage:
  size: 20Gi
  className: ""
resources:
  requests: {cpu: 500m, memory: 768Mi}
  limits: {memory: 1536Mi}
# Resources of the init container, the agent and the hook. Commands that you run in "prepare" during
# maintenance have this memory limit too.
helperResources:
  requests: {cpu: 10m, memory: 48Mi}
  limits: {memory: 512Mi}
# Any IDs work. On OpenShift, which assigns them, set all three to null.
podSecurityContext:
  runAsUser: 7900
  runAsGroup: 7900
  fsGroup: 7900
  fsGroupChangePolicy: OnRootMismatch
priorityClassName: ""
nodeSelector: {}
tolerations: []
# For the pods of the nodes and of the hook. The nodes opt out of the sidecars of Istio and Linkerd, unless
# these values opt in. The hook always opts out.
podAnnotations: {}
podLabels: {}
