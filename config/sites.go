package config

import (
	"regexp"
	"slices"
	"strconv"

	"quorumta/config/value"
	"quorumta/policy/providers"
)

// ProviderProfiles returns the table of provider profiles with the file's known_sites overrides applied. The
// file must have been validated.
func (f *File) ProviderProfiles() *providers.Table {
	if !f.changesProviderProfiles() {
		return providers.Default()
	}
	table, _ := providers.New(f.KnownSites)
	return table
}

func (f *File) changesProviderProfiles() bool {
	s := f.KnownSites
	return s.Use != "" || s.CircuitBreaker != "" || len(s.Providers)+len(s.Replies) > 0
}

// checkKnownSites validates the overrides of provider profiles.
func (c *checker) checkKnownSites() {
	if c.file.changesProviderProfiles() {
		_, errs := providers.New(c.file.KnownSites)
		for _, f := range errs {
			c.errorAt("known_sites."+f.Path, f.Message, f.Hint)
		}
	}
}

// checkSites validates the per-destination limits.
func (c *checker) checkSites() {
	names := map[string]bool{}
	for i := range c.file.Sites {
		s := &c.file.Sites[i]
		path := "sites[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, s.Name, names)
		if c.file.env != nil {
			_, err := c.file.env.SiteCondition(s.If)
			c.reportCompileError(path+".if", err)
		}
		c.checkSiteReplies(path, s.Replies)
		if s.PerNode > 0 && s.Connections > 0 && s.PerNode > s.Connections {
			c.errorAt(path+".per_node", "\"per_node\" cannot exceed \"connections\", which is the limit for the whole cluster",
				"set per_node to at most "+strconv.Itoa(s.Connections))
		}
	}
}

// checkSiteReplies validates the reply patterns of a sites rule and their actions.
func (c *checker) checkSiteReplies(path string, list []value.SiteReply) {
	for i := range list {
		r := &list[i]
		at := path + ".replies[" + strconv.Itoa(i) + "]"
		if _, err := regexp.Compile(r.Match); err != nil || r.Match == "" {
			c.errorAt(at+".match", strconv.Quote(r.Match)+" is not a valid regular expression", `for example: match: "^421 .*too many"`)
		}
		c.checkChoice(at+".do", r.Action, "suspend", "connections", "slow", "pool")
		if (r.Action == "connections") != (r.To > 0) {
			c.errorAt(at+".to", `"do: connections" requires a positive number in "to"; other actions must not set "to"`, "for example: do: connections, to: 2")
		}
		if known := slices.ContainsFunc(c.file.Pools, func(p AddressPool) bool { return p.Name == r.Pool }); (r.Action == "pool") != (r.Pool != "") ||
			(r.Pool != "" && !known) {
			c.errorAt(at+".pool", `"do: pool" requires "pool" to name an entry in "pools"; other actions must not set "pool"`,
				"for example: do: pool, pool: NAME")
		}
		if (r.Action == "slow") != (r.Factor > 0) || r.Factor >= 1 {
			c.errorAt(at+".factor", `"do: slow" requires a "factor" between 0 and 1; other actions must not set "factor"`, "for example: do: slow, factor: 0.5")
		}
	}
}
