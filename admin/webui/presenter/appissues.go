package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/alert"
	"quorumta/admin/api"
)

// The states that are not among the api.ApplicationState values, or that are shared with webhooks.
const (
	stateAppTroubled State = "Needs attention/deferred/The application is not paused or over its quota, but has a problem that a notice describes."
	stateAppUnknown  State = "Unknown/next/The nodes that know the state have not responded."
)

// appStateDisplays holds the display of each state of an application.
var appStateDisplays = map[api.ApplicationState]State{
	api.ApplicationActive:    "Active/delivered/No pause, suspension or quota stops the application’s mail.",
	api.ApplicationOverQuota: "Over quota/failed/The application has reached a limit on how much it may send. Mail above the limit does not go out.",
	api.ApplicationPaused:    "Paused/held/The application’s team has stopped delivery. Its mail stays in the queue until it is resumed.",
	api.ApplicationSuspended: "Suspended/held/An operator has stopped delivery. The mail stays in the queue until it is resumed.",
	api.ApplicationUnknown:   stateAppUnknown,
}

// appStates returns the states of an application that has the given appIssues.
func appStates(a *api.ApplicationStatus, issues []Issue) (all []State) {
	for _, state := range a.States() {
		if state == api.ApplicationActive && needsAttention(issues) {
			return []State{stateAppTroubled}
		}
		all = append(all, appStateDisplays[state])
	}
	return all
}

// appIssues says whether and why an application needs attention, with one issue for each cause. Each names the
// application. Those of noticeClass need no attention.
func appIssues(c Clock, a *api.ApplicationStatus) (all []Issue) {
	if a.IsOverQuota() {
		all = append(all, quotaIssue(c, a))
	}
	for _, s := range a.Suspensions {
		advice := NewLine("It has been ", s.State(), " ", describeSuspension(c, s), ". The mail that is accepted stays queued.")
		if !s.Pause {
			advice = NewLine(advice, " Only an operator for all applications can end this suspension.")
		}
		all = append(all, Issue{Class: "held", Title: NewLine(Untrusted(a.Name), " is ", s.State()), Advice: advice})
	}
	for i := range a.Alerts {
		if x := &a.Alerts[i]; !isQuotaAlert(x) || !a.IsOverQuota() {
			all = append(all, appAlertIssue(c, x))
		}
	}
	for i := range a.Webhooks {
		if w := &a.Webhooks[i]; w.State() == api.WebhookFailing {
			title := NewLine("Webhook ", Untrusted(w.Name), " of ", Untrusted(a.Name), " is failing")
			all = append(all, Issue{Class: "failed", Title: title, Advice: NewLine(Untrusted(w.Host), ": ", webhookFailure(w))})
		}
	}
	return all
}

// needsAttention reports whether any of the issues does.
func needsAttention(issues []Issue) bool {
	return slices.ContainsFunc(issues, func(x Issue) bool { return x.Class != noticeClass })
}

// applicationIssues returns the appIssues of all applications, with links to their pages. list may be nil.
func applicationIssues(c Clock, list *api.ApplicationList) (all []Issue) {
	if list == nil {
		return nil
	}
	for i := range list.Applications {
		a := &list.Applications[i]
		for _, issue := range appIssues(c, a) {
			issue.Link = NewLine(TextLink(AppURL(a.Name), "View application"))
			all = append(all, issue)
		}
	}
	return all
}

// isQuotaAlert reports whether an alert says that an application has exceeded a rate limit.
func isQuotaAlert(a *api.Alert) bool { return strings.HasPrefix(a.ID, "QuorumtaApplicationOverQuota/") }

// quotaIssue describes an application that is over its quota.
func quotaIssue(c Clock, a *api.ApplicationStatus) Issue {
	issue := Issue{Class: "failed", Title: NewLine(Untrusted(a.Name), " is over its quota"), Text: NewLine(": ", a.DescribeQuotaEffect(), ".")}
	var exhausted []string
	for _, q := range a.Quotas {
		if q.IsExhausted() {
			exhausted = append(exhausted, describeQuotaUse(q))
		}
	}
	if len(exhausted) > 0 {
		issue.Advice = NewLine("It has used ", strings.Join(exhausted, " and "), ".")
	} else {
		issue.Advice = NewLine("It last exceeded the limit ", Untrusted(a.Exceeded.Name), " ", c.In(a.Exceeded.At.Time), ".")
	}
	if x := a.Exceeded; x != nil && x.Until != nil {
		issue.Advice = NewLine(issue.Advice, " More mail fits ", c.In(x.Until.Time), ".")
	}
	issue.Advice = NewLine(issue.Advice, " If the volume is expected, raise the limit in the ", TextLink("/config", "configuration"),
		". If not, its password or key may have been stolen.")
	if a.Exceeded != nil && a.Exceeded.Reply != "" {
		issue.Link = NewLine(TextLink(SearchURL(Term("application", a.Name)+" is:refused"), "View rejected mail"))
	}
	return issue
}

// appAlertIssue presents an alert about one application, with advice that refers to pages instead of commands.
func appAlertIssue(c Clock, a *api.Alert) Issue {
	if isQuotaAlert(a) {
		return Issue{
			Class: noticeClass, Title: NewLine(Untrusted(a.Application), " was over its quota"), Text: NewLine(" ", c.In(a.Since.Time), "."),
			Advice: NewLine("It can send again. The alert ends once its mail is accepted."),
			Link:   NewLine(TextLink(SearchURL(Term("application", a.Application)+" is:refused"), "View rejected mail")),
		}
	}
	issue := causeIssue(c, &api.Status{}, &alert.Cause{Alert: *a, All: []api.Alert{*a}})
	if a.Notice {
		issue.Class = noticeClass
	}
	return issue
}
