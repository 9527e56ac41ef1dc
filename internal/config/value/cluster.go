package value

// Cluster configures the node's membership in the cluster.
type Cluster struct {
	Listen string `yaml:"listen"`
	// Zone is where the node is: a building, a city. What is in one zone can be lost
	// together. "" is not said.
	Zone string `yaml:"zone"`
	// Acknowledge is majority or zones: who must have new mail on disk before its client
	// hears 250.
	Acknowledge string `yaml:"acknowledge"`
	// Witness: the node votes and keeps the end of the logs, and has no mail.
	Witness bool `yaml:"witness"`
	// Members are name and address of nodes, this one among them. The first
	// start founds the cluster with them; later they are where the others are
	// found, and the cluster knows its members itself.
	Members map[string]string `yaml:"members"`
	TLS     Triple            `yaml:"tls"`
	// Shards of a new cluster; 0 means one per member.
	Shards int `yaml:"shards"`
	// Replicas of a shard of a new cluster, where there are members enough.
	Replicas int `yaml:"replicas"`
	// LogKeep is how much log a shard keeps for replicas that were away.
	LogKeep Size `yaml:"log_keep"`
	// Heartbeat is for how long a silent leader is waited for; 0: it follows the network.
	Heartbeat Duration `yaml:"heartbeat"`
}

// AcrossZones reports whether a message is acknowledged only after two zones have stored it.
func (c *Cluster) AcrossZones() bool { return c.Acknowledge == "zones" }

// Triple names a certificate, its key and the CA that signs the peers' certificates.
type Triple struct {
	CA   string `yaml:"ca"`
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// CAKey lets this node sign the certificates of nodes that join; "" means
	// that it does not.
	CAKey string `yaml:"ca_key"`
}
