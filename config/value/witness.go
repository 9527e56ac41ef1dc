package value

// WitnessConflicts returns a hint, by key path, for each configured section that a witness must not have. It
// is empty unless the node is a witness.
func (c Cluster) WitnessConflicts(listeners, view, api bool) map[string]string {
	paths := map[string]string{}
	for path, has := range map[string]bool{"listeners": listeners, "web.listen": view, "api.listen": api} {
		if c.Witness && has {
			paths[path] = "remove this section from the witness"
		}
	}
	if _, has := paths["listeners"]; has {
		paths["listeners"] = "set listeners: []"
	}
	return paths
}
