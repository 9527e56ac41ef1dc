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
	accepted := func(entries []value.Rule) (open bool, by string) {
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
	if open, by := accepted(withoutHolds); by != "" {
		return "policy.rcpt accepts no recipients because of rule " + by
	} else if !open {
		return "no rule in policy.rcpt accepts any recipient"
	}
	for _, stage := range []struct {
		name    string
		entries []value.Rule
	}{{"policy.connect", f.Policy.Connect}, {"policy.content", f.Policy.Content}} {
		if _, by := accepted(stage.entries); by != "" && !slices.ContainsFunc(stage.entries, func(r value.Rule) bool { return r.Name == by && r.Action == "hold" }) {
			return stage.name + " accepts no mail because of rule " + by
		}
	}
	return ""
}
