package cluster

// Administer is the former name of RoleAdmin.
//
// Deprecated: Use [RoleAdmin].
const Administer = RoleAdmin

// Look is the former name of RoleViewer.
//
// Deprecated: Use [RoleViewer].
const Look = RoleViewer

// Operate is the former name of RoleOperator.
//
// Deprecated: Use [RoleOperator].
const Operate = RoleOperator

// Near is the former name of InSameZone.
//
// Deprecated: Use [Node.InSameZone].
func (n *Node) Near(name string) bool { return n.InSameZone(name) }

// LimitedLevel is the former name of LimitedAccessVersion.
//
// Deprecated: Use [LimitedAccessVersion].
const LimitedLevel = LimitedAccessVersion

// ErrOvertaken is the former name of ErrVersionConflict.
//
// Deprecated: Use [ErrVersionConflict].
var ErrOvertaken = ErrVersionConflict

// ErrRetires is the former name of ErrShardRetiring.
//
// Deprecated: Use [ErrShardRetiring].
var ErrRetires = ErrShardRetiring
