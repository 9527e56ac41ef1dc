package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/telemetry/mailflow"
)

// staggerDelay is how long a node leaves a new incident to each node whose name sorts earlier. Their records differ
// slightly, so they might otherwise report it under different scopes.
const staggerDelay = 2 * fetchInterval

// BouncesAdvice starts the advice about failing mail that does not stay queued.
const BouncesAdvice = "This mail bounces."

// flowID returns the ID of a scope's problem.
func flowID(s mailflow.Scope) string { return mailFails + "/" + s.String() }

// flowProblems returns an entry for each scope whose mail mostly fails, and the entries of sites that remain. Where
// both describe one incident, only the better description is kept. before is the last list.
func (r *evaluation) flowProblems(node string, sites, before []api.Alert) (found, remaining []api.Alert) {
	query := mailflow.IncidentQuery{Now: r.now, AlertedHops: map[string]bool{}, IsQueued: r.mayHaveMailTo}
	query.HasAlert = func(s mailflow.Scope) bool { return r.open.has(flowID(s)) }
	for _, a := range filterAlerts(before, isAlert) {
		for _, name := range failingSiteNames(a) {
			query.AlertedHops[name] = true
		}
	}
	// replaced records whether the flow describes the problem of a next hop better, by its ID.
	replaced := map[string]bool{}
	for _, incident := range r.flow.Incidents(query) {
		if !query.HasAlert(incident.Scope) && r.isPlanned(&incident) {
			continue
		}
		i := slices.IndexFunc(sites, func(a api.Alert) bool { return slices.Contains(failingSiteNames(a), incident.Failure.Destination) })
		if i >= 0 && !incident.Last.Before(sites[i].Since.Add(-outageDelay)) { // an earlier incident says nothing about this one
			siteAlert := sites[i]
			if !query.HasAlert(incident.Scope) && !mayBeNarrower(&incident, siteAlert) {
				replaced[siteAlert.ID] = false
				continue
			}
			_, decided := replaced[siteAlert.ID]
			if !decided && mailflow.ReplyCodes(siteAlert.Reply) == mailflow.ReplyCodes(incident.Failure.Reply) {
				replaced[siteAlert.ID] = true
			}
		}
		a := flowAlert(&incident)
		a.Notice = !query.HasAlert(incident.Scope) && !r.hasLasted(&incident, node)
		found = append(found, a)
	}
	return found, filterAlerts(sites, func(a api.Alert) bool { return !replaced[a.ID] || r.open.has(a.ID) })
}

// mayBeNarrower reports whether an incident may affect less mail than the problem of its next hop does.
func mayBeNarrower(in *mailflow.Incident, hop api.Alert) bool {
	if hop.Reply != sitestate.NotResponding {
		return in.Isolated || (in.Undecided && !isSessionError(in.Failure.Error))
	}
	// Each delivery ends a hang, and the next silent session begins another. If only some mail stalls, no hang lasts
	// long enough for an alert, so it must not hide the older incident.
	return in.Isolated || (hop.Notice && hop.Since.After(in.Since))
}

// failingSiteNames returns the values of mailflow.Failure.Destination that a problem covers, if it is that of a failing next hop.
func failingSiteNames(a api.Alert) []string {
	if a.Impact == "" || !a.IsAboutSite() {
		return nil
	}
	hosts, _, _ := strings.Cut(a.Subject, " ")
	return append(strings.FieldsFunc(hosts, func(c rune) bool { return c == ',' || c == '|' }), a.Subject)
}

// hasLasted reports whether a new incident has lasted long enough for a node to raise its alert.
func (r *evaluation) hasLasted(in *mailflow.Incident, node string) bool {
	if in.Undecided {
		return false
	}
	var stagger time.Duration
	for peer := range r.reports {
		if peer < node {
			stagger += staggerDelay
		}
	}
	// Either the scope or the commonest reply can change as results arrive.
	cause := mailFails + "/" + in.Failure.Error + mailflow.ReplyCodes(in.Failure.Reply)
	held := max(r.conditionDuration(flowID(in.Scope)), r.conditionDuration(cause))
	age := r.now.Sub(in.Since)
	// At a slow host, some sessions are always overdue, but none for long. Their age counts from when they became so.
	if in.Failure.Reply != sitestate.NotResponding {
		age = max(age, held)
	}
	return held >= quietPeriod+stagger && age >= outageDelay+stagger
}

// flowAlert returns the alert for an incident.
func flowAlert(in *mailflow.Incident) api.Alert {
	a := newDerivedAlert(mailFails, flowID(in.Scope), describeScope(in.Scope), in.Failure.Reply, in.Since)
	a.Critical = in.Critical
	a.Count = uint64(in.Failed)
	a.Application = in.Application
	switch {
	case in.Inbound:
		a.Action = "Run quorumta search is:refused to see the attempts. Repair the service or correct the rule that refuses them; the clients must then send again."
	case in.Failure.Queued:
		a.Action = cmp.Or(api.AdviceFor(in.Failure.Error, in.Failure.Reply),
			"Fix the cause that the reply names. The mail stays queued; after the repair, quorumta queue retry --all sends it at once.")
	default:
		a.Action = BouncesAdvice + " Fix the cause that the reply names, then run quorumta queue resend --failed --app NAME to send it again. " +
			"Meanwhile, quorumta site suspend --app NAME keeps an application's mail queued."
	}
	if in.Application != "" {
		a.Action = fillApplication(a.Action, in.Application)
	}
	a.Impact = strings.ToUpper(a.Subject[:1]) + a.Subject[1:] + " " + describeFailing(in.Inbound)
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

// describeFailing returns the predicate of a sentence about mail that fails at submission (inbound) or at delivery.
func describeFailing(inbound bool) string {
	if inbound {
		return "is being refused"
	}
	return "is not being delivered"
}

// ForContact returns an alert about one application as its contacts may see it. If only its mail fails, the alert can have
// a wider scope, such as a router, whose name and figures are not theirs to know.
func ForContact(a api.Alert) api.Alert {
	scope := mailflow.Scope{Inbound: strings.HasPrefix(a.ID, mailFails+"/submission/"), Kind: mailflow.Application, Name: a.Application}
	if a.Name != mailFails || a.ID == flowID(scope) {
		return a
	}
	a.Subject = describeScope(scope)
	a.Summary = fmt.Sprintf("Mail of application %s %s (%d failed): %s", a.Application, describeFailing(scope.Inbound), a.Count, a.Reply)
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
