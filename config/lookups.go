package config

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorumta/policy"
)

// checkLookups validates the lookup tables.
func (c *checker) checkLookups() {
	names := map[string]bool{}
	for i := range c.file.Lookups {
		path := "lookups[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, c.file.Lookups[i].Name, names)
		c.file.Lookups[i].Check(sectionChecker{c, path})
	}
}

// hasLookup reports whether there is a lookup with the name.
func (f *File) hasLookup(name string) bool {
	return slices.ContainsFunc(f.Lookups, func(l Lookup) bool { return l.Name == name })
}

// buildPolicyEnv creates the environment that declares the names available to expressions. File-based sets and
// tables are bound later, by the code that loads them.
func (c *checker) buildPolicyEnv() {
	names := policy.Names{
		Memo: c.Memo,
		Nets: map[string][]netip.Prefix{}, Lists: map[string][]string{}, Includes: map[string][]string{},
		Hostname: c.file.Hostname, Zone: c.file.Cluster.Zone, Environment: c.Environment.ReferencedVariables(), // only the variables that the file uses
	}
	for name, n := range c.file.Nets {
		if !c.checkSet("nets."+name, name, n.File, n.List != nil || n.Include != nil) {
			continue
		}
		if n.Include != nil {
			names.Includes[name] = c.checkIncludedNets("nets."+name+".include", n)
		}
		var known []netip.Prefix
		if n.File == "" {
			known = []netip.Prefix{}
		}
		for _, p := range n.List {
			if v := netip.Prefix(p); v.IsValid() {
				known = append(known, v)
			}
		}
		names.Nets[name] = known
	}
	for name, n := range c.file.Lists {
		if c.checkSet("lists."+name, name, n.File, n.List != nil) {
			names.Lists[name] = n.List
		}
	}
	for _, l := range c.file.Lookups {
		if policy.CheckName(l.Name) == nil && !slices.Contains(names.Lookups, l.Name) { // other lookups can be used only by redirects
			names.Lookups = append(names.Lookups, l.Name)
		}
	}
	for _, f := range c.file.Filters {
		if policy.CheckName(f.Name) == nil && !slices.Contains(names.Filters, f.Name) {
			names.Filters = append(names.Filters, f.Name)
		}
	}
	for _, r := range c.file.Rates {
		if policy.CheckName(r.Name) == nil && !slices.Contains(names.Rates, r.Name) { // other rate limits have no policy variable
			names.Rates = append(names.Rates, r.Name)
		}
	}
	for i := range c.file.Applications {
		names.Applications = append(names.Applications, c.file.Applications[i].Name)
	}
	env, err := policy.New(names)
	if err != nil {
		c.errorAt("nets", err.Error(), "")
		return
	}
	c.file.env = env
}

// checkSet validates an entry of nets or lists, and reports whether expressions can refer to its name.
func (c *checker) checkSet(path, name, file string, isInline bool) bool {
	if err := policy.CheckName(name); err != nil {
		c.errorAt(path, err.Error(), "")
		return false
	}
	checkSetSource(sectionChecker{c, path}, file, isInline)
	return true
}

// checkIncludedNets validates the include key of n, and returns its valid items.
func (c *checker) checkIncludedNets(path string, n *NetworkSet) (valid []string) {
	if n.File != "" {
		c.errorAt(path, "a network cannot have both include and file", "define another network for the file, and include that")
	}
	for _, item := range n.Include {
		name := strings.TrimPrefix(item, "!")
		switch other := c.file.Nets[name]; {
		case other == nil:
			c.errorAt(path, "unknown network "+name, `list names that are defined under "nets"`)
		case other.Include != nil:
			c.errorAt(path, "the network "+name+" has an include of its own", "list its parts instead")
		default:
			valid = append(valid, item)
		}
	}
	return valid
}
