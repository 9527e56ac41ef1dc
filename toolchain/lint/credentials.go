package lint

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/netutil"
	"quorumta/policy"
)

// leakFormat describes a host that receives credentials which may not belong to it.
const leakFormat = "router %s can send the credentials of transport %s to %s; list the servers that they belong to in %s.hosts"

// unboundLogin is an entry of auth that has a secret, but lists no hosts.
type unboundLogin struct {
	*config.RelayLogin
	path, transport string
	// hops lists the next hops for which the entry can be selected, each with the hosts that no earlier entry takes.
	hops []routerHop
}

// identity tells the credentials from others, whatever their position and the directory of their files.
func (l *unboundLogin) identity() string { return l.transport + " " + l.User }

// unboundLogins returns the credentials that neither list their hosts nor are selected separately for each host.
func (c *settingChecker) unboundLogins() (all []unboundLogin) {
	for i, t := range c.Transports {
		if t.SMTP == nil {
			continue
		}
		for j := range t.SMTP.Auth {
			l := &t.SMTP.Auth[j]
			hasSecret := l.Password+l.PasswordFile+l.TokenFile != "" || l.OAuth != nil
			if hasSecret && len(l.Hosts) == 0 && (!l.PerHost || !c.SelectsByHost(l)) {
				all = append(all, unboundLogin{l, entryPath(entryPath("transports", i)+".smtp.auth", j), t.Name, c.hopsWithLogin(t.Name, t.SMTP.Auth[:j], l)})
			}
		}
	}
	return all
}

// hopsWithLogin returns the next hops for which the auth entry l of a transport can be selected, each with the hosts
// that none of the earlier entries takes.
func (c *settingChecker) hopsWithLogin(transport string, earlier []config.RelayLogin, l *config.RelayLogin) (hops []routerHop) {
	loginCondition := c.analyze(l.If)
	var finalRouter *config.Router
	for _, h := range c.hops {
		isApplicationRouter := c.applicationRouters[h.router.Name]
		if finalRouter != nil && h.router != finalRouter && !isApplicationRouter {
			continue // later routers do not see this mail
		}
		routerCondition := c.analyze(h.router.If)
		if l.If != "" && loginCondition.Implies(routerCondition) && c.endsRouting(h.router) {
			finalRouter = h.router
		}
		if h.transport != transport || (routerCondition.Excludes(loginCondition) && !isApplicationRouter) {
			continue
		}
		h.hosts = slices.DeleteFunc(slices.Clone(h.hosts), func(host string) bool {
			return slices.ContainsFunc(earlier, func(other config.RelayLogin) bool {
				return (len(other.Hosts) == 0 || netutil.MatchHost(other.Hosts, parseHost(host))) && routerCondition.Implies(c.analyze(other.If))
			})
		})
		hops = append(hops, h)
	}
	return hops
}

// checkCredentials reports credentials without hosts that reach the hosts of several operators, or hosts that they
// cannot be meant for.
func (c *settingChecker) checkCredentials() {
	for _, l := range c.unboundLogins() {
		byHost := c.SelectsByHost(l.RelayLogin)
		isShared := countOperators(l.hops) > 1
		for _, h := range l.hops {
			if byHost { // the expressions tell routers apart, but not the hosts of one router
				isShared = countOperators([]routerHop{h}) > 1
			} else if h.router.MX != nil {
				c.addFinding(false, h.path, l.identity(), "router %s does not log in to MX hosts, because the credentials of transport %s list no hosts; "+
					"list the servers that they belong to in %s.hosts", h.router.Name, l.transport, l.path)
			}
			for _, host := range h.hosts {
				isArbitrary := config.HasExpression(host) && !c.isConstant(host) && !byHost && c.isConstant(l.Password)
				if isShared || isArbitrary {
					c.reportLeak(&l, h, host)
				}
			}
		}
	}
}

// reportLeak adds the defect that a host receives credentials. It is the same defect whichever router names the host.
func (c *settingChecker) reportLeak(l *unboundLogin, h routerHop, host string) {
	to := host
	if config.HasExpression(host) {
		to = "any host that " + host + " yields"
	}
	c.addFinding(true, l.path, l.identity()+" "+hostName(host), leakFormat, h.router.Name, l.transport, to, l.path)
}

// isConstant reports whether a template has the same value for all mail.
func (c *settingChecker) isConstant(template string) bool {
	return allSatisfy(c.analyzer.AnalyzeTemplate(template), func(a *policy.Analysis) bool { return a.UsesOnly("env", "hostname", "zone") })
}

// hostName returns an entry of a router's hosts without its port, or else its template.
func hostName(entry string) string {
	h := netutil.ParseHost(entry)
	return cmp.Or(h.Template, h.Name)
}

// countOperators returns how many parties appear to operate the hosts. Each registered domain and each template is one.
// IP addresses and short names count as one party if they belong to the same hop.
func countOperators(hops []routerHop) int {
	operators := map[string]bool{}
	groups := map[string]string{}
	for _, h := range hops {
		first := ""
		for _, entry := range h.hosts {
			name := strings.TrimSuffix(hostName(entry), "/mx")
			domain, err := publicsuffix.EffectiveTLDPlusOne(name)
			_, addrErr := netip.ParseAddr(name)
			switch {
			case config.HasExpression(entry):
				domain = entry
			case err != nil || addrErr == nil:
				first = cmp.Or(first, groups[name], name)
				groups[name] = first
				domain = first
			}
			operators[domain] = true
		}
	}
	return len(operators)
}

// FindMovedCredentials returns a defect for each host that credentials without hosts reach in next, but did not reach
// in previous. It omits those that CheckSettings reports.
func FindMovedCredentials(previous, next *config.File) []strict.Finding {
	c := newSettingChecker(next, next.Env().NewAnalyzer())
	logins := c.unboundLogins()
	if len(logins) == 0 {
		return nil
	}
	reached := map[string]map[string]bool{}
	for _, l := range newSettingChecker(previous, previous.Env().NewAnalyzer()).unboundLogins() {
		for _, h := range l.hops {
			for _, host := range h.hosts {
				if reached[l.identity()] == nil {
					reached[l.identity()] = map[string]bool{}
				}
				reached[l.identity()][hostName(host)] = true
			}
		}
	}
	c.checkCredentials()
	known := len(c.found)
	for _, l := range logins {
		for _, h := range l.hops {
			for _, host := range h.hosts {
				if before := reached[l.identity()]; before != nil && !before[hostName(host)] && !c.SelectsByHost(l.RelayLogin) {
					c.reportLeak(&l, h, host)
				}
			}
		}
	}
	reported := c.found[:known]
	return slices.DeleteFunc(c.found[known:], func(x strict.Finding) bool { return slices.Contains(reported, x) })
}
