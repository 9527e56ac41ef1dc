package setup

// Bears is the former name of ToleratedFailures.
//
// Deprecated: Use [Plan.ToleratedFailures].
func (p Plan) Bears() int { return p.ToleratedFailures() }
