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

// weakRule is a rule that lets unknown clients relay.
type weakRule struct {
	// rule names it, and reason says what is wrong and what to do.
	rule, reason string
	// proven is set if nothing else can refuse the mail.
	proven bool
}

// findWeakRule returns the rule that may let unknown clients relay because of their own claims or a failed lookup, or
// the zero value. It judges by the variables that the rules use.
func (a *Analysis) findWeakRule(l *value.Listener) (found weakRule) {
	if l.OpenRelay || l.IsUnixSocket() {
		return weakRule{}
	}
	for _, addr := range unknownClients {
		// Walk the rules twice: assuming that those with on_error: skip fail, and then that they work.
		failing := a.walkRules(l, addr, true)
		if failing.acceptingRule == "" {
			return weakRule{}
		}
		working := a.walkRules(l, addr, false)
		switch reason := working.describeClaim(); {
		case reason != "":
			found = weakRule{working.acceptingRule, reason, working.isProven()}
		case failing.skippedRule != "":
			reason = fmt.Sprintf("policy rule %s denies relaying but has on_error: skip, so while it fails, rule %s accepts mail for any domain; "+
				"remove on_error, so that clients retry later", failing.skippedRule, failing.acceptingRule)
			found = weakRule{failing.skippedRule, reason, failing.isProven()}
		default:
			return weakRule{}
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
		if r.DryRun || (r.Verdict == "" && r.Action != "hold" && !blocksDelivery(r.Action)) {
			return false
		}
		canMatch, canFail := w.partial.EvalCondition(r.If)
		return canMatch && ((!canFail && r.Verdict == "") || contentAuthentication.MatchString(r.If+" "+r.Verdict))
	})
}

// ruleWalk follows an unknown client's mail for a foreign domain through the rules.
type ruleWalk struct {
	*Analysis
	partial policy.PartialEvaluator
	// assumeErrors assumes that the rules with on_error: skip fail.
	assumeErrors bool

	// acceptingRule names the first rule that can accept the mail, or is "". alwaysAccepts is set if it does so once reached.
	acceptingRule string
	alwaysAccepts bool
	// avoidableRules names the earlier rules that refuse only some of the mail, and skippedRule the first that would refuse all.
	avoidableRules []string
	skippedRule    string
	// delegated is set if an earlier rule leaves its verdict to a policy service.
	delegated bool
}

// walkRules evaluates the rules for a client at addr until one can accept its mail or must refuse it.
func (a *Analysis) walkRules(l *value.Listener, addr netip.Addr, assumeErrors bool) *ruleWalk {
	f := a.file
	input := &policy.Input{
		ClientIP: addr, ClientName: "mail." + untrustedDomain, Listener: l.Name,
		Sender: mail.Address{Local: "somebody", Domain: untrustedDomain}, Rcpt: mail.Address{Local: "anybody", Domain: foreignDomain},
	}
	input.Queries = policy.NewOfflineCache()
	input.Queries.AssumeForgedSender()
	if !mayRouteForeignDomains(f) {
		input.Queries.AssumeUnroutable()
	}
	w := &ruleWalk{Analysis: a, assumeErrors: assumeErrors}
	known := append(slices.Clone(fixedVariables), "vars", "message.application")
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT) {
		for _, name := range r.VariableNames() {
			known = append(known, "vars."+name)
		}
	}
	w.partial = policy.PartialEvaluator{Env: f.Env(), Input: input, KnownVariables: known, Precise: true, Entries: w.acceptingEntries}
	if _, refused := w.walkStage(f.Policy.Connect); refused {
		return w
	}
	if e := f.ApplicationSet().ByAddress(addr); e != nil {
		input.IdentifyAs(e.Name, e.RuleName())
		w.partial.KnownVariables = append(w.partial.KnownVariables, "message.application")
	}
	accepting, refused := w.walkStage(f.Policy.RCPT)
	w.acceptingRule = accepting
	if accepting == "" && !refused && input.EntryRule != "" {
		w.acceptingRule = input.EntryRule
		w.alwaysAccepts = true
	}
	return w
}

// walkStage returns the first rule that can accept the mail, or reports that an earlier one must refuse it. It records
// the rules that it passes, and their effects, in w.
func (w *ruleWalk) walkStage(stage []value.Rule) (accepting string, refused bool) {
	for i := range stage {
		r := &stage[i]
		canMatch, canBeFalse := w.partial.EvalCondition(r.If)
		if !canMatch || r.DryRun {
			continue
		}
		w.applyEffects(r, !canBeFalse)
		w.delegated = w.delegated || strings.Contains(r.Verdict, "policy_service")
		actions := []string{r.Action}
		complete := true
		if r.Verdict != "" {
			actions, complete = w.partial.EvalText(r.Verdict)
		}
		always := func(test func(string) bool) bool {
			return !canBeFalse && complete && !slices.ContainsFunc(actions, func(action string) bool { return !test(action) })
		}
		switch {
		case slices.ContainsFunc(actions, permitsRelaying) && (r.Final == nil || *r.Final):
			w.alwaysAccepts = always(permitsRelaying)
			return r.Name, false
		case always(blocksDelivery) && (!w.assumeErrors || r.OnError != "skip"):
			return "", true
		case always(blocksDelivery):
			if w.skippedRule == "" {
				w.skippedRule = r.Name
			}
		case !complete || slices.ContainsFunc(actions, blocksDelivery):
			w.avoidableRules = append(w.avoidableRules, r.Name)
		}
	}
	return "", false
}

// applyEffects records the variables and the application that a rule sets. They become unknown unless it must match.
func (w *ruleWalk) applyEffects(r *value.Rule, mustMatch bool) {
	input := w.partial.Input
	for _, name := range r.VariableNames() {
		if value, ok := w.evalTemplate(r.Set[name]); ok && mustMatch {
			input.Vars = input.Vars.With(name, value)
		} else {
			w.markUnknown("vars", "vars."+name)
		}
	}
	if r.Application == "" || input.ApplicationAssigned {
		return
	}
	if name, ok := w.evalTemplate(r.Application); ok && mustMatch {
		input.AssignApplication(name)
	} else {
		w.markUnknown("message.application")
	}
}

// evalTemplate returns the value of a template, if the client cannot influence it.
func (w *ruleWalk) evalTemplate(text string) (value string, ok bool) {
	t, err := w.file.Env().Template(text, policy.ContentStageGroups()...)
	if err != nil || !w.partial.Determines(t) {
		return "", false
	}
	value, err = t.Eval(w.partial.Input)
	return value, err == nil
}

// markUnknown lets variables have any value from now on.
func (w *ruleWalk) markUnknown(names ...string) {
	w.partial.KnownVariables = slices.DeleteFunc(w.partial.KnownVariables, func(name string) bool { return slices.Contains(names, name) })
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
		found, _ := w.partial.EvalText("lookups.`" + table + "`.find(" + strconv.Quote(key) + ")") // a table may change the value
		if slices.ContainsFunc(found, permitsRelaying) {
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
	previous := ""
	isAccepting := false // most lines of a large table repeat the value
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
			isAccepting = permitsRelaying(value)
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
	case w.acceptingRule == "":
		return ""
	case !w.alwaysAccepts:
		return "policy rule " + w.acceptingRule + " can accept mail for any domain only because of " + advice
	case len(w.avoidableRules) > 0:
		return fmt.Sprintf("%s accepts mail for any domain, and the refusals before it (%s) depend only on %s",
			describeAcceptor(w.file, w.acceptingRule), strings.Join(w.avoidableRules, ", "), advice)
	}
	return ""
}

// permitsRelaying reports whether an action permits relaying.
func permitsRelaying(action string) bool {
	verdict, _, _ := policy.ParseVerdict(action) // an invalid action has no verdict
	return verdict == policy.Accept
}

// blocksDelivery reports whether an action keeps the mail from being delivered.
func blocksDelivery(action string) bool {
	verdict, _, _ := policy.ParseVerdict(action)
	return verdict == policy.Reject || verdict == policy.Defer || verdict == policy.Discard
}
