package call

// Placement is an optional interface of Members that knows where the replicas are.
type Placement interface {
	// Holders returns the other members that may have a shard's data: its leader first, and unresponsive
	// members last.
	Holders(shard uint16) []string
}

// Holders returns the members to ask for a shard's data, in order. If m is not a Placement, that is all of them.
func Holders(m Members, shard uint16) []string {
	if p, ok := m.(Placement); ok {
		return p.Holders(shard)
	}
	return m.Others()
}
