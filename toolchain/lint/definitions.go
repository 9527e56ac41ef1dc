package lint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textutil"
	"quorumta/mail/header"
	"quorumta/policy"
)

// definitions holds the values that the configuration allows some variables to have.
type definitions struct {
	file *config.File
	// values lists the possible values of a variable other than "". It omits variables that can have any.
	values map[string][]string
	// firstSet holds, for each name in vars, the position of the first rule that sets it.
	firstSet map[string]rulePosition
	// lastDiscard holds the index of the last rule that discards mail, by the path of its stage.
	lastDiscard map[string]int
	// foreignListeners is set if other nodes may have listeners that the file does not show.
	foreignListeners bool
	// applications is the result of applicationNames. foreignKeys is set if other nodes may have API keys of their own.
	applications map[string]bool
	foreignKeys  bool
}

// policyStage is a list of policy rules.
type policyStage struct {
	path  string
	rules []value.Rule
}

// stagesOf returns the policy stages in the order in which they run.
func stagesOf(f *config.File) []policyStage {
	return []policyStage{{"policy.connect", f.Policy.Connect}, {"policy.rcpt", f.Policy.RCPT}, {"policy.content", f.Policy.Content}}
}

// rulePosition holds the indexes of a stage and of a rule in it.
type rulePosition [2]int

// rulePath matches the key paths within a policy rule.
var rulePath = lazyregexp.New(`^(policy\.\w+)\[(\d+)\]`)

// newDefinitions collects the definitions in f.
func newDefinitions(f *config.File, o ConditionOptions) *definitions {
	d := &definitions{
		file:             f,
		lastDiscard:      map[string]int{},
		firstSet:         map[string]rulePosition{policy.FilterVar: {}},
		foreignListeners: o.HasPeers && !slices.Contains(f.SharedSections, "listeners"),
		applications:     applicationNames(f),
		foreignKeys:      o.HasPeers && !slices.Contains(f.SharedSections, "api"),
		values: map[string][]string{
			"client.listener": slices.Concat(f.ListenerNames(), o.ImplicitListeners),
			"spf.result":      {"pass", "fail", "softfail", "neutral", "none", "temperror", "permerror"},
			"dmarc.result":    {"pass", "fail", "none", "temperror", "permerror"},
			"dmarc.policy":    {"none", "quarantine", "reject"},
			"report":          {"failure", "delay", "success"},
			"router":          {policy.FilterVar},
		},
	}
	for i := range f.Routers {
		d.values["router"] = append(d.values["router"], f.Routers[i].Name)
	}
	d.values["rcpt.history[].router"] = d.values["router"]
	computed := []string{"vars." + policy.FilterVar}
	for i, s := range stagesOf(f) {
		for j := range s.rules {
			if s.rules[j].Action == "discard" {
				d.lastDiscard[s.path] = j
			}
			for name, text := range s.rules[j].Set {
				if _, ok := d.firstSet[name]; !ok {
					d.firstSet[name] = rulePosition{i, j}
				}
				d.values["vars."+name] = append(d.values["vars."+name], text)
				if config.HasExpression(text) {
					computed = append(computed, "vars."+name)
				}
			}
		}
	}
	for _, name := range computed {
		delete(d.values, name)
	}
	return d
}

// problems returns the variables and values that an expression tests but that can never occur. It also reports
// a rule that would store private subjects in a variable.
func (d *definitions) problems(s analyzedExpression) (found []strict.Finding) {
	for _, name := range s.Variables {
		for _, message := range []string{d.checkVariable(s.path, name), checkHeaderName(s.path, name), checkAvailability(s.path, name)} {
			if message != "" {
				found = append(found, s.finding(name, message, s.HasNegation()))
			}
		}
	}
	for _, c := range s.Comparisons {
		t := newLiteralTest(c)
		message, isCertain := d.checkValue(t)
		if t.name == "message.application" {
			message, isCertain = d.checkApplication(s.path, t)
		}
		if message != "" {
			x := s.finding(t.String(), message, c.Negated)
			x.IsDefect = x.IsDefect && isCertain
			found = append(found, x)
		}
	}
	subjects := strings.TrimSpace(d.file.Keep.Subjects)
	if subjects != "" && subjects != "true" && strings.Contains(s.path, "].set.") && slices.Contains(s.ResultVariables, "message.subject") {
		const message = "variables are stored in the history, so this one records subjects that keep.subjects keeps private; " +
			`test message.subject in the rule's "if", and set a constant`
		found = append(found, conditionFinding(d.file, s.path, "keep.subjects", message, false))
	}
	return found
}

// checkVariable returns a warning if name is in vars and no rule has set it when the expression at path runs.
func (d *definitions) checkVariable(path, name string) string {
	key, ok := strings.CutPrefix(name, "vars.")
	if !ok {
		return ""
	}
	first, isSet := d.firstSet[key]
	if !isSet {
		if suggestion := closestSpelling(key, slices.Sorted(maps.Keys(d.firstSet))); suggestion != "" {
			return fmt.Sprintf(`no rule sets %s, so it is always ""; write vars.%s`, name, suggestion)
		}
		return fmt.Sprintf(`no rule sets %s, so it is always ""; add a policy rule with set: {%s: VALUE}`, name, key)
	}
	m := rulePath.FindStringSubmatch(path)
	if m == nil {
		return ""
	}
	stages := stagesOf(d.file)
	index, _ := strconv.Atoi(m[2]) // it consists of digits
	reader := rulePosition{slices.IndexFunc(stages, func(s policyStage) bool { return s.path == m[1] }), index}
	if slices.Compare(first[:], reader[:]) <= 0 {
		return ""
	}
	setter := stages[first[0]]
	return fmt.Sprintf(`%s is always "" here, because rule %s in %s sets it later; move this rule below that one`,
		name, setter.rules[first[1]].Name, setter.path)
}

// checkValue returns a message if t compares a variable with a value that it never has. isCertain is false if that may
// be intended.
func (d *definitions) checkValue(t literalTest) (message string, isCertain bool) {
	values, hasFixedValues := d.values[t.name]
	if !hasFixedValues || t.function != policy.Equals || t.conversion != "" || t.literal == "" || slices.Contains(values, t.literal) {
		return "", false
	}
	values = slices.Compact(slices.Sorted(slices.Values(values)))
	suggestion := closestSpelling(t.literal, values)
	isCertain = true
	reason := "it is not a possible value"
	switch {
	case t.name == "client.listener":
		isCertain = isMisspelling(t.literal, suggestion) // the listener may have been removed, or be on another node
		if d.foreignListeners && !isCertain {
			return "", false
		}
		reason = "no listener has that name"
	case strings.HasSuffix(t.name, "router"):
		reason = "no router has that name"
	case strings.HasPrefix(t.name, "vars."):
		reason = "no rule sets that value"
	}
	message = t.neverMatches(reason, "").reason
	if suggestion != "" {
		return message + "; write " + t.withLiteral(suggestion).String(), isCertain
	}
	values = slices.DeleteFunc(values, func(value string) bool { return value == policy.FilterVar })
	return message + fmt.Sprintf("; use one of %q", values), isCertain
}

// closestSpelling returns the candidate that name most likely misspells, or "".
func closestSpelling(name string, candidates []string) (best string) {
	// Allow no edit for names of up to 2 characters, one for up to 5, and otherwise two.
	limit := min(3, 1+len(name)/3)
	for _, candidate := range candidates {
		if distance := textutil.EditDistance(strings.ToLower(name), strings.ToLower(candidate)); distance < limit {
			best = candidate
			limit = distance
		}
	}
	return best
}

// isMisspelling reports whether name is too close to known to be a name of its own, as mx2 is next to mx.
func isMisspelling(name, known string) bool {
	stem := func(text string) string { return strings.TrimRight(strings.ToLower(text), "0123456789") }
	return strings.EqualFold(name, known) || (len(known) > 4 && textutil.EditDistance(stem(name), stem(known)) == 1)
}

// checkHeaderName returns a warning if name is a header that the expression at path cannot find.
func checkHeaderName(path, name string) string {
	field, ok := strings.CutPrefix(name, "header.")
	if !ok || field == "" {
		return ""
	}
	bare, _, _ := strings.Cut(field, ":")
	bare = strings.Join(strings.Fields(bare), "-")
	switch {
	case !header.IsName(field):
		return fmt.Sprintf("no header is named %q; write only the name, as in %q", field, cmp.Or(bare, "Subject"))
	case strings.HasSuffix(field, "*"):
		prefix := strings.ToLower(strings.TrimSuffix(field, "*"))
		return fmt.Sprintf("no header is named %q, because * is not a wildcard here; write header.exists(name, name.startsWith(%q))", field, prefix)
	case strings.HasPrefix(path, "dsn.") && strings.ContainsFunc(field, isUpperASCII):
		return fmt.Sprintf("no header is named %q in dsn conditions, whose header names are in lowercase; write %q", field, strings.ToLower(field))
	}
	return ""
}

// checkAvailability returns a warning if a variable is accepted in the expression at path, but has no value there.
func checkAvailability(path, name string) string {
	switch {
	case (name == "client.helo" || name == "client.login") && strings.HasPrefix(path, "policy.connect["):
		return name + ` is always "" in policy.connect, which runs before the client's first command; move the rule to policy.rcpt`
	case (name == "rcpt.prefix" || name == "rcpt.suffix") && rulePath.MatchString(path):
		return name + ` is always "" in policy rules, because only a router removes it; test rcpt.local, as in rcpt.local.endsWith("+tag")`
	}
	return ""
}
