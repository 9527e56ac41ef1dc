package reload

// AcceptedCopy returns the content with which the file at an absolute path was last accepted.
func (g *Validator) AcceptedCopy(path string) ([]byte, error) { return g.store.ReadFile(path) }
