package compile

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
)

// NoMailReason returns why f would accept no mail or deliver none, or "" if that is not the case.
func NoMailReason(f *config.File) string {
	if f.Cluster.Witness && len(f.Routers) == 0 {
		return ""
	}
	if len(f.Routers) == 0 {
		return "no routers are defined, so all mail would bounce"
	}
	// scanRules reports whether a rule may accept mail, or else names the first rule that stops all of it.
	scanRules := func(entries []value.Rule) (mayAccept bool, blockingRule string) {
		for i := range entries {
			r := &entries[i]
			condition := strings.TrimSpace(r.If)
			if r.DryRun || condition == "false" {
				continue
			}
			if r.Action == "accept" || r.Verdict != "" {
				return true, ""
			}
			if r.Action != "" && (condition == "" || condition == "true") {
				return false, r.Name
			}
		}
		return false, ""
	}
	withoutHolds := slices.DeleteFunc(slices.Clone(f.Policy.RCPT), func(r value.Rule) bool { return r.Action == "hold" })
	if mayAccept, blockingRule := scanRules(withoutHolds); blockingRule != "" {
		return "policy.rcpt accepts no recipients because of rule " + blockingRule
	} else if !mayAccept && len(f.Applications) == 0 {
		return "no rule in policy.rcpt accepts any recipient"
	}
	for _, stage := range []struct {
		name    string
		entries []value.Rule
	}{{"policy.connect", f.Policy.Connect}, {"policy.content", f.Policy.Content}} {
		if _, blockingRule := scanRules(stage.entries); blockingRule != "" &&
			!slices.ContainsFunc(stage.entries, func(r value.Rule) bool { return r.Name == blockingRule && r.Action == "hold" }) {
			return stage.name + " accepts no mail because of rule " + blockingRule
		}
	}
	return ""
}
