package relaycheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/mail"
	"quorumta/policy"
)

// fixedVariables are those that an unknown client cannot choose for mail to a foreign domain. All others may have any
// value. As in FindOpening, a forged sender does not pass SPF.
var fixedVariables = []string{"client.ip", "client.name", "client.login", "client.certificate", "client.listener", "rcpt", "message.report", "dns", "spf"}

// unknownClients are the addresses of unknown clients, which are never contacted. One of them might be trusted by chance.
var unknownClients = []netip.Addr{netip.MustParseAddr("28.77.3.77"), netip.MustParseAddr("215.77.3.77")}

// weakness is a rule that lets unknown clients relay.
type weakness struct {
	// rule names it, and reason says what is wrong and what to do.
	rule, reason string
	// proven is set if nothing else can refuse the mail.
	proven bool
}

// findWeakRule returns the rule that may let unknown clients relay because of their own claims or a failed lookup, or
// the zero value. It judges by the variables that the rules use.
func (a *Analysis) findWeakRule(l *value.Listener) (found weakness) {
	if l.OpenRelay || l.Local() {
		return weakness{}
	}
	for _, addr := range unknownClients {
		failing := a.walkRules(l, addr, true)
		if failing.accepting == "" {
			return weakness{}
		}
		working := a.walkRules(l, addr, false)
		switch reason := working.describeClaim(); {
		case reason != "":
			found = weakness{working.accepting, reason, working.isProven()}
		case failing.skipped != "":
			reason = fmt.Sprintf("policy rule %s denies relaying but has on_error: skip, so while it fails, rule %s accepts mail for any domain; "+
				"remove on_error, so that clients retry later", failing.skipped, failing.accepting)
			found = weakness{failing.skipped, reason, failing.isProven()}
		default:
			return weakness{}
		}
	}
	return found
}

// contentAuthentication matches the variables with which a content rule can verify a sender.
var contentAuthentication = lazyregexp.New(`\b(dkim|dmarc|arc)\b`)

// isProven reports whether the mail that the walk has found to be accepted is also delivered. Another server may
// refuse it, and so may a content rule that tests the client or verifies the sender.
func (w *ruleWalk) isProven() bool {
	if w.delegated {
		return false
	}
	return !slices.ContainsFunc(w.file.Policy.Content, func(r value.Rule) bool {
		if r.DryRun || (r.Verdict == "" && r.Do != "hold" && !refuses(r.Do)) {
			return false
		}
		canMatch, canFail := w.partial.Condition(r.If)
		return canMatch && ((!canFail && r.Verdict == "") || contentAuthentication.MatchString(r.If+" "+r.Verdict))
	})
}

// ruleWalk follows an unknown client's mail for a foreign domain through the rules.
type ruleWalk struct {
	*Analysis
	partial policy.PartialEvaluator
	// skips assumes that the rules with on_error: skip fail.
	skips bool

	// accepting names the first rule that can accept the mail, or is "". certain is set if it always does once reached.
	accepting string
	certain   bool
	// avoidable names the earlier rules that refuse only some of the mail, and skipped the first that would refuse all.
	avoidable []string
	skipped   string
	// delegated is set if an earlier rule leaves its verdict to a policy service.
	delegated bool
}

// walkRules evaluates the rules for a client at addr until one can accept its mail or must refuse it.
func (a *Analysis) walkRules(l *value.Listener, addr netip.Addr, skips bool) *ruleWalk {
	f := a.file
	facts := &policy.Input{
		ClientIP: addr, ClientName: "mail." + strangerDomain, Listener: l.Name,
		Sender: mail.Address{Local: "somebody", Domain: strangerDomain}, Rcpt: mail.Address{Local: "anybody", Domain: foreignDomain},
	}
	facts.Queries = policy.NewOfflineCache()
	facts.Queries.AssumeForgedSender()
	if !mayRouteForeignDomains(f) {
		facts.Queries.AssumeUnroutable()
	}
	w := &ruleWalk{Analysis: a, skips: skips}
	known := append(slices.Clone(fixedVariables), "vars", "message.application")
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT) {
		for _, name := range r.Names() {
			known = append(known, "vars."+name)
		}
	}
	w.partial = policy.PartialEvaluator{Env: f.Env(), Facts: facts, Known: known, Precise: true, Entries: w.acceptingEntries}
	if _, refused := w.walkStage(f.Policy.Connect); !refused {
		w.accepting, _ = w.walkStage(f.Policy.RCPT)
	}
	return w
}

// walkStage returns the first rule that can accept the mail, or reports that an earlier one must refuse it.
func (w *ruleWalk) walkStage(stage []value.Rule) (accepting string, refused bool) {
	for i := range stage {
		r := &stage[i]
		canMatch, canFail := w.partial.Condition(r.If)
		if !canMatch || r.DryRun {
			continue
		}
		w.applyEffects(r, !canFail)
		w.delegated = w.delegated || strings.Contains(r.Verdict, "policy_service")
		actions, complete := []string{r.Do}, true
		if r.Verdict != "" {
			actions, complete = w.partial.Text(r.Verdict)
		}
		always := func(test func(string) bool) bool {
			return !canFail && complete && !slices.ContainsFunc(actions, func(action string) bool { return !test(action) })
		}
		switch {
		case slices.ContainsFunc(actions, accepts) && (r.Final == nil || *r.Final):
			w.certain = always(accepts)
			return r.Name, false
		case always(refuses) && (!w.skips || r.OnError != "skip"):
			return "", true
		case always(refuses):
			if w.skipped == "" {
				w.skipped = r.Name
			}
		case !complete || slices.ContainsFunc(actions, refuses):
			w.avoidable = append(w.avoidable, r.Name)
		}
	}
	return "", false
}

// applyEffects records the variables and the application that a rule sets. They become unknown unless it must match.
func (w *ruleWalk) applyEffects(r *value.Rule, matches bool) {
	facts := w.partial.Facts
	for _, name := range r.Names() {
		if value, ok := w.evalTemplate(r.Set[name]); ok && matches {
			facts.Vars = facts.Vars.With(name, value)
		} else {
			w.forget("vars", "vars."+name)
		}
	}
	if r.Application == "" || facts.Assigned {
		return
	}
	if name, ok := w.evalTemplate(r.Application); ok && matches {
		facts.Assign(name)
	} else {
		w.forget("message.application")
	}
}

// evalTemplate returns the value of a template, if the client cannot influence it.
func (w *ruleWalk) evalTemplate(text string) (value string, ok bool) {
	t, err := w.file.Env().Template(text, policy.ContentStageGroups()...)
	if err != nil || !w.partial.Determines(t) {
		return "", false
	}
	value, err = t.Eval(w.partial.Facts)
	return value, err == nil
}

// forget lets variables have any value from now on.
func (w *ruleWalk) forget(names ...string) {
	w.partial.Known = slices.DeleteFunc(w.partial.Known, func(name string) bool { return slices.Contains(names, name) })
}

// acceptingEntries implements policy.PartialEvaluator.Entries. It returns a value of a local table that accepts the mail, if a
// client can claim its key. No sender matches an IP address.
func (w *ruleWalk) acceptingEntries(table, keyExpr string) (values []string) {
	keys := w.acceptingKeys(table)
	claimable := keys.names
	if strings.Contains(keyExpr, "helo") {
		claimable = slices.Concat(keys.names, keys.numeric)
	}
	for _, key := range claimable {
		found, _ := w.partial.Text("lookups.`" + table + "`.find(" + strconv.Quote(key) + ")") // a table may change the value
		if slices.ContainsFunc(found, accepts) {
			return found
		}
	}
	return nil
}

// keySamples holds the first keys of a table that are IP addresses or networks, and the first others.
type keySamples struct{ numeric, names []string }

// acceptingKeys returns keys of a local table whose values permit relaying.
func (a *Analysis) acceptingKeys(table string) keySamples {
	keys, known := a.acceptingByTable[table]
	if known {
		return keys
	}
	type accepting struct{}
	source := entriesOf(a.file, "lookups", table)
	if source.file == "" {
		keys = sampleAccepting(source.scanInline)
	} else {
		keys = summarize(source, accepting{}, sampleAccepting)
	}
	a.acceptingByTable[table] = keys
	return keys
}

// sampleAccepting returns the first keys whose values permit relaying.
func sampleAccepting(entries scanFunc) (keys keySamples) {
	previous, isAccepting := "", false // most lines of a large table repeat the value
	entries(func(key, value string) {
		if policy.IsPlainRejection(value) {
			return
		}
		list := &keys.names
		if isNumeric(key) {
			list = &keys.numeric
		}
		if len(*list) == maxSamples {
			return
		}
		if value != previous {
			previous = value
			isAccepting = accepts(value)
		}
		if isAccepting {
			*list = append(*list, key)
		}
	})
	return keys
}

// describeClaim says why a client's claims may get its mail accepted, or returns "".
func (w *ruleWalk) describeClaim() string {
	const advice = "what the client claims, such as its sender or HELO name; also require a network or a login"
	switch {
	case w.accepting == "":
		return ""
	case !w.certain:
		return "policy rule " + w.accepting + " can accept mail for any domain only because of " + advice
	case len(w.avoidable) > 0:
		return fmt.Sprintf("policy rule %s accepts mail for any domain, and the refusals before it (%s) depend only on %s", w.accepting, strings.Join(w.avoidable, ", "), advice)
	}
	return ""
}

// accepts reports whether an action permits relaying.
func accepts(action string) bool {
	verdict, _, _ := policy.ParseVerdict(action) // an invalid action has no verdict
	return verdict == policy.Accept
}

// refuses reports whether an action keeps the mail from being delivered.
func refuses(action string) bool {
	verdict, _, _ := policy.ParseVerdict(action)
	return verdict == policy.Reject || verdict == policy.Defer || verdict == policy.Discard
}
