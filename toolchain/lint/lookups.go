package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"quorumta/config"
	"quorumta/policy"
	"quorumta/policy/table"
)

// checkList checks the entries of a list file.
func (c *tableChecker) checkList(list string) {
	u := c.usage[c.file.Lists[list].File]
	c.checkEntries(c.files.List(list), -1, fmt.Sprintf("list %q %+v", list, u), func(t table.Table, found *problems) {
		for e := range table.KeyEntries(t) {
			problem := keyProblem(e.Key, table.NormalizeKey, u)
			if problem == "" && e.Key[0] != '!' { // an exclusion is an invalid line
				problem = listEntryProblem(list, table.NormalizeKey(e.Key), u)
			}
			found.add(e.Line, e.Key, problem, u != nil)
		}
	})
}

// problems collects those of one file. They do not name the file, which is cached under several paths.
type problems []table.LineError

// add appends a problem, unless message is "".
func (p *problems) add(line int, entry, message string, isDefect bool) {
	if message != "" {
		*p = append(*p, table.LineError{Line: line, Message: message, Entry: entry, Harmful: isDefect})
	}
}

// checkEntries reports what check finds in each file of a table. An unchanged file is not checked again, so criteria must
// describe all settings that check depends on. index is that of the lookup, and matters only for pairs.
func (c *tableChecker) checkEntries(t table.Table, index int, criteria string, check func(file table.Table, found *problems)) {
	type key struct{ criteria string }
	find := func(file table.Table) (found problems) {
		check(file, &found)
		return found
	}
	for path, found := range table.Derive(t, key{criteria}, find) {
		for _, p := range found {
			c.found = append(c.found, TableFinding(c.file, index, path, p))
		}
	}
}

// checkLookup checks the keys and values of the lookup with this index.
func (c *tableChecker) checkLookup(index int) {
	f := c.file
	l := &f.Lookups[index]
	if f.HasStandIn(fmt.Sprintf("lookups[%d]", index)) {
		return
	}
	u := c.usage[lookupSource(l)]
	holdsAliases := slices.ContainsFunc(f.Routers, func(r config.Router) bool {
		return r.Redirect != nil && slices.Contains(r.Redirect.Lookups, l.Name)
	})
	hops := c.nextHopUseOf(l.Name)
	criteria := fmt.Sprintf("lookup %q %q %t %#v %+v", l.Form, f.Hostname, holdsAliases, hops, u)
	c.checkEntries(c.files.Lookup(l.Name), index, criteria, func(t table.Table, found *problems) {
		isAlias := func(key string) bool {
			_, ok, _ := t.Lookup(table.Query{Key: key})
			return ok
		}
		entries := table.KeyEntries(t)
		if l.Form != "" {
			entries = table.Values(t)
		}
		for e := range entries {
			problem := ""
			if l.Form == "" {
				problem = c.lookupEntryProblem(l, e, table.NormalizeKey(e.Key), u)
			}
			if problem != "" {
				found.add(e.Line, e.Key, problem, u != nil)
				continue
			}
			if holdsAliases {
				problem = tableAliasProblem(e.Text, isAlias)
			}
			problem = cmp.Or(problem, hops.problem(e.Text), valueProblem(e.Text))
			if problem != "" {
				found.add(e.Line, e.Key+" "+e.Text, problem, u != nil)
			}
		}
	})
}

// lookupEntryProblem explains why an entry of a key table never matches, or returns "". key is its normalized key.
func (c *tableChecker) lookupEntryProblem(l *config.Lookup, e table.Result, key string, u *tableUsage) string {
	if problem := keyProblem(e.Key, table.NormalizeKey, u); problem != "" || u == nil || u.isOpaque {
		return problem
	}
	if l.Tag != "" { // an untagged key may be meant for another tag
		return wildcardProblem(key, false)
	}
	if problem := lookupKeyProblem(key, u); problem != "" {
		return problem
	}
	if u.rewrites && !u.triesLocalPart && !u.triesDomain && !l.Subdomains && c.isUserName(key, e.Text) {
		return "this entry does not apply to the user of that name, because find takes a key without @ for a domain; " +
			`write the full address, or set find: [address, plain, local, "@domain"] on the lookup and limit the rewrite to your domains with "if"`
	}
	return ""
}

// isUserName reports whether a normalized key that rewrites addresses to value is a local part, and not the short name
// of a host. A key with a dot could be either.
func (c *tableChecker) isUserName(key, value string) bool {
	if table.ShapeOf(key) != table.NameShape || strings.ContainsAny(key, ".<[") || strings.HasPrefix(value, "@") {
		return false
	}
	host, _, _ := strings.Cut(c.file.Hostname, ".")
	return key != "localhost" && !strings.EqualFold(key, host)
}

// valueProblem reports an invisible character in a value that is one word of ASCII otherwise, such as a host, an
// address or a password. It returns "" for other values.
func valueProblem(value string) string {
	if isPlainASCII(value) || firstInvisible(value) == 0 {
		return ""
	}
	if strings.ContainsFunc(value, func(r rune) bool { return r == ' ' || (r >= utf8.RuneSelf && !isInvisible(r)) }) {
		return ""
	}
	return "the value contains an invisible character, which counts as part of it; type it again instead of pasting it"
}

// actionCorrections maps the actions of access(5), and the transports that lack their colon, to next hops.
var actionCorrections = map[string]string{
	"dunno": "a single colon, which leaves the mail to the next router", "ok": "a single colon, which leaves the mail to the next router",
	"reject": "error:5.7.1 followed by a text", "error": "error:5.1.2 followed by a text",
	"defer": "retry:4.3.0 followed by a text", "hold": "retry:4.3.0 followed by a text", "retry": "retry:4.3.0 followed by a text",
	"discard": "discard:",
}

// nextHopUse names the first router that takes its hosts from a table unchanged. tested holds the literals, in lowercase,
// of the conditions that query the table up to that router.
type nextHopUse struct{ router, tested string }

// nextHopUseOf returns the first router that takes its hosts unchanged from the named table, with the literals of the
// conditions that query the table up to that router. It returns the zero value if there is no such router.
func (c *tableChecker) nextHopUseOf(lookup string) nextHopUse {
	isUnchanged := func(host string) bool {
		expressions := policy.TemplateExpressions(host)
		isWhole := len(expressions) == 1 && strings.HasPrefix(host, "${") && strings.HasSuffix(host, "}")
		return isWhole && c.analyzer.Analyze(expressions[0]).ResultTable == "lookups."+lookup
	}
	var testedLiterals strings.Builder
	for _, r := range c.file.Routers {
		if condition := c.analyzer.Analyze(r.If); condition.Uses("lookups." + lookup) {
			testedLiterals.WriteString(strings.ToLower(strings.Join(condition.Literals, " ")) + " ")
		}
		if slices.ContainsFunc(append(slices.Concat(r.Hosts...), r.Fallback...), isUnchanged) {
			return nextHopUse{r.Name, testedLiterals.String()}
		}
	}
	return nextHopUse{}
}

// problem explains why a value of the table is not the next hop that it seems to be, or returns "".
func (u nextHopUse) problem(value string) string {
	if u.router == "" {
		return ""
	}
	word, correction := mistakenHost(value)
	if correction == "" || strings.Contains(u.tested, strings.ToLower(word)) { // a condition may give it a meaning
		return ""
	}
	return fmt.Sprintf("router %s takes %s for the name of a host; write %s", u.router, word, correction)
}

// mistakenHost returns the first word of a next hop and a working spelling, if that word is not meant as a host.
func mistakenHost(value string) (word, correction string) {
	word = value
	rest := ""
	if end := strings.IndexAny(value, " \t"); end >= 0 {
		word = value[:end]
		rest = strings.TrimSpace(value[end:])
	}
	if strings.ContainsAny(word, ".:[") {
		return word, ""
	}
	switch lower := strings.ToLower(word); {
	case slices.Contains([]string{"smtp", "relay", "lmtp"}, lower) && rest != "" && !strings.HasPrefix(rest, ","):
		return word, "a colon instead of the space, as in " + lower + ":[mail.example]"
	case word == "RELAY":
		return word, "the host that receives the mail, as in [mail.example]"
	default:
		return word, actionCorrections[lower]
	}
}
