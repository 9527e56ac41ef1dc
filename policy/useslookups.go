package policy

// UsesLookups reports whether the condition refers to a table or makes a query, so that its result can differ between
// nodes with the same configuration.
func (c *Condition) UsesLookups() bool { return c != nil && c.program != nil && c.program.hasLookups }
