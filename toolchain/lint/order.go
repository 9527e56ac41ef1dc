package lint

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/netutil"
	"quorumta/policy"
	"quorumta/policy/rewrite"
)

// firstMatchList describes a list in which the first matching entry applies.
type firstMatchList[T any] struct {
	path, noun string
	entries    []T
	// describe returns the name and the condition of an entry.
	describe func(i int, entry *T) (name, condition string)
	// shadows reports whether entry i ends the search for all mail that matches its condition and could reach entry j.
	// Nil means that it always does.
	shadows func(i, j int) bool
	// isDefect reports whether it is a defect that entry i hides entry j. Nil means that it never is.
	isDefect func(i, j int) bool
}

// check reports the entries that an earlier one hides.
func (l firstMatchList[T]) check(c *settingChecker) {
	var above policy.FirstMatch
	for j := range l.entries {
		name, source := l.describe(j, &l.entries[j])
		condition := c.analyze(source)
		i := above.Find(condition, func(i int) bool { return l.shadows == nil || l.shadows(i, j) })
		above.Add(condition)
		if i < 0 {
			continue
		}
		earlier, wide := l.describe(i, &l.entries[i])
		remedy := "move it above " + earlier
		if c.analyze(wide).Implies(condition) {
			remedy = `give the two different conditions with "if" and put the narrower one first, or remove one`
		}
		c.addFinding(l.isDefect != nil && l.isDefect(i, j), entryPath(l.path, j), condition.Text,
			"%s %s is never used, because %s above it takes all of its mail; %s", l.noun, name, earlier, remedy)
	}
}

// checkOrder checks all lists in which the first matching entry applies, except the policy rules.
func (c *settingChecker) checkOrder() {
	firstMatchList[config.Router]{"routers", "router", c.Routers,
		func(_ int, r *config.Router) (string, string) { return r.Name, r.If }, c.routerShadows, c.isRouterMissed,
	}.check(c)
	firstMatchList[value.Retry]{"retry", "retry rule", c.Retry,
		func(_ int, r *value.Retry) (string, string) { return r.Name, r.If },
		func(i, j int) bool { return coversErrors(c.Retry[i].Errors, c.Retry[j].Errors) }, nil,
	}.check(c)
	firstMatchList[value.Site]{"sites", "site rule", c.Sites,
		func(_ int, s *value.Site) (string, string) { return s.Name, s.If },
		func(i, j int) bool { return cmp.Or(c.Sites[i].Per, "site") == cmp.Or(c.Sites[j].Per, "site") }, nil,
	}.check(c)
	firstMatchList[value.Priority]{"priorities", "priority rule", c.Priorities,
		func(_ int, p *value.Priority) (string, string) { return p.Name, p.If }, nil, nil,
	}.check(c)
	firstMatchList[value.Language]{"dsn.language", "language rule", c.DSN.Language,
		func(_ int, l *value.Language) (string, string) { return l.Name, l.If }, nil, nil,
	}.check(c)
	firstMatchList[value.ARC]{"arc", "sealing rule", c.ARC,
		func(_ int, a *value.ARC) (string, string) { return a.Name, a.If },
		func(i, _ int) bool { return !c.ARC[i].Optional }, nil,
	}.check(c)
	firstMatchList[value.Rewrite]{"rewrites", "rewrite rule", c.Rewrites,
		func(_ int, r *value.Rewrite) (string, string) { return r.Name, r.If }, c.rewriteShadows,
		func(i, j int) bool { return c.Rewrites[j].To != c.Rewrites[i].To },
	}.check(c)
	firstMatchList[value.HeaderEdit]{"header_edits", "header edit", c.HeaderEdits,
		func(_ int, e *value.HeaderEdit) (string, string) { return e.Name, e.If }, c.headerEditShadows,
		func(i, j int) bool { return actionOf(&c.HeaderEdits[i]) != actionOf(&c.HeaderEdits[j]) },
	}.check(c)
	for n, t := range c.Transports {
		if t.SMTP == nil {
			continue
		}
		logins := t.SMTP.Auth
		firstMatchList[config.RelayLogin]{entryPath("transports", n) + ".smtp.auth", "the entry", logins,
			func(i int, l *config.RelayLogin) (string, string) { return entryPath("auth", i), l.If },
			func(i, j int) bool { return coversHosts(logins[i].Hosts, logins[j].Hosts) },
			func(i, j int) bool { return logins[i].User != logins[j].User },
		}.check(c)
	}
}

// routerShadows implements firstMatchList.hides for routers.
func (c *settingChecker) routerShadows(i, j int) bool {
	earlier := &c.Routers[i]
	if c.applicationRouters[c.Routers[j].Name] || !c.endsRouting(earlier) || c.analyze(earlier.If).Uses("rcpt.data") {
		return false
	}
	hasAffixes := len(slices.Concat(earlier.Prefix, earlier.Suffix, c.Routers[j].Prefix, c.Routers[j].Suffix)) > 0
	readsLocalPart := slices.ContainsFunc(c.analyze(earlier.If).Variables, func(name string) bool {
		return strings.HasPrefix(name, "rcpt") && name != "rcpt.domain"
	})
	if hasAffixes && readsLocalPart {
		return false // the routers see different addresses
	}
	return !slices.ContainsFunc(c.Routers[i+1:j+1], func(r config.Router) bool { return c.jumpTargets[r.Name] })
}

// isRouterMissed implements firstMatchList.isDefect for routers. It reports whether it is harmful that router i hides
// the later router j. It is not if j is a copy of i, if i deliberately lets no mail leave, or if i replaces the route
// for all remaining mail, provided that no TLS requirement is lost.
func (c *settingChecker) isRouterMissed(i, j int) bool {
	earlier := c.Routers[i]
	later := c.Routers[j]
	if connectsToHosts(&earlier) && tlsStrength(&later) > tlsStrength(&earlier) {
		return true
	}
	laterIsCatchAll := c.analyze(later.If).IsTrue() && c.endsRouting(&later)
	earlierRedirectsAll := earlier.Redirect != nil && c.analyze(earlier.If).IsTrue()
	// Compare the other settings. later is a copy.
	later.Name = earlier.Name
	later.If = earlier.If
	return !laterIsCatchAll && !earlierRedirectsAll && !reflect.DeepEqual(earlier, later)
}

// requiresTLS reports whether r forbids plaintext.
func requiresTLS(r *config.Router) bool { return tlsStrength(r) > 0 }

// tlsStrength is 2 if r requires a verified certificate, 1 if it requires any TLS, and otherwise 0.
func tlsStrength(r *config.Router) int {
	switch {
	case r.TLS == "verify" || r.DANE == "require":
		return 2
	case r.TLS == "require":
		return 1
	}
	return 0
}

// actionOf returns what a header edit does.
func actionOf(e *value.HeaderEdit) string { return cmp.Or(e.Action, "remove") + " " + e.Text }

// finalAlias matches a constant alias that names no further recipient.
var finalAlias = lazyregexp.New(`^":(fail|defer|blackhole):[^"]*"$`)

// endsRouting reports whether no later router sees a recipient that matches the condition of r.
func (c *settingChecker) endsRouting(r *config.Router) bool {
	switch {
	case (len(r.Prefix) > 0 && !r.PrefixOptional) || (len(r.Suffix) > 0 && !r.SuffixOptional):
		return false
	case r.Redirect != nil: // an alias that includes itself skips the router
		return finalAlias.MatchString(c.analyze(r.Redirect.Data).Text)
	case !deliversMail(r) || r.Unseen || mayPass(r):
		return false
	}
	return !mayDecline(r) || (r.More != nil && !*r.More)
}

// replyCodeError matches the name of a retry error that consists of a command and a reply code.
var replyCodeError = lazyregexp.New(`^(mail|rcpt|data)_4[0-9x]{2}$`)

// coversErrors reports whether a retry rule with the errors wide applies to all of the errors narrow.
func coversErrors(wide, narrow []string) bool {
	if len(wide) == 0 || slices.Contains(wide, "*") {
		return true
	}
	return len(narrow) > 0 && allSatisfy(narrow, func(name string) bool {
		return slices.ContainsFunc(wide, func(other string) bool {
			return other == name || (replyCodeError.MatchString(other) && strings.HasPrefix(name, strings.TrimRight(other, "x")))
		})
	})
}

// coversHosts reports whether credentials for the hosts wide apply to all of the hosts narrow.
func coversHosts(wide, narrow []string) bool {
	if len(wide) == 0 {
		return true
	}
	return len(narrow) > 0 && allSatisfy(narrow, func(entry string) bool {
		h := netutil.ParseHost(entry)
		h.Port = cmp.Or(h.Port, 1) // a pattern with a port does not cover one without
		return netutil.MatchHost(wide, h)
	})
}

// rewriteShadows implements firstMatchList.hides for rewrite rules.
func (c *settingChecker) rewriteShadows(i, j int) bool {
	earlier := &c.Rewrites[i]
	later := &c.Rewrites[j]
	if !earlier.Stop || len(earlier.Transports)+len(later.Transports) > 0 {
		return false
	}
	if c.analyze(earlier.If).Uses("address") && j > i+1 {
		return false // the rules between them can change the address
	}
	return rewrite.ParsePlaces(later.In)&^rewrite.ParsePlaces(earlier.In) == 0
}

// headerEditShadows implements firstMatchList.hides for header edits.
func (c *settingChecker) headerEditShadows(i, j int) bool {
	earlier := &c.HeaderEdits[i]
	later := &c.HeaderEdits[j]
	samePass := (len(earlier.Transports) == 0) == (len(later.Transports) == 0)
	return samePass && isSubset(later.Transports, earlier.Transports) && isSubset(earlier.Match, later.Match)
}

// isSubset reports whether whole contains every item of part.
func isSubset(part, whole []string) bool {
	return allSatisfy(part, func(item string) bool { return slices.Contains(whole, item) })
}
