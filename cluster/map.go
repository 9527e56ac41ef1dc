package cluster

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/cluster/control"
)

// Map returns the newest cluster map that this node has seen. The caller must not modify it.
func (n *Node) Map() control.Map { return n.clusterMap.Current().Map }

// Shards returns the cluster's shards in ascending order, including retiring ones.
func (n *Node) Shards() []ShardID { return slices.Clone(n.clusterMap.Current().IDs) }

// firstMap returns the cluster map to start with: the result of storedMap, or an empty map while a restore is
// unconfirmed.
func (n *Node) firstMap() (control.Map, error) {
	if n.isUnconfirmedRestore() {
		return control.Map{}, nil
	}
	return n.storedMap()
}

// storedMap returns the cluster map on disk or, failing that, builds the initial map of a new cluster from the
// options. It returns an empty map if the node must get one from other members.
func (n *Node) storedMap() (control.Map, error) {
	text, err := n.identity.Map()
	if err == nil && text != nil {
		return control.DecodeMap(text)
	}
	if err != nil {
		n.o.Log.Warn("cannot read the stored cluster map; requesting it from the other members", "err", err)
	}
	if n.o.Joining || n.o.FirstStart != nil {
		return control.Map{}, nil
	}
	var members []control.Member
	for _, name := range slices.Sorted(maps.Keys(n.o.Members)) {
		incarnation := n.o.Incarnations[name]
		if name == n.o.Name {
			incarnation = n.identity.Incarnation()
		}
		if incarnation == "" && !n.identity.Fresh() {
			return control.Map{}, nil
		}
		if incarnation == "" {
			return control.Map{}, fmt.Errorf("internal error: cannot bootstrap the cluster because the ID of initial member %s is unknown", name)
		}
		x := control.Member{Name: name, Incarnation: incarnation, Address: n.o.Members[name]}
		if name == n.o.Name {
			x = n.member() // the other members announce their own details
		}
		members = append(members, x)
	}
	m := control.Bootstrap(members, n.o.Replication, n.o.Shards)
	return m, n.identity.SaveMap(m.Encode())
}

// checkFormatVersion returns an error if the cluster map requires a newer format version than this binary
// supports.
func (n *Node) checkFormatVersion(m control.Map) error {
	if m.Level <= n.o.Level {
		return nil
	}
	return fmt.Errorf("the cluster uses format version %d, but this binary supports only %d: upgrade quorumta on this node", m.Level, n.o.Level)
}
