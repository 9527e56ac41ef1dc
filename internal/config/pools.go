package config

import "strconv"

// sectionChecker validates keys whose paths are relative to one section.
type within struct {
	*checker
	path string
}

// fullPath returns the full key path for a path relative to the section.
func (w within) at(path string) string {
	if path == "" {
		return w.path
	}
	return w.path + "." + path
}

// Fault records an error at a path relative to the section.
func (w within) Fault(path, what, hint string) { w.faultAt(w.at(path), what, hint) }

// Condition compiles a transport's condition and records any errors.
func (w within) Condition(path, expr string) {
	w.condition(w.at(path), expr, append(RouterFacts(), "site")...)
}

// Text compiles a transport's string expression and records any errors.
func (w within) Text(path, expr string) {
	w.computed(w.at(path), expr, append(RouterFacts(), "site")...)
}

// Choice records an error if value is not one of allowed.
func (w within) Choice(path, value string, allowed ...string) {
	w.choice(w.at(path), value, allowed...)
}

// checkPools validates the source address pools.
func (c *checker) pools() {
	names := map[string]bool{}
	for i := range c.file.Pools {
		path := "pools[" + strconv.Itoa(i) + "]"
		c.name(path, c.file.Pools[i].Name, names)
		c.file.Pools[i].Check(within{c, path})
		for j, a := range c.file.Pools[i].Addresses {
			for k, node := range a.Nodes {
				if !IsNodeName(node) {
					c.faultAt(path+".addresses["+strconv.Itoa(j)+"].nodes["+strconv.Itoa(k)+"]", strconv.Quote(node)+" is not a valid node name", "")
				}
			}
		}
	}
}
