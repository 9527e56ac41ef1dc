package recent

// Forget is the former name of Clear.
//
// Deprecated: Use [Rows.Clear].
func (c *Rows) Forget() { c.Clear() }
