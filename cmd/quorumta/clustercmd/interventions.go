package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
	"quorumta/mail"
)

// describeInterventions describes each suspension, routing override, configuration on trial and reservation in one line.
func describeInterventions(status *api.Status) (lines []string) {
	for _, o := range status.Suspensions {
		lines = append(lines, fmt.Sprintf("%s %s is %s%s; %s",
			o.Subject, o.Name, o.State(), describeIntervention(o.By, &o.At, o.Until, o.Reason), status.Waiting.ForSuspension(o)))
	}
	for _, r := range status.Reroutes {
		lines = append(lines, fmt.Sprintf("%s is rerouted to %s%s",
			r.Subject(), strings.Join(r.Hosts, ", "), describeIntervention(r.By, r.At, r.Until, r.Reason)))
	}
	if trial, ok := status.UnconfirmedConfiguration(); ok {
		lines = append(lines, fmt.Sprintf("configuration %d is on trial, pushed%s",
			trial.Number, describeIntervention(trial.By, &trial.At, &status.Unconfirmed.Until, trial.Changes)))
	}
	if status.Reservation != nil {
		lines = append(lines, status.Reservation.Describe())
	}
	for i := range lines {
		lines[i] = mail.Printable(lines[i])
	}
	return lines
}

// waitingLines says how much mail waits for each configured next hop that has a problem, and when an old count
// was taken.
func waitingLines(status *api.Status) (lines []string) {
	for _, a := range status.Problems {
		if !a.IsAboutSite() || status.Waiting == nil || (a.Impact == "" && !status.Waiting.Hop(a.Subject).Configured) {
			continue
		}
		line := mail.Printable(fmt.Sprintf("next hop %s: %s", netutil.NextHopLabel(a.Subject), status.Waiting.ForHop(a.Subject)))
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	if note := status.Waiting.AgeNote(time.Now()); note != "" {
		lines = append(lines, note)
	}
	return lines
}

// describeIntervention says who has intervened, when, until when and why.
func describeIntervention(by string, at, until *api.Time, reason string) string {
	text := " by " + cmp.Or(by, "an unknown user")
	if at != nil && !at.IsZero() {
		text += " at " + at.UTC().Format(time.RFC3339)
	}
	if until != nil {
		text += ", until " + until.UTC().Format(time.RFC3339)
	} else {
		text += ", without an end"
	}
	if reason != "" {
		text += " (" + reason + ")"
	}
	return text
}
