package conditioncheck

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/config"
)

// orderFindings returns the policy rules that come too late for the mail that they describe.
func orderFindings(f *config.File) (all []finding) {
	for _, s := range stagesOf(f) {
		conditions := make([]*formula, len(s.rules))
		for i := range s.rules {
			conditions[i] = newFormula(f, s.rules[i].If)
		}
		for i := range s.rules {
			if conditions[i].text == "false" { // the rule is turned off
				continue
			}
			message := s.findShadow(f, conditions, i)
			if message == "" && s.path == "policy.rcpt" {
				message = s.findLateRejection(i)
			}
			if message != "" {
				all = append(all, finding{fmt.Sprintf("%s[%d]", s.path, i), message})
			}
		}
	}
	return all
}

// findShadow returns a warning if an earlier rule decides differently about all mail that rule i matches.
func (s stage) findShadow(f *config.File, conditions []*formula, i int) string {
	r := &s.rules[i]
	for j := range s.rules[:i] {
		earlier := &s.rules[j]
		if !endsStage(earlier) || isRedundant(r, earlier) || !conditions[i].implies(f, conditions[j]) {
			continue
		}
		advice := "move it above rule " + earlier.Name
		if r.Do != earlier.Do && endsStage(r) && conditions[j].implies(f, conditions[i]) { // moving it would disable the other
			advice = `give one of them a narrower "if", and put that one first`
		}
		return fmt.Sprintf("rule %s never applies, because rule %s already %ss all mail that it matches; %s", r.Name, earlier.Name, earlier.Do, advice)
	}
	return ""
}

// findLateRejection returns a warning if recipient rule i is meant to stop certain mail, but is reached only by
// clients that may not send any. A rule that tests the client, or excludes recipients, may only be there to choose
// the reply for them.
func (s stage) findLateRejection(i int) string {
	r := &s.rules[i]
	if (r.Do != "reject" && r.Do != "defer" && r.Do != "discard") || slices.ContainsFunc(s.rules[i+1:], mayAccept) {
		return ""
	}
	if !testsOnly(r.If, "sender", "rcpt", "message") || (strings.Contains(r.If, "!") && !testsOnly(r.If, "sender", "message")) {
		return ""
	}
	accepting := slices.DeleteFunc(slices.Clone(s.rules[:i]), func(earlier config.Rule) bool { return !mayAccept(earlier) })
	byClient := func(earlier config.Rule) bool { return endsStage(&earlier) && testsOnly(earlier.If, "client") }
	if len(accepting) == 0 || !every(accepting, byClient) {
		return ""
	}
	return fmt.Sprintf("rule %s never applies to clients that may send mail, because rule %s accepts their mail first; move it above rule %[2]s", r.Name, accepting[0].Name)
}

// testsOnly reports whether a condition depends on the mail, and only through the given groups of variables.
func testsOnly(condition string, groups ...string) (found bool) {
	for _, name := range scan(condition).names {
		switch group, _, _ := strings.Cut(name, "."); {
		case slices.Contains(groups, group):
			found = true
		case group != "nets" && group != "lists" && group != "lookups":
			return false
		}
	}
	return found
}

// endsStage reports whether no later rule runs for mail that r matches. After a hold, later rules decide whether
// the mail is permitted.
func endsStage(r *config.Rule) bool {
	isProvisional := r.Do == "accept" && r.Final != nil && !*r.Final
	maySkip := r.OnError == "skip" && r.If != ""
	return r.Do != "" && r.Do != "hold" && r.Greylist == 0 && !r.DryRun && !isProvisional && !maySkip
}

// isRedundant reports whether r has nothing to add to the decision of an earlier rule: it has the same verdict, or
// both refuse the mail.
func isRedundant(r, earlier *config.Rule) bool {
	refuses := func(r *config.Rule) bool { return r.Do == "reject" || r.Do == "defer" }
	return (r.Do == earlier.Do && !hasEffects(r)) || (refuses(r) && refuses(earlier))
}

// mayAccept reports whether r can let mail in.
func mayAccept(r config.Rule) bool { return r.Do == "accept" || r.Do == "hold" || r.Verdict != "" }

// hasEffects reports whether r does more than decide.
func hasEffects(r *config.Rule) bool {
	return len(r.Set)+len(r.HeadersAdd)+len(r.HeadersRemove) > 0 || r.Delay+r.Redirect+r.Copy+r.Journal+r.Application != ""
}
