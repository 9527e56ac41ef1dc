package lint

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/policy"
)

// ruleOrderCheck holds what is known about the rules of a stage above the one that is being checked.
type ruleOrderCheck struct {
	policyStage
	analyzer *policy.Analyzer
	// deciding holds the conditions of the rules that end the stage.
	deciding policy.FirstMatch
	// lastSetter is the index of the last rule that can change a variable or the application.
	lastSetter int
	// accepting holds the rules that can let mail in, and lastAccepting the index of the stage's last one, or -1.
	accepting     []*value.Rule
	lastAccepting int
	// lastRelayDenial is the index of the stage's last rule that refuses all but certain recipients, or -1.
	lastRelayDenial int
	// acceptsBy holds the groups of variables that those rules test. It has "" unless each of them ends the stage.
	acceptsBy map[string]bool
}

// newRuleOrderCheck returns the check of a stage, before its first rule.
func newRuleOrderCheck(s policyStage, analyzer *policy.Analyzer) *ruleOrderCheck {
	c := &ruleOrderCheck{policyStage: s, analyzer: analyzer, lastAccepting: -1, lastRelayDenial: -1, acceptsBy: map[string]bool{}}
	for i := range s.rules {
		r := &s.rules[i]
		condition := analyzer.Analyze(r.If)
		if c.mayAccept(r) {
			c.lastAccepting = i
		} else if (r.Action == "reject" || r.Action == "defer") && condition.Uses("rcpt.domain") && !isPositive(condition) {
			c.lastRelayDenial = i
		}
	}
	return c
}

// orderFindings returns the policy rules that come too late for the mail that they describe.
func orderFindings(f *config.File, analyzer *policy.Analyzer) (all []strict.Finding) {
	for _, s := range stagesOf(f) {
		c := newRuleOrderCheck(s, analyzer)
		for i := range s.rules {
			message, isDefect := c.findShadowingRule(i)
			if message == "" && s.path == "policy.rcpt" {
				message, isDefect = c.findLateRejection(f, i)
			}
			if message != "" {
				all = append(all, c.finding(f, i, message, isDefect))
			}
			c.add(i)
		}
	}
	return all
}

// finding returns a finding about the position of rule i.
func (c *ruleOrderCheck) finding(f *config.File, i int, message string, isDefect bool) strict.Finding {
	r := &c.rules[i]
	return conditionFinding(f, entryPath(c.path, i), "order "+c.analyzer.Analyze(r.If).Text, message, isDefect && !r.DryRun)
}

// add makes rule i one of the earlier rules.
func (c *ruleOrderCheck) add(i int) {
	r := &c.rules[i]
	condition := c.analyzer.Analyze(r.If)
	if len(r.Set) > 0 || r.Verdict+r.Application != "" {
		c.lastSetter = i
	}
	if c.mayAccept(r) {
		c.accepting = append(c.accepting, r)
		groups := testedGroups(condition)
		if !endsStage(r) || len(groups) == 0 {
			groups = []string{""}
		}
		for _, group := range groups {
			if condition.Uses("applications") && (group == "message" || group == "applications") {
				group = "client" // a declared application is a set of clients
			}
			c.acceptsBy[group] = true
		}
	}
	if !endsStage(r) {
		condition = nil
	}
	c.deciding.Add(condition)
}

// findShadowingRule returns a message if an earlier rule decides differently about all mail that rule i matches.
func (c *ruleOrderCheck) findShadowingRule(i int) (message string, isDefect bool) {
	r := &c.rules[i]
	condition := c.analyzer.Analyze(r.If)
	j := c.deciding.Find(condition, func(j int) bool {
		mayHaveChanged := c.lastSetter > j && c.analyzer.Analyze(c.rules[j].If).Uses("vars", "message.application")
		return !mayHaveChanged && !isRedundant(r, &c.rules[j])
	})
	if j < 0 {
		return "", false
	}
	earlier := &c.rules[j]
	advice := "move it above rule " + earlier.Name
	if r.Action != earlier.Action && endsStage(r) && c.analyzer.Analyze(earlier.If).Implies(condition) { // moving it would disable the other
		advice = `give one of them a narrower "if", and put that one first`
	}
	// A closing rejection states the default. Below a refusal, nothing is lost or let through.
	isDefault := condition.IsTrue() && r.Action == "reject" && i == len(c.rules)-1
	letsThrough := earlier.Action == "accept" && (isProtective(r) || len(r.Set) > 0) && !isDefault
	losesMail := earlier.Action == "discard" && (r.Action == "accept" || r.Action == "hold" || r.Redirect+r.Copy+r.Journal != "") && !condition.IsTrue()
	message = fmt.Sprintf("rule %s never applies, because rule %s already %ss all mail that it matches; %s", r.Name, earlier.Name, earlier.Action, advice)
	return message, letsThrough || losesMail
}

// testedGroups returns the groups of the variables through which a condition depends on the mail.
func testedGroups(condition *policy.Analysis) (groups []string) {
	for _, name := range condition.Variables {
		group, _, _ := strings.Cut(name, ".")
		if !slices.Contains([]string{"nets", "lists", "lookups", "hostnames"}, group) {
			groups = append(groups, group)
		}
	}
	return groups
}

// endsStage reports whether no later rule runs for mail that r matches. After a hold, later rules decide whether
// the mail is permitted.
func endsStage(r *value.Rule) bool {
	isProvisional := r.Action == "accept" && r.Final != nil && !*r.Final
	maySkip := r.OnError == "skip" && r.If != ""
	return r.Action != "" && r.Action != "hold" && r.Greylist == 0 && !r.DryRun && !isProvisional && !maySkip
}

// isRedundant reports whether r has nothing to add to the decision of an earlier rule: it has the same verdict, or
// both refuse the mail.
func isRedundant(r, earlier *value.Rule) bool {
	refuses := func(r *value.Rule) bool { return r.Action == "reject" || r.Action == "defer" }
	return (r.Action == earlier.Action && !hasEffects(r)) || (refuses(r) && refuses(earlier))
}

// mayAccept reports whether r can let mail in. A hold permits nothing by itself, and neither do the routers.
func (c *ruleOrderCheck) mayAccept(r *value.Rule) bool {
	return (r.Action == "accept" || (r.Verdict != "" && r.Verdict != "rcpt.refusal")) && !c.analyzer.Analyze(r.If).IsFalse()
}

// hasEffects reports whether r does more than decide.
func hasEffects(r *value.Rule) bool {
	return len(r.Set)+len(r.HeadersAdd)+len(r.HeadersRemove) > 0 || r.Delay+r.Redirect+r.Copy+r.Journal+r.Application != ""
}
