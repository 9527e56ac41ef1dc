package testcmd

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/limit"
)

// limitCaveat returns why the named site rule may not apply at a destination with configured hosts, or "". A node
// chooses the rule for the first message that it routes there, which may have another domain or router.
func limitCaveat(f *config.File, rule string, dest limit.Destination) string {
	routerIndex := slices.IndexFunc(f.Routers, func(r config.Router) bool { return r.Name == dest.Router })
	ruleIndex := slices.IndexFunc(f.Sites, func(s value.Site) bool { return s.Name == rule })
	if routerIndex < 0 || ruleIndex < 0 {
		return ""
	}
	router := &f.Routers[routerIndex]
	otherRouters := slices.ContainsFunc(f.Routers, func(r config.Router) bool { return r.Name != router.Name && mayShareHosts(router, &r) })
	otherDomains := otherRouters || !matchesOnlyDomain(router, dest.Domain)
	analyzer := f.Env().NewAnalyzer()
	// Other mail may select another rule if this rule, or an earlier one of its kind, tests something in which that
	// mail differs.
	for _, s := range f.Sites[:ruleIndex+1] {
		if (s.Per == "address") != (f.Sites[ruleIndex].Per == "address") {
			continue
		}
		condition := analyzer.Analyze(s.If)
		if (otherRouters && condition.Uses("router")) || (otherDomains && condition.Uses("rcpt.domain")) {
			return "may not apply: other mail can share this destination, and the first message routed to it selects the rule"
		}
	}
	return ""
}

// mayShareHosts reports whether two routers can send to the same hosts through the same transport.
func mayShareHosts(a, b *config.Router) bool {
	if cmp.Or(a.Transport, "smtp") != cmp.Or(b.Transport, "smtp") || b.Redirect != nil || b.Accept != "" || b.MX != nil || b.Copy != "" {
		return false
	}
	ours := slices.Concat(a.Hosts...)
	theirs := slices.Concat(b.Hosts...)
	isConstant := func(hosts []string) bool { return len(hosts) > 0 && !strings.Contains(strings.Join(hosts, " "), "${") }
	return !isConstant(ours) || !isConstant(theirs) || slices.ContainsFunc(ours, func(host string) bool { return slices.Contains(theirs, host) })
}

// matchesOnlyDomain reports whether the router's whole condition is that the recipient has the domain.
func matchesOnlyDomain(r *config.Router, domain string) bool {
	return strings.NewReplacer(" ", "", "'", `"`).Replace(r.If) == `rcpt.domain=="`+domain+`"`
}
