package forecast

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// unknown is the kind of a change that nobody can tell.
const unknown = "unknown"

// change is one way in which two fates differ, with its cause. It names no recipient, so that it is the
// same for all whom the cause concerns.
type change struct {
	kind, what string
	// before and after are the rules or routers.
	before, after string
}

// verdicts are what is done, as it is said of recipients.
var verdicts = map[string]string{"accept": "accepted", "hold": "held", "discard": "discarded", "defer": "deferred", "reject": "rejected"}

func refuses(f *api.Fate) bool { return f.Do == "reject" || f.Do == "defer" }

// compare lists how two fates differ. Another name of a rule or a router, or another text of a reply, is no
// difference.
func compare(before, after *api.Fate) (list []change) {
	if before.Do != after.Do {
		what := "would be " + verdicts[after.Do] + " instead of " + verdicts[before.Do]
		if after.Unseen {
			what += ", unless a later SMTP stage rejects them"
		}
		return []change{{"verdict", what, ruleOf(before), ruleOf(after)}}
	}
	if refuses(before) || before.Do == "discard" {
		return nil
	}
	if !slices.EqualFunc(before.To, after.To, func(b, a api.Way) bool { return b.Address == a.Address }) {
		c := byRules("recipients", "would be delivered to different addresses", before, after)
		if c.before == c.after {
			c.before, c.after = "", "changes to aliases, tables or rule values"
		}
		list = append(list, c)
	}
	for i := range after.To {
		a := &after.To[i]
		j, there := slices.BinarySearchFunc(before.To, a.Address, func(w api.Way, address string) int { return strings.Compare(w.Address, address) })
		if len(before.To) == 1 && len(after.To) == 1 {
			j, there = 0, true
		}
		same := func(b api.Way) bool { return b.Address == before.To[j].Address && way(&b) == way(a) }
		if !there || slices.ContainsFunc(before.To[j:min(j+fewWays, len(before.To))], same) {
			continue
		}
		if c := rerouted(&before.To[j], a); !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	if before.Sender != after.Sender {
		list = append(list, byRules("sender", "would have a different sender", before, after))
	}
	if before.Priority != after.Priority {
		list = append(list, byRules("priority", fmt.Sprintf("would have priority %d instead of %d", after.Priority, before.Priority), before, after))
	}
	if !slices.Equal(before.Header, after.Header) {
		if names := otherFields(before.Header, after.Header); names != "" {
			list = append(list, change{kind: "header", what: "would have different values for the headers " + names})
		}
	}
	return list
}

// fewWays is by how many routers one address gets its mail at most, for all that a comparison knows.
const fewWays = 8

// way is where mail goes, or what becomes of it instead.
func way(w *api.Way) string {
	switch {
	case w.Reply == "":
		return w.Via
	case w.Reply[0] == '5':
		return "bounce"
	}
	return "be deferred"
}

func rerouted(before, after *api.Way) change {
	c := change{kind: "route", before: routerOf(before), after: routerOf(after)}
	switch {
	case before.Reply == "" && after.Reply == "":
		c.what = "would go to " + after.Via + " instead of " + before.Via
	case before.Reply == "":
		c.what = "would " + way(after) + " instead of going to " + before.Via
	case after.Reply == "":
		c.what = "would not " + way(before) + ", but go to " + after.Via
	default:
		c.what = "would not " + way(before) + ", but would " + way(after)
	}
	return c
}

func routerOf(w *api.Way) string {
	if w.Router == "" {
		return "no router"
	}
	return "router " + w.Router
}

func ruleOf(f *api.Fate) string {
	switch {
	case strings.HasPrefix(f.Rule, "limits."):
		return f.Rule
	case f.Rule != "":
		return "rule " + f.Rule
	case strings.HasSuffix(f.Reply, "Relaying denied"):
		return "no rule"
	case refuses(f):
		return "the reply " + f.Reply
	}
	return ""
}

// byRules is a change whose cause are the rules that one side has on record, and the other has not.
func byRules(kind, what string, before, after *api.Fate) change {
	only := func(these, not []string) string {
		var names []string
		for _, name := range these {
			if !slices.Contains(not, name) {
				names = append(names, "rule "+name)
			}
		}
		return strings.Join(names, " and ")
	}
	return change{kind, what, only(before.Rules, after.Rules), only(after.Rules, before.Rules)}
}

// otherFields names the fields that are not treated alike.
func otherFields(before, after []string) string {
	var names []string
	for _, change := range slices.Concat(before, after) {
		if !slices.Contains(before, change) || !slices.Contains(after, change) {
			name, _, _ := strings.Cut(strings.TrimPrefix(change, "-"), ":")
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
