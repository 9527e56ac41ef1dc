# Before the first installation, "quorumta init" writes the keys of the nodes, and each node's
# folder becomes a Secret of the pod's name: docs/installation.md, "Kubernetes".
image:
  repository: quorumta
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The members of the cluster, an odd number: as many as init has written.
nodes: 3
# The cluster has started before. Nodes that have lost their data then ask the others to take
# them back, in place of founding a cluster. Every "helm upgrade" means that, too.
founded: false

# Nodes may run on one machine where there are fewer machines than nodes. The loss of one that has a
# majority of them stops all mail.
shareMachines: false

# Domain of the nodes' host names: POD.DOMAIN.
domain: cluster.local
postmaster: postmaster@localhost.localdomain
# A Secret of type kubernetes.io/tls for clients, as cert-manager keeps it. Without it they see
# the certificate that init wrote.
tlsSecret: ""
# All other sections of the configuration, by the names that docs/configuration.md gives them.
config:
  nets:
    trusted: [10.0.0.0/8, 127.0.0.0/8]
    private: [0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1/128", "fc00::/7", "fe80::/10"]
  listeners:
    - {name: mx, address: ":2525", tls: offer}
  policy:
    rcpt:
      - {name: trusted, if: client.ip in nets.trusted, do: accept}
  routers:
    - {name: internet, mx: {}, ignore_target_hosts: [private]}
# Variables for the configuration, and Secrets that it names as files in /secrets/NAME.
env: []
secrets: []

service:
  type: ClusterIP
  annotations: {}
  # Clients' addresses decide who may relay: Local keeps them for LoadBalancer and NodePort.
  externalTrafficPolicy: Local
  ports:
    - {name: smtp, port: 25, targetPort: 2525}

storage:
  size: 20Gi
  className: ""
resources:
  requests: {cpu: 500m, memory: 768Mi}
  limits: {memory: 1536Mi}
nodeSelector: {}
tolerations: []
podAnnotations: {}
