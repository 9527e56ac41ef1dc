// Package relaycheck finds out whom a configuration lets relay: our own clients, or everyone. It has no state and
// contacts no server.
package relaycheck

import (
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/internal/memo"
	"quorumta/mail"
	"quorumta/smtp/rules"
)

const (
	// maxSamples limits the sample addresses that come from each group of texts.
	maxSamples = 200
	// samplesPerClass limits the samples of one entryClass in a table, and relaySamples those of a class that says RELAY.
	samplesPerClass = 3
	relaySamples    = 25
)

// literalOrTableReference matches a string literal, or the name of a list or table, in an expression.
var literalOrTableReference = regexp.MustCompile(`"([^"]*)"|'([^']*)'|\b(lists|lookups)\.(\w+|` + "`[^`]+`)")

// references returns the matches of reference in an expression. The caller must not change them.
func references(f *config.File, expr string) [][]string {
	type key string
	matches, _ := memo.CacheOf[key, [][]string](f.Memo()).Get(key(expr), func() (*[][]string, error) { // it cannot fail
		return new(literalOrTableReference.FindAllStringSubmatch(expr, -1)), nil
	})
	return *matches
}

// patternArgument matches a call of matches, and captures the prefix of a raw string and the regular expression.
var patternArgument = regexp.MustCompile(`\bmatches\((?:[^,"']*,)?\s*([rR]?)(?:"([^"]*)"|'([^']*)')`)

// patternSyntax reduces a simple regular expression or wildcard to a text that it matches.
var patternSyntax = strings.NewReplacer(`\`, "", "(?i)", "", "^", "", "$", "", "[.]", ".", ".*", "any", ".+", "any", "*", "any")

// NewClients returns the classifier for f, given its compiled policy stages.
func NewClients(f *config.File, connect, rcpt, content []rules.Rule) *rules.Clients {
	c := &rules.Clients{Connect: connect, Rcpt: rcpt, Content: content, Applications: f.ApplicationSet(), Listeners: map[string]bool{}, Samples: allSamples(f)}
	for _, l := range f.Listeners {
		if !l.IsUnixSocket() {
			c.Listeners[l.Name] = l.OpenRelay
		}
	}
	return c
}

// recipientRuleExpressions returns those of the recipient rules. The conditions of accepting rules come first.
func recipientRuleExpressions(f *config.File) []string {
	var accepting, others []string
	for _, r := range f.Policy.RCPT {
		if r.Action == "accept" {
			accepting = append(accepting, r.If)
		} else {
			others = append(others, r.If, r.Verdict)
		}
		for _, name := range r.VariableNames() {
			others = append(others, r.Set[name])
		}
	}
	return slices.Concat(accepting, others)
}

// sampleAddresses returns addresses that the recipient rules mention, directly or in a list or table.
func sampleAddresses(f *config.File) []mail.Address {
	expressions := recipientRuleExpressions(f)
	actions := map[string]bool{"RELAY": true, "OK": true}
	for _, expr := range expressions {
		for _, m := range references(f, expr) {
			// A match is either a string literal (m[1] or m[2]), or the section (m[3]) and name (m[4]) of a table.
			actions[actionOf(m[1]+m[2])] = true
		}
	}
	// The samples are those with a domain, then those that a client could forge to relay, and then bare words.
	var domains, relaying, words []mail.Address
	tables := map[string]map[entryClass][]string{}
	for _, expr := range expressions {
		forgeable := isForgeable(expr)
		for _, m := range references(f, expr) {
			keys := map[entryClass][]string{{}: {m[1] + m[2]}}
			if m[3] != "" {
				if tables[m[0]] == nil {
					tables[m[0]] = sampleKeys(f, m[3], strings.Trim(m[4], "`"), actions)
				}
				keys = tables[m[0]]
			}
			for _, class := range slices.SortedFunc(maps.Keys(keys), entryClass.compare) {
				for i, key := range keys[class] {
					a, hasDomain := matchingAddress(key)
					switch {
					case hasDomain && i < samplesPerClass && len(domains) < maxSamples:
						domains = addSample(domains, a)
					case forgeable && class.action == "RELAY":
						relaying = addSample(relaying, a)
					case forgeable && !hasDomain:
						words = addSample(words, a)
					}
				}
			}
		}
	}
	return slices.Concat(domains, relaying, words)
}

// samplePatterns returns addresses that match the regular expressions with which rules test senders and HELO names.
func samplePatterns(f *config.File) (samples []mail.Address) {
	for _, expr := range recipientRuleExpressions(f) {
		if !isForgeable(expr) {
			continue
		}
		for _, text := range patternTexts(expr) {
			for _, key := range []string{text, text + "a", "a" + text} { // a whole name, its start or its end
				a, _ := matchingAddress(key)
				samples = addSample(samples, a)
			}
			if a, err := mail.ParseAddress(text + "@" + untrustedDomain); err == nil { // a local part with dots or only digits
				samples = addSample(samples, a)
			}
		}
	}
	return samples
}

// patternTexts returns a text that matches each regular expression in an expression.
func patternTexts(expr string) (texts []string) {
	if !strings.Contains(expr, "matches(") {
		return nil
	}
	for _, m := range patternArgument.FindAllStringSubmatch(expr, -1) {
		pattern := m[2] + m[3]
		// The string is not raw, so its backslashes are escaped.
		if m[1] == "" {
			pattern = strings.ReplaceAll(pattern, `\\`, `\`)
		}
		if parsed, err := syntax.Parse(pattern, syntax.Perl); err == nil {
			texts = append(texts, matchingText(parsed.Simplify()))
		}
	}
	return texts
}

// sampleLocalParts returns the local parts that each rule may test, combined with the domains in the same rule.
func sampleLocalParts(f *config.File) (samples []mail.Address) {
	for _, expr := range recipientRuleExpressions(f) {
		if !strings.Contains(expr, "sender.local") {
			continue
		}
		texts := patternTexts(expr)
		domains := []string{untrustedDomain}
		for _, key := range slices.Concat(firstEntries(f, expr), texts) {
			if a, hasDomain := matchingAddress(key); hasDomain && !slices.Contains(domains, a.Domain) {
				domains = append(domains, a.Domain)
			}
		}
		for _, m := range references(f, expr) {
			texts = append(texts, m[1]+m[2])
		}
		for _, local := range texts {
			for _, domain := range domains {
				if a, err := mail.ParseAddress(local + "@" + domain); err == nil {
					samples = addSample(samples, a)
				}
			}
		}
	}
	return samples
}

// isForgeable reports whether an expression may test what a client can choose freely.
func isForgeable(expr string) bool {
	return strings.Contains(expr, "sender") || strings.Contains(expr, "helo")
}

// addSample appends a to the samples unless it is null, repeated or one too many.
func addSample(samples []mail.Address, a mail.Address) []mail.Address {
	if a.IsNull() || len(samples) >= maxSamples || slices.Contains(samples, a) {
		return samples
	}
	return append(samples, a)
}

// matchingAddress returns an address that text matches, or the null address. hasDomain is false if text may be only a
// local part or a host's short name.
func matchingAddress(text string) (a mail.Address, hasDomain bool) {
	text = strings.TrimPrefix(patternSyntax.Replace(text), "@")
	hasDomain = strings.Contains(text[strings.LastIndexByte(text, '@')+1:], ".")
	switch {
	case isNumeric(text):
		return mail.Address{}, false
	case strings.HasPrefix(text, "."):
		text = "somebody@any" + text
	case strings.HasSuffix(text, "@"):
		text += untrustedDomain
	case strings.Contains(text, "@"):
	case hasDomain:
		text = "somebody@" + text
	default:
		text += "@" + text
	}
	a, err := mail.ParseAddress(text)
	if err != nil {
		return mail.Address{}, false
	}
	return a, hasDomain
}

// isNumeric reports whether a key is an IP address or a network.
func isNumeric(key string) bool {
	return strings.TrimLeft(key, "0123456789./*") == "" || strings.Contains(key, ":")
}

// entryClass groups the entries of a table that the rules probably treat alike.
type entryClass struct {
	// action is the first word of the value if the rules can recognize it, and shape the punctuation of the key.
	action, shape string
}

func (c entryClass) compare(other entryClass) int {
	return strings.Compare(c.action+c.shape, other.action+other.shape)
}

// actionOf returns the first word of a table's value, in capitals.
func actionOf(value string) string {
	if end := strings.IndexAny(value, " \t,"); end >= 0 {
		value = value[:end]
	}
	return strings.ToUpper(value)
}

// shapeOf returns entryClass.shape for a key that is not empty.
func shapeOf(key string) string {
	switch at := strings.IndexByte(key, '@'); {
	case at == 0, key[0] == '.', key[0] == '*':
		return key[:1]
	case at == len(key)-1:
		return "x@"
	case at > 0:
		return "x@x"
	case strings.Contains(key, "."):
		return "x.x"
	}
	return "x"
}

// sampleKeys returns the alphabetically first keys of each class in a list or a local table, so that the order of its
// lines does not matter. kind is "lists" or "lookups".
func sampleKeys(f *config.File, kind, name string, actions map[string]bool) map[entryClass][]string {
	for _, l := range f.Lookups {
		if kind == "lookups" && l.Name == name && l.Form == "nets" {
			return map[entryClass][]string{}
		}
	}
	source := entriesOf(f, kind, name)
	type byEveryAction struct{}
	all := summarize(source, byEveryAction{}, func(entries scanFunc) classSamples { return sampleClasses(entries, nil) })
	if all == nil {
		type byActions struct{ actions string }
		key := byActions{strings.Join(slices.Sorted(maps.Keys(actions)), " ")}
		all = summarize(source, key, func(entries scanFunc) classSamples { return sampleClasses(entries, actions) })
	}
	samples := classSamples{}
	add := func(class entryClass, key string) {
		if !actions[class.action] {
			class.action = ""
		}
		samples.add(class, key)
	}
	source.scanInline(func(key, value string) {
		if !isNumeric(key) {
			add(entryClass{actionOf(value), shapeOf(key)}, key)
		}
	})
	for class, keys := range all {
		for _, key := range keys {
			add(class, key)
		}
	}
	return samples
}

// classSamples holds the alphabetically first keys of each class.
type classSamples map[entryClass][]string

// add records a key, if it is among the first of its class.
func (s classSamples) add(class entryClass, key string) {
	limit := samplesPerClass
	if class.action == "RELAY" {
		limit = relaySamples
	}
	keys := s[class]
	if i, repeated := slices.BinarySearch(keys, key); i < limit && !repeated {
		keys = slices.Insert(keys, i, key)
		s[class] = keys[:min(len(keys), limit)]
	}
}

// maxClasses limits the classes of a table in which every action is distinguished.
const maxClasses = 10_000

// sampleClasses returns sample keys for each class of entries, by the key's shape and its action. Only the given
// actions form classes of their own. If actions is nil, all do, so that the result holds for any rules, and it returns
// nil if there are too many.
func sampleClasses(entries scanFunc, actions map[string]bool) classSamples {
	samples := classSamples{}
	entries(func(key, value string) {
		if samples == nil || isNumeric(key) {
			return
		}
		class := entryClass{shape: shapeOf(key)}
		if action := actionOf(value); actions == nil || actions[action] {
			class.action = action
		}
		samples.add(class, key)
		if actions == nil && len(samples) > maxClasses {
			samples = nil
		}
	})
	return samples
}

// matchingText returns a text that a simplified regular expression matches.
func matchingText(re *syntax.Regexp) (text string) {
	switch re.Op {
	case syntax.OpLiteral:
		return string(re.Rune)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "a"
	case syntax.OpCharClass:
		for bounds := range slices.Chunk(re.Rune, 2) {
			if bounds[0] <= 'z' {
				text = string(min(bounds[1], 'z'))
			}
		}
	case syntax.OpAlternate:
		return matchingText(re.Sub[0])
	}
	for _, part := range re.Sub {
		text += matchingText(part)
	}
	return text
}
