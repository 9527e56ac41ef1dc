package config

import "strconv"

// sectionChecker validates keys whose paths are relative to one section.
type sectionChecker struct {
	*checker
	path string
}

// fullPath returns the full key path for a path relative to the section.
func (w sectionChecker) fullPath(path string) string {
	if path == "" {
		return w.path
	}
	return w.path + "." + path
}

// Fault records an error at a path relative to the section.
func (w sectionChecker) Fault(path, what, hint string) { w.faultAt(w.fullPath(path), what, hint) }

// Condition compiles a transport's condition and records any errors.
func (w sectionChecker) Condition(path, expr string) {
	w.checkCondition(w.fullPath(path), expr, append(RouterFacts(), "site")...)
}

// Text compiles a transport's string expression and records any errors.
func (w sectionChecker) Text(path, expr string) {
	w.checkStringExpression(w.fullPath(path), expr, append(RouterFacts(), "site")...)
}

// Choice records an error if value is not one of allowed.
func (w sectionChecker) Choice(path, value string, allowed ...string) {
	w.checkChoice(w.fullPath(path), value, allowed...)
}

// checkPools validates the source address pools.
func (c *checker) checkPools() {
	names := map[string]bool{}
	for i := range c.file.Pools {
		path := "pools[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, c.file.Pools[i].Name, names)
		c.file.Pools[i].Check(sectionChecker{c, path})
		for j, a := range c.file.Pools[i].Addresses {
			for k, node := range a.Nodes {
				if !IsNodeName(node) {
					c.faultAt(path+".addresses["+strconv.Itoa(j)+"].nodes["+strconv.Itoa(k)+"]", strconv.Quote(node)+" is not a valid node name", "")
				}
			}
		}
	}
}
