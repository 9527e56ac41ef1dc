package cluster

// zonedVersion is the first format version that supports the messages that reduce traffic between zones.
const zonedVersion = 7

// otherZone returns the member's zone if both nodes have zones, they differ, and the format version supports
// zones. Otherwise it returns "".
func (n *Node) otherZone(member string) string {
	m := n.clusterMap.Current()
	self, _ := m.Member(n.o.Name)
	remote, _ := m.Member(member)
	if m.Level < zonedVersion || self.Zone == "" || self.Zone == remote.Zone {
		return ""
	}
	return remote.Zone
}
