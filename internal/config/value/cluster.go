package value

// Cluster configures the node's membership in the cluster.
type Cluster struct {
	Listen string `yaml:"listen"`
	// Zone is the node's optional failure domain, such as a data center.
	Zone string `yaml:"zone"`
	// Acknowledge is majority or zones. It sets which replicas must have a message on disk before the 250
	// reply.
	Acknowledge string `yaml:"acknowledge"`
	// Witness makes the node vote and keep the tail of the logs, but hold no queue.
	Witness bool `yaml:"witness"`
	// Members maps node names to addresses, including this node's. They form the cluster at the first start.
	// Later they are used only to find other nodes, because the cluster tracks its own membership.
	Members map[string]string `yaml:"members"`
	TLS     ClusterTLS        `yaml:"tls"`
	// Shards is the number of shards in a new cluster; 0 means one per member.
	Shards int `yaml:"shards"`
	// Replicas is the number of replicas per shard in a new cluster, given enough members.
	Replicas int `yaml:"replicas"`
	// LogKeep is how much log a shard retains so that replicas can catch up after downtime.
	LogKeep Size `yaml:"log_keep"`
	// Heartbeat is how long replicas wait for an unresponsive leader; 0 adapts to network latency.
	Heartbeat Duration `yaml:"heartbeat"`
}

// AcrossZones reports whether a message is acknowledged only after two zones have stored it.
func (c *Cluster) AcrossZones() bool { return c.Acknowledge == "zones" }

// ClusterTLS names a certificate, its key and the CA that signs the peers' certificates.
type ClusterTLS struct {
	CA   string `yaml:"ca"`
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// CAKey lets this node sign the certificates of nodes that join; "" means
	// that it does not.
	CAKey string `yaml:"ca_key"`
}
