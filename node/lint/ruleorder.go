package lint

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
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
	// acceptsBy holds the groups of variables that those rules test. It has "" unless each of them ends the stage.
	acceptsBy map[string]bool
}

// orderFindings returns the policy rules that come too late for the mail that they describe.
func orderFindings(f *config.File, analyzer *policy.Analyzer) (all []conditionFinding) {
	for _, s := range stagesOf(f) {
		c := ruleOrderCheck{policyStage: s, analyzer: analyzer, lastAccepting: -1, acceptsBy: map[string]bool{}}
		for i := range s.rules {
			if c.mayAccept(&s.rules[i]) {
				c.lastAccepting = i
			}
		}
		for i := range s.rules {
			x := c.findShadowingRule(i)
			if x.message == "" && s.path == "policy.rcpt" {
				x = c.findLateRejection(i)
				// An entry accepts only after the last rule, so its mail reaches them all.
				if x.message != "" && mayMatchEntry(f.ApplicationSet().Entries(), analyzer.Analyze(s.rules[i].If)) {
					x = conditionFinding{}
				}
			}
			if x.message != "" {
				x.path = fmt.Sprintf("%s[%d]", s.path, i)
				x.subject = "order " + analyzer.Analyze(s.rules[i].If).Text
				x.isDefect = x.isDefect && !s.rules[i].DryRun
				all = append(all, x)
			}
			c.add(i)
		}
	}
	return all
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
			c.acceptsBy[group] = true
		}
	}
	if !endsStage(r) {
		condition = nil
	}
	c.deciding.Add(condition)
}

// findShadowingRule returns a finding if an earlier rule decides differently about all mail that rule i matches.
func (c *ruleOrderCheck) findShadowingRule(i int) conditionFinding {
	r := &c.rules[i]
	condition := c.analyzer.Analyze(r.If)
	j := c.deciding.Find(condition, func(j int) bool {
		mayHaveChanged := c.lastSetter > j && c.analyzer.Analyze(c.rules[j].If).Uses("vars", "message.application")
		return !mayHaveChanged && !isRedundant(r, &c.rules[j])
	})
	if j < 0 {
		return conditionFinding{}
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
	return conditionFinding{
		message:  fmt.Sprintf("rule %s never applies, because rule %s already %ss all mail that it matches; %s", r.Name, earlier.Name, earlier.Action, advice),
		isDefect: letsThrough || losesMail,
	}
}

// findLateRejection returns a finding if recipient rule i is meant to stop certain mail, but is reached only by mail
// that is refused anyway. A rule that excludes clients or recipients, or tests what the accepting rules do, may only be
// there to choose the reply.
func (c *ruleOrderCheck) findLateRejection(i int) conditionFinding {
	r := &c.rules[i]
	condition := c.analyzer.Analyze(r.If)
	// acceptsBy has the key "" if an accepting rule does not end the stage, so that its mail still reaches this rule.
	if i <= c.lastAccepting || len(c.accepting) == 0 || c.acceptsBy[""] || condition.IsFalse() {
		return conditionFinding{}
	}
	groups := testedGroups(condition)
	switch {
	case r.Greylist > 0:
		return lateFinding(r, c.accepting[len(c.accepting)-1])
	case r.Action == "" || r.Action == "accept":
		return conditionFinding{}
	case len(groups) > 0 && condition.UsesOnly("client.ip", "client.helo", "nets", "lists") && !condition.HasNegation():
		return c.findLateBlockList(r)
	}
	isAboutMail := func(group string) bool {
		return group == "sender" || group == "message" || (group == "rcpt" && !condition.HasNegation())
	}
	if len(groups) == 0 || !allSatisfy(groups, isAboutMail) {
		return conditionFinding{}
	}
	for group := range c.acceptsBy {
		isUnrelated := group == "client" || (group == "rcpt" && !slices.Contains(groups, group) && !condition.HasNegation())
		if !isUnrelated {
			return conditionFinding{}
		}
	}
	return lateFinding(r, c.accepting[0])
}

// findLateBlockList returns a finding if r, which stops certain clients, follows a rule that accepts mail from any client.
// It is only a warning if r may be there to tell a network that it cannot relay.
func (c *ruleOrderCheck) findLateBlockList(r *value.Rule) conditionFinding {
	k := slices.IndexFunc(c.accepting, func(earlier *value.Rule) bool {
		return c.analyzer.Analyze(earlier.If).UsesOnly("rcpt", "lists", "lookups", "hostnames")
	})
	if k < 0 {
		return conditionFinding{}
	}
	x := lateFinding(r, c.accepting[k])
	choosesReply := r.Action == "defer" || r.Reply.Code != 0
	x.isDefect = !choosesReply || c.analyzer.Analyze(r.If).Uses("client.helo")
	return x
}

// lateFinding returns the defect that r misses the mail which an earlier rule accepts.
func lateFinding(r, accepting *value.Rule) conditionFinding {
	return conditionFinding{isDefect: true, message: fmt.Sprintf(
		"rule %s never applies to clients that may send mail, because rule %s accepts their mail first; move it above rule %[2]s", r.Name, accepting.Name)}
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

// mayAccept reports whether r can let mail in. A hold permits nothing by itself.
func (c *ruleOrderCheck) mayAccept(r *value.Rule) bool {
	return (r.Action == "accept" || r.Verdict != "") && !c.analyzer.Analyze(r.If).IsFalse()
}

// hasEffects reports whether r does more than decide.
func hasEffects(r *value.Rule) bool {
	return len(r.Set)+len(r.HeadersAdd)+len(r.HeadersRemove) > 0 || r.Delay+r.Redirect+r.Copy+r.Journal+r.Application != ""
}
