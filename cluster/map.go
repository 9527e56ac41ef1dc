package cluster

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/cluster/control"
)

// Map is the newest map of the cluster that this node has seen. The caller
// does not change it.
func (n *Node) Map() control.Map { return n.atlas.Now().Map }

// Shards are the shards of the cluster, ascending, those that retire included.
func (n *Node) Shards() []ShardID { return slices.Clone(n.atlas.Now().IDs) }

// firstMap is the map before any was seen: what was kept, or what the options
// tell of a cluster that is being founded. A node that joins waits for one.
func (n *Node) firstMap() (control.Map, error) {
	if n.isUnconfirmedRestore() {
		return control.Map{}, nil
	}
	return n.storedMap()
}

// storedMap is firstMap for a data directory that may be used.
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
			return control.Map{}, fmt.Errorf("first start: member %s has no incarnation", name)
		}
		x := control.Member{Name: name, Incarnation: incarnation, Address: n.o.Members[name]}
		if name == n.o.Name {
			x = n.member() // the others tell what they are
		}
		members = append(members, x)
	}
	m := control.Found(members, n.o.Replication, n.o.Shards)
	return m, n.identity.KeepMap(m.Encode())
}

// tooOld is why the program cannot take part under the map, or nil.
func (n *Node) tooOld(m control.Map) error {
	if m.Level <= n.o.Level {
		return nil
	}
	return fmt.Errorf("the cluster uses format version %d, but this binary supports only %d: upgrade quorumta on this node", m.Level, n.o.Level)
}
