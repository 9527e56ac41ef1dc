package explain

// ForOrder is the former name of ForSuspension.
//
// Deprecated: Use [ForSuspension].
const ForOrder = ForSuspension

// ForAnswer is the former name of ForReply.
//
// Deprecated: Use [ForReply].
const ForAnswer = ForReply

// Order is the former name of Suspension.
//
// Deprecated: Use [Suspension].
type Order = Suspension

// Words is the former name of Describe.
//
// Deprecated: Use [Suspension.Describe].
func (o Suspension) Words(key string) string { return o.Describe(key) }
