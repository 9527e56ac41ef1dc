package alert

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/textutil"
)

// Merge returns one entry for each problem: its first in all, with the names of all nodes that report it.
func Merge(all []api.Alert) []api.Alert { return mergeBy(all, api.Alert.Key) }

// Group is like Merge, and also combines the problems of several nodes that read the same.
func Group(all []api.Alert) []api.Alert {
	return mergeBy(Merge(all), func(a api.Alert) string { return a.Name + "/" + a.Summary + "/" + a.Reply })
}

// mergeBy combines the entries that have the same key.
func mergeBy(all []api.Alert, key func(api.Alert) string) (merged []api.Alert) {
	index := map[string]int{}
	for _, a := range all {
		i, seen := index[key(a)]
		if !seen {
			index[key(a)] = len(merged)
			merged = append(merged, a)
			continue
		}
		m := &merged[i]
		nodes := strings.Fields(m.Node + " " + a.Node)
		slices.Sort(nodes)
		if a.Revision > m.Revision && isAlert(a) {
			*m = a
		}
		m.Node = strings.Join(slices.Compact(nodes), " ")
		m.Unconfirmed = m.Unconfirmed && a.Unconfirmed
	}
	return merged
}

// The severities of problems, in the order of the list.
const (
	Critical = "critical"
	Warning  = "warning"
	Notice   = "notice"
)

// Severity returns Critical, Warning or Notice.
func Severity(a api.Alert) string {
	switch {
	case a.Notice:
		return Notice
	case a.Critical:
		return Critical
	}
	return Warning
}

// sortAlerts sorts by severity, reach, start and identity. The entries of one problem otherwise keep their order.
func sortAlerts(all []api.Alert) {
	rank := func(a api.Alert) int { return slices.Index([]string{Critical, Warning, Notice}, Severity(a)) }
	slices.SortStableFunc(all, func(a, b api.Alert) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), CompareImpact(a, b), a.Since.Compare(b.Since.Time), strings.Compare(a.Key(), b.Key()))
	})
}

// filterAlerts returns a new list of the entries that match.
func filterAlerts(all []api.Alert, match func(api.Alert) bool) []api.Alert {
	return slices.DeleteFunc(slices.Clone(all), func(a api.Alert) bool { return !match(a) })
}

// isAlert reports whether a is more than a notice.
func isAlert(a api.Alert) bool { return !a.Notice }

// isShared reports whether a is a problem of the cluster, and not of the node that reports it.
func isShared(a api.Alert) bool { return a.Node == "" || ruleNamed(a.Name).Shared }

// alertStarts maps the keys of alerts to their start.
type alertStarts map[string]time.Time

// alertStartsOf returns the earliest start of each alert in a list. It ignores notices.
func alertStartsOf(all []api.Alert) alertStarts {
	open := alertStarts{}
	for _, a := range filterAlerts(all, isAlert) {
		open[a.Key()] = open.start(a.Key(), a.Since.Time)
	}
	return open
}

// has reports whether the alert is open.
func (o alertStarts) has(key string) bool {
	_, ok := o[key]
	return ok
}

// start returns the start of the open alert if that is before since, and otherwise since.
func (o alertStarts) start(key string, since time.Time) time.Time {
	if known, ok := o[key]; ok && known.Before(since) {
		return known
	}
	return since
}

// newDerivedAlert returns an alert of a rule that is Derived.
func newDerivedAlert(name, id, subject, reply string, since time.Time) api.Alert {
	r := ruleNamed(name)
	reply = quoteReply(reply)
	summary := fillPlaceholders(r.Summary, func(label string) string {
		if label == "reply" {
			return reply
		}
		return subject
	})
	a := api.Alert{
		ID: id, Name: name, Critical: r.Critical, Notice: r.Notice, Since: api.Time{Time: since},
		Summary: summary, Action: r.Action, DocAnchor: r.DocAnchor, Subject: subject, Reply: reply,
	}
	if r.PerApplication {
		a.Application = subject
	}
	return a
}

// plainName matches a name that needs no quotes in a shell.
var plainName = regexp.MustCompile(`^\w[\w:@.+-]*$`)

// fillApplication replaces NAME in advice with an application, quoted for a shell if necessary.
func fillApplication(advice, application string) string {
	if !plainName.MatchString(application) {
		return strings.ReplaceAll(advice, "NAME", textutil.ShellQuote(application))
	}
	return strings.ReplaceAll(advice, "NAME", application)
}

// maxReplyBytes limits the result of quoteReply.
const maxReplyBytes = 250

var (
	mailAddress = regexp.MustCompile(`[^\s<>]+@[^\s<>]+`)
	maskedLogin = regexp.MustCompile(`login as @:? `)
	unprintable = regexp.MustCompile(`[^ -~]`)
)

// quoteReply returns a reply on one line, in printable ASCII and without mail addresses.
func quoteReply(reply string) string {
	reply = strings.Join(strings.Fields(reply), " ")
	reply = unprintable.ReplaceAllString(mailAddress.ReplaceAllString(reply, "@"), "?")
	reply = maskedLogin.ReplaceAllString(reply, "")
	return reply[:min(len(reply), maxReplyBytes)]
}
