package value

import (
	"path"
	"slices"
)

// Cluster configures the node's membership in the cluster.
type Cluster struct {
	Listen        string            `yaml:"listen" type:"host:port" unset:"this node's address in ~cluster.members~" show:"shown" doc:"Address on which this node accepts connections from other nodes"`
	Zone          string            `yaml:"zone" type:"name" show:"shown" doc:"Failure domain of this node, such as a data center. The replicas of each shard are spread across [zones](high-availability.md#zones)"`
	Acknowledge   string            `yaml:"acknowledge" choices:"majority zones" default:"majority" doc:"Determines when the client gets ~250~. With ~majority~, a majority of replicas must have the message on disk. With ~zones~, those replicas must also span two zones. Use the same value on all nodes"`
	Witness       bool              `yaml:"witness" doc:"Makes this node a [witness](two-server-rooms.md#add-a-witness), which counts toward quorum but holds no queue and never delivers. Its log still contains whole messages, so protect its disk or use encryption"`
	Members       map[string]string `yaml:"members" apply:"bootstrap" type:"host:port" required:"true" show:"shown" doc:"Name and cluster address of each node, including this one. See [Cluster](configuration.md#cluster)" hint:"list all nodes, including this one, as in members: {n1: 10.0.0.1:7900, …}"`
	TLS           ClusterTLS        `yaml:"tls"`
	Shards        int               `yaml:"shards" apply:"bootstrap" unset:"one per member" min:"1" max:"4095" zero:"unset" doc:"Number of shards (queue partitions, each a Raft group) in a new cluster. For an existing cluster, use ~quorumta cluster shards N~"`
	Replicas      int               `yaml:"replicas" apply:"bootstrap" default:"3" doc:"Number of replicas of each shard in a new cluster: 1, 3 or 5. For an existing cluster, use ~quorumta cluster replicas~"`
	LogKeep       Size              `yaml:"log_keep" default:"1GB" min:"16MB" doc:"Maximum amount of Raft log that each shard retains so that a replica can catch up after downtime without a full snapshot" hint:"with less, even a short restart forces a full snapshot transfer"`
	Heartbeat     Duration          `yaml:"heartbeat" unset:"adapts to network latency, from ~1s~ to ~5s~" doc:"Raft heartbeat timeout. Replicas elect a new leader after two thirds of it without a response. Use the same value on all nodes"`
	ManagedBy     string            `yaml:"managed_by" choices:"push files" apply:"reload" unset:"each push is applied once, and later edits are kept" doc:"The [source of the settings](configuration.md#choosing-pushes-or-files). ~files~ refuses pushes and ignores stored configurations; ~push~ ignores edits until they are applied. Use the same value on all nodes"`
	DistinctFiles []string          `yaml:"distinct_files" apply:"reload" show:"shown" doc:"Paths or patterns of files that this node does not [compare](troubleshooting.md#settings-differ-between-nodes) with other nodes. ~quorumta.yaml~ stands for the cluster-wide settings"`
}

// IsDistinct reports whether the file with this name is exempt from comparisons with other nodes.
func (c *Cluster) IsDistinct(name string) bool {
	return slices.ContainsFunc(c.DistinctFiles, func(pattern string) bool {
		matches, _ := path.Match(path.Clean(pattern), name) // a malformed pattern is a plain name
		return matches || path.Clean(pattern) == name
	})
}

// AcknowledgesAcrossZones reports whether a message is acknowledged only after two zones have stored it.
func (c *Cluster) AcknowledgesAcrossZones() bool { return c.Acknowledge == "zones" }

// ClusterTLS names a certificate, its key and the CA that signs the peers' certificates.
type ClusterTLS struct {
	CA    string `yaml:"ca" required:"true" path:"file own" doc:"Certificate of the cluster CA, which signs the certificates of all nodes" hint:"quorumta init generates these files"`
	Cert  string `yaml:"cert" required:"true" path:"file own" doc:"Certificate that this node presents to other nodes" hint:"quorumta init generates these files"`
	Key   string `yaml:"key" required:"true" path:"file secret own" doc:"Private key for ~cluster.tls.cert~. The file must have mode 0600" hint:"quorumta init generates these files"`
	CAKey string `yaml:"ca_key" path:"file secret own" doc:"Private key of the cluster CA. A node that has it can issue certificates to joining nodes"`
}
