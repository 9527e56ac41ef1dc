package alert

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/mailflow"
)

// turnDelay is how long a node leaves a new incident to each node whose name sorts earlier. Their records differ
// slightly, so they might otherwise report it under different scopes.
const turnDelay = 2 * fetchInterval

// flowID returns the ID of a scope's problem.
func flowID(s mailflow.Scope) string { return mailFails + "/" + s.String() }

// flowProblems returns an entry for each scope whose mail mostly fails, unless a next hop's problem explains that.
// known holds the problems of destinations.
func (r *round) flowProblems(record *mailflow.Record, node string, known []api.Alert) (found []api.Alert) {
	sites := map[string]bool{}
	for _, a := range known {
		if a.Impact != "" && a.ID == api.SiteProblemID(a.Subject) {
			sites[a.Subject] = sites[a.Subject] || isAlert(a)
		}
	}
	var turn time.Duration
	for peer := range r.reports {
		if peer < node {
			turn += turnDelay
		}
	}
	isOpen := func(s mailflow.Scope) bool { return r.open.has(flowID(s)) }
	for _, in := range record.Incidents(mailflow.Context{Now: r.now, IsOpen: isOpen, Sites: sites, IsQueued: r.mayHaveMailTo}) {
		a := flowAlert(&in)
		if !r.open.has(a.ID) {
			// The scope can change as results arrive, so the delay belongs to the reply.
			held := r.heldFor(mailFails+"/"+in.Failure.Error+mailflow.ReplyCodes(a.Reply)) - turn
			held = max(held, r.heldFor(a.ID)-turn)
			lasted := max(held, r.now.Sub(in.Since)-turn)
			a.Notice = held < quietPeriod || lasted < outageDelay
		}
		found = append(found, a)
	}
	return found
}

// flowAlert returns the alert for an incident.
func flowAlert(in *mailflow.Incident) api.Alert {
	a := newDerived(mailFails, flowID(in.Scope), describeScope(in.Scope), in.Failure.Reply, in.Since)
	a.Critical = !in.NewSender
	a.Count = uint64(in.Failed)
	state := "is not being delivered"
	switch {
	case in.Inbound:
		state = "is being refused"
		a.Action = "Run quorumta search is:refused to see the attempts. Repair the service or correct the rule that refuses them; the clients must then send again."
	case in.Failure.Queued:
		a.Action = cmp.Or(api.AdviceFor(in.Failure.Error), "Fix the cause that the reply names. The mail stays queued; after the repair, quorumta queue retry --all sends it at once.")
	default:
		a.Action = "This mail bounces. To keep further mail queued, run quorumta site suspend. Fix the cause that the reply names, then run quorumta queue resend --failed."
	}
	a.Impact = strings.ToUpper(a.Subject[:1]) + a.Subject[1:] + " " + state
	details := []string{fmt.Sprintf("%d of the last %d", in.Failed, in.Total)}
	if in.Inbound && in.Kind == mailflow.Sender {
		details = append(details, "client "+in.Example.Client)
	}
	if in.Failure.Source != "" {
		details = append(details, quoteReply(in.Failure.Source))
	}
	a.Summary = fmt.Sprintf("%s (%s): %s", a.Impact, strings.Join(details, "; "), a.Reply)
	return a
}

// describeScope returns a noun phrase for the mail in a scope.
func describeScope(s mailflow.Scope) string {
	switch s.Kind {
	case mailflow.All:
		if s.Inbound {
			return "new mail"
		}
		return "mail"
	case mailflow.Outside:
		return "mail to outside domains"
	case mailflow.Router:
		return "mail through router " + s.Name
	case mailflow.Application:
		return "mail of application " + s.Name
	case mailflow.Node:
		return "mail sent by node " + s.Name
	case mailflow.Client, mailflow.Sender:
		return "mail from " + s.Name
	}
	return "mail to " + s.Name
}
