package value

// WitnessConflicts returns a hint, by key path, for each configured section that a witness must not have. It
// is empty unless the node is a witness.
func (c Cluster) WitnessConflicts(hasListeners, hasWebUI, hasAPI bool) map[string]string {
	paths := map[string]string{}
	for path, has := range map[string]bool{"listeners": hasListeners, "web.listen": hasWebUI, "api.listen": hasAPI} {
		if c.Witness && has {
			paths[path] = "remove this section from the witness"
		}
	}
	if _, has := paths["listeners"]; has {
		paths["listeners"] = "set listeners: []"
	}
	return paths
}
