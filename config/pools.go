package config

import "strconv"

// sectionChecker validates keys whose paths are relative to one section.
type sectionChecker struct {
	*checker
	path string
}

// fullPath returns the full key path for a path relative to the section.
func (c sectionChecker) fullPath(path string) string {
	if path == "" {
		return c.path
	}
	return c.path + "." + path
}

// AddError records an error at a path relative to the section.
func (c sectionChecker) AddError(path, message, hint string) {
	c.errorAt(c.fullPath(path), message, hint)
}

// CheckCondition compiles a transport's condition and records any errors.
func (c sectionChecker) CheckCondition(path, expr string) {
	c.checkCondition(c.fullPath(path), expr, append(RouterVariableGroups(), "site")...)
}

// CheckStringExpression compiles a transport's string expression and records any errors.
func (c sectionChecker) CheckStringExpression(path, expr string) {
	c.checkStringExpression(c.fullPath(path), expr, append(RouterVariableGroups(), "site")...)
}

// CheckChoice records an error if value is not one of allowed.
func (c sectionChecker) CheckChoice(path, value string, allowed ...string) {
	c.checkChoice(c.fullPath(path), value, allowed...)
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
					c.errorAt(path+".addresses["+strconv.Itoa(j)+"].nodes["+strconv.Itoa(k)+"]", strconv.Quote(node)+" is not a valid node name", "")
				}
			}
		}
	}
}
