package caller

// Known is the former name of AuthenticatedConn.
//
// Deprecated: Use [AuthenticatedConn].
type Known = AuthenticatedConn
