package cluster

// zonedLevel is the first format version that supports the messages that reduce traffic between zones.
const zonedLevel = 7

// otherZone returns the member's zone if both nodes have zones, they differ, and the format version supports
// zones. Otherwise it returns "".
func (n *Node) otherZone(member string) string {
	m := n.clusterMap.Now()
	here, _ := m.Member(n.o.Name)
	there, _ := m.Member(member)
	if m.Level < zonedLevel || here.Zone == "" || here.Zone == there.Zone {
		return ""
	}
	return there.Zone
}
