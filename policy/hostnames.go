package policy

// hostnameSet is the list hostnames: "localhost", this node's name and those of the other nodes.
type hostnameSet struct {
	own     staticNameSet
	cluster NameSet // may be nil
}

// Contains implements NameSet.
func (s hostnameSet) Contains(name string) bool {
	return name != "" && (s.own.Contains(name) || (s.cluster != nil && s.cluster.Contains(name)))
}

// BindHostnames adds the names of a cluster's nodes to the list hostnames. cluster may be nil.
func (e *Env) BindHostnames(cluster NameSet) {
	var set NameSet = hostnameSet{own: newStaticNameSet([]string{e.hostname, "localhost"}), cluster: cluster}
	e.hostnames.value.Store(&set)
}
