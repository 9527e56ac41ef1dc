package lint

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
	"quorumta/policy/table"
)

// codeAuthRequired is the reply code that asks a client to log in (RFC 4954, section 6).
const codeAuthRequired = 530

// findLateRejection returns a message if recipient rule i is meant to stop certain mail, but is reached only by mail
// that is refused anyway. It is no defect if the rule may only be there to choose the reply for that mail.
func (c *ruleOrderCheck) findLateRejection(f *config.File, i int) (message string, isDefect bool) {
	r := &c.rules[i]
	condition := c.analyzer.Analyze(r.If)
	// acceptsBy has the key "" if an accepting rule does not end the stage, so that its mail still reaches this rule.
	if i <= c.lastAccepting || len(c.accepting) == 0 || c.acceptsBy[""] || condition.IsFalse() {
		return "", false
	}
	choosesReply := (r.Action == "reject" || r.Action == "defer") && r.Reply.Code != 0
	var accepting *value.Rule
	switch {
	case r.Greylist > 0:
		accepting = c.accepting[len(c.accepting)-1]
		choosesReply = false
	case r.Action == "" || r.Action == "accept":
	case c.lastRelayDenial > c.lastAccepting && queriesEntries(condition):
		// The lists were meant for inbound mail, which the stage has stopped accepting.
	case requiresPlaintext(condition):
		accepting = c.findAccepting(func(earlier *policy.Analysis) bool {
			return !earlier.Uses("client.tls", "client.login", "client.certificate") && !earlier.Excludes(condition)
		})
	case isBlockList(condition):
		accepting = c.findAccepting(func(earlier *policy.Analysis) bool { return earlier.UsesOnly("rcpt", "lists", "lookups", "hostnames") })
		choosesReply = (choosesReply || r.Action == "defer") && !condition.Uses("client.helo")
	case r.Reply.Code != codeAuthRequired && c.selectsAcceptedMail(condition):
		accepting = c.accepting[0]
	}
	// An entry accepts only after the last rule, so its mail reaches them all.
	if accepting == nil || mayMatchEntry(f.ApplicationSet().Entries(), condition) {
		return "", false
	}
	message = fmt.Sprintf("rule %s never applies to clients that may send mail, because rule %s accepts their mail first", r.Name, accepting.Name)
	if choosesReply {
		return message + ", so it only chooses the reply for other clients; if it must stop that mail too, put it before rule " + accepting.Name, false
	}
	return message + "; move it above rule " + accepting.Name, true
}

// findAccepting returns the first accepting rule whose condition matches, or nil.
func (c *ruleOrderCheck) findAccepting(matches func(*policy.Analysis) bool) *value.Rule {
	for _, r := range c.accepting {
		if matches(c.analyzer.Analyze(r.If)) {
			return r
		}
	}
	return nil
}

// selectsAcceptedMail reports whether a condition selects mail by properties that the accepting rules do not test. One
// that excludes recipients, or tests what those rules do, describes the mail that they leave.
func (c *ruleOrderCheck) selectsAcceptedMail(condition *policy.Analysis) bool {
	groups := testedGroups(condition)
	isAboutMail := func(group string) bool {
		return group == "sender" || group == "message" || (group == "rcpt" && isPositive(condition))
	}
	if len(groups) == 0 || !allSatisfy(groups, isAboutMail) {
		return false
	}
	for group := range c.acceptsBy {
		isUnrelated := group == "client" || (group == "rcpt" && !slices.Contains(groups, group) && isPositive(condition))
		if !isUnrelated {
			return false
		}
	}
	return true
}

// requiresPlaintext reports whether a condition can be true only for a client without TLS.
func requiresPlaintext(condition *policy.Analysis) bool {
	return condition.Eval(func(test *policy.Analysis) policy.Truth {
		switch test.Text {
		case "client.tls", "client.tls == true":
			return policy.Always
		case "client.tls == false":
			return policy.Never
		}
		return policy.Unknown
	}) == policy.Never
}

// isBlockList reports whether a condition selects certain clients by their address or name.
func isBlockList(condition *policy.Analysis) bool {
	return condition.Uses("client") && condition.UsesOnly("client.ip", "client.helo", "client.name", "nets", "lists", "lookups") &&
		isPositive(condition) && !strings.Contains(condition.Text, `client.name == ""`)
}

// missingEntry matches a test that a DNS list or a table lacks a key. An import from Exim writes "?" as the default.
var missingEntry = lazyregexp.New(`^(dnsbl\(|lookups\.).* == "\??"$`)

// evalUnlisted returns the result of a test for a value that no list, table or literal has.
func evalUnlisted(test *policy.Analysis) policy.Truth {
	if missingEntry.MatchString(test.Text) {
		return policy.Always
	}
	return policy.Never
}

// queriesEntries reports whether a condition tests for an entry of a DNS list or a table.
func queriesEntries(condition *policy.Analysis) bool {
	return slices.ContainsFunc(condition.Tests(), func(test *policy.Analysis) bool { return missingEntry.MatchString(test.Text) })
}

// isPositive reports whether a condition names the mail that it matches, and not the mail that it leaves out.
func isPositive(condition *policy.Analysis) bool {
	if queriesEntries(condition) {
		return condition.Eval(evalUnlisted) == policy.Never
	}
	return !condition.HasNegation()
}

// checkLateTables reports the access tables that come too late to stop any mail. It judges a rule whose table only stops
// mail like one that rejects the table's keys. The findings count as those of a table, because an edit of the table can
// cause them, and must still be loaded.
func (c *tableChecker) checkLateTables() {
	written := c.file.Policy.RCPT
	rules := slices.Clone(written)
	for i := range rules {
		if r := &rules[i]; c.onlyStopsMail(r.Verdict) {
			r.If = fmt.Sprintf(`(%s) && %s != ""`, c.analyzer.Analyze(r.If).Text, c.analyzer.Analyze(r.Verdict).Text)
			r.Action = "reject"
			r.Verdict = ""
		}
	}
	order := newRuleOrderCheck(policyStage{"policy.rcpt", rules}, c.analyzer)
	for i := range rules {
		if rules[i].Verdict != written[i].Verdict {
			if message, isDefect := order.findLateRejection(c.file, i); message != "" {
				x := order.finding(c.file, i, message, isDefect)
				x.InTable = true
				c.found = append(c.found, x)
			}
		}
		order.add(i)
	}
}

// tableActions says what the entries of an access table can do.
type tableActions struct{ stops, accepts bool }

// onlyStopsMail reports whether a verdict comes from a local table that stops some mail, and accepts none.
func (c *tableChecker) onlyStopsMail(verdict string) bool {
	if verdict == "" {
		return false
	}
	call, ok := policy.ParseLookupCall(verdict)
	if !ok {
		return false
	}
	all := actionsOf(call.Default)
	for _, file := range table.Derive(c.files.Lookup(call.Table), tableActions{}, findActions) {
		all = all.merge(file)
	}
	return all.stops && !all.accepts
}

// merge returns the actions of both.
func (a tableActions) merge(b tableActions) tableActions {
	return tableActions{a.stops || b.stops, a.accepts || b.accepts}
}

// findActions returns the actions of all entries of a table.
func findActions(t table.Table) (all tableActions) {
	previous := "" // most lines of a large table repeat the value
	for e := range table.Values(t) {
		if e.Text != previous {
			all = all.merge(actionsOf(e.Text))
			previous = e.Text
		}
	}
	return all
}

// actionsOf returns what the value of an entry can do.
func actionsOf(text string) tableActions {
	if policy.IsPlainRejection(text) {
		return tableActions{stops: true}
	}
	a, _ := policy.ParseAction(text) // another check reports an invalid one
	accepts := policy.Verdict(a.Verdict) == policy.Accept || len(a.Restrictions) > 0
	choosesReply := a.IfLaterVerdict == string(policy.Reject) || a.Reply.Code == codeAuthRequired
	return tableActions{stops: a.Verdict != "" && !choosesReply, accepts: accepts}
}
