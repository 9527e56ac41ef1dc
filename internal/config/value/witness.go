package value

// Unfit are the paths of keys that do not go with a witness, and what to do about each: it has
// no listeners, no view and no port for applications.
func (c Cluster) Unfit(listeners, view, api bool) map[string]string {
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
