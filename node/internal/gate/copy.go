package gate

// AcceptedCopy returns the content with which the file at an absolute path was last accepted.
func (g *Gate) AcceptedCopy(path string) ([]byte, error) { return g.store.File(path) }
