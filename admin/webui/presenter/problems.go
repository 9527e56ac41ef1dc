package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
)

// noticeClass is the Class of an entry that needs no attention.
const noticeClass = "plain"

// problemIssues presents the cluster's problems, with one issue for each cause. It lists at most maxShownSites
// destinations, apart from critical ones. sites supplies their details.
func problemIssues(c Clock, input *OverviewInput, sites *api.Sites) (all []Issue) {
	if input.Status == nil {
		return nil
	}
	siteCount := 0
	for _, cause := range alert.GroupByCause(input.Status.Problems) {
		issue := causeIssue(c, input.Status, &cause)
		switch {
		case cause.IsAboutSite():
			siteCount++
			if siteCount > maxShownSites && !cause.Critical {
				continue
			}
			if i := slices.IndexFunc(sites.Sites, func(x api.Site) bool { return x.Key == cause.Subject && sitestate.IsProblem(&x) }); i >= 0 {
				issue = listedSiteIssue(c, &cause, &sites.Sites[i], sites, input)
			} else if amount := waitingOf(input.Backlog).ForHop(cause.Subject); amount.Messages > 0 {
				issue.Text = NewLine(issue.Text, " ", describeAmount(amount), ".")
			}
		case input.isListedQuotaAlert(&cause.Alert):
			continue
		case strings.HasPrefix(cause.ID, "QuorumtaMailBlocked/") && input.Backlog != nil: // backlogIssues has the details
			continue
		}
		if i := slices.IndexFunc(sites.Suspensions, func(o api.SiteSuspension) bool { return isAboutSuspension(cause.Alert, o) }); i >= 0 {
			issue = suspensionIssues(c, &api.Sites{Suspensions: sites.Suspensions[i : i+1]}, waitingOf(input.Backlog), input.CanOperate)[0]
			issue.Class = "failed"
			issue.Advice = NewLine("It has been delaying mail for too long. ", issue.Advice)
		}
		if cause.Notice && cause.Impact == "" {
			issue.Class = noticeClass
		}
		all = append(all, issue)
	}
	if siteCount > maxShownSites {
		all = append(all, Issue{
			Class: noticeClass, Title: NewLine(FormatCount(uint64(siteCount)), " destinations have problems in all"),
			Text: NewLine("."), Link: NewLine(TextLink("/sites", "View destinations")),
		})
	}
	return all
}

// isAboutSuspension reports whether a is the alert that a suspension has been forgotten.
func isAboutSuspension(a api.Alert, o api.SiteSuspension) bool {
	return a.Name == "QuorumtaSuspensionForgotten" && strings.EqualFold(a.Subject, o.Subject+" "+o.Name)
}

// unforgottenSuspensionIssues is suspensionIssues without the suspensions that problemIssues presents.
func unforgottenSuspensionIssues(c Clock, input *OverviewInput, sites *api.Sites) []Issue {
	rest := *sites
	rest.Suspensions = slices.DeleteFunc(slices.Clone(sites.Suspensions), func(o api.SiteSuspension) bool {
		return slices.ContainsFunc(input.problems(), func(a api.Alert) bool { return isAboutSuspension(a, o) })
	})
	return suspensionIssues(c, &rest, waitingOf(input.Backlog), input.CanOperate)
}

// listedSiteIssue presents a cause with the details of its destination, site.
func listedSiteIssue(c Clock, cause *alert.Cause, site *api.Site, sites *api.Sites, input *OverviewInput) Issue {
	issue := siteIssue(c, site, cause.Since.Time, sites.Sites, input.Backlog)
	if len(cause.All) > 1 {
		issue.Details = append(issue.Details, listProblems(c, cause.All)...)
	}
	if cause.Critical {
		issue.Class = "failed"
	}
	if input.CanOperate && waitingOf(input.Backlog).ForHop(site.Key).Messages > 0 {
		issue.Link = NewLine(issue.Link, TextLink("/act/retry?q="+escape(Term("hop", netutil.NextHopKey(site.Key))), "Retry now…"))
	}
	if input.CanOperate && isRouterHop(site, sites.Reroutes) {
		issue.Link = NewLine(issue.Link, TextLink(RerouteHopURL(netutil.NextHopLabel(site.Key)), "Reroute…"))
	}
	if last := sitestate.LastFailure(site); last != nil && !last.Permanent {
		if number := rolledBackConfig(input.Status, last.Error, &last.At); number != 0 {
			issue.Advice = retryAdvice(number)
		}
	}
	return issue
}

// problemSites returns the destinations that have a problem.
func problemSites(all []api.Site) []api.Site {
	return slices.DeleteFunc(slices.Clone(all), func(x api.Site) bool { return !sitestate.IsProblem(&x) })
}

// siteIssue describes the problem of a destination, its effect and the next step.
func siteIssue(c Clock, site *api.Site, since time.Time, known []api.Site, b *api.Backlog) Issue {
	index := indexSites(known)
	name := NewLine(Untrusted(index.name(site)))
	page := index.pageURL(site)
	if domain := soleDomain(site, waitingOf(b)); domain != "" && site.Recent != nil && site.Recent.Configured {
		name = NewLine(name, " (next hop for ", Untrusted(domain), ")")
	} else if domain != "" { // users know the domain better than its MX hosts
		name = NewLine(Untrusted(domain))
		page = SiteURL(domain)
	}
	issue := Issue{
		Class: "deferred", Title: NewLine(name, " ", describeProblem(site)), Advice: siteAdvice(site), Link: NewLine(TextLink(page, "View destination")),
	}
	issue.Text = NewLine(". ")
	if site.FailingSince != nil || site.BackoffUntil == nil {
		issue.Text = NewLine(" (", c.Since(since), "). ")
	}
	if isFailing(site) {
		issue.Class = "failed"
	}
	if sitestate.Of(site) == sitestate.Rejecting {
		issue.Class = "failed"
		issue.Text = NewLine(issue.Text, "It has accepted none of its last ", FormatCount(uint64(site.Recent.Undelivered)), " recipients. ")
	}
	if amount := waitingOf(b).ForHop(site.Key); amount.MayHaveMail() {
		issue.Text = NewLine(issue.Text, describeAmount(amount), ". ")
	}
	if site.BackoffUntil != nil {
		issue.Text = NewLine(issue.Text, "Next attempt ", c.In(site.BackoffUntil.Time), ". ")
	}
	_, reply := lastFailure(site)
	issue.addReply(reply)
	return issue
}

// soleDomain returns the recipient domain that a destination's problem affects, or "" unless there is exactly
// one.
func soleDomain(site *api.Site, w *api.WaitingMail) string {
	var domains []string
	if site.Recent != nil {
		domains = slices.Clone(site.Recent.Domains)
	}
	if w.ForHop(site.Key).MayHaveMail() {
		domains = append(domains, w.Hop(site.Key).Domain) // "" if there are several, or they are unknown
	}
	slices.Sort(domains)
	domains = slices.Compact(domains)
	if len(domains) != 1 {
		return ""
	}
	return domains[0]
}

// lastFailure returns the kind and text of the failure that explains a destination's state, if there is one.
func lastFailure(site *api.Site) (kind, reply string) {
	if isFailing(site) {
		if site.Recent != nil {
			kind = site.Recent.Error
		}
		_, reply, _ = strings.Cut(site.Reason, ": ")
	} else if sitestate.Of(site) == sitestate.Unknown {
		_, reply, _ = strings.Cut(sitestate.LastReason(site), ": ")
	} else if last := sitestate.LastFailure(site); last != nil {
		kind = last.Error
		reply = last.Reply
	}
	return kind, reply
}

// problemStart returns when a destination stopped accepting mail, or the zero time if it has not.
func problemStart(site *api.Site) time.Time {
	start := site.FailingSince
	if site.Recent != nil && start == nil {
		start = site.Recent.Since
	}
	start = cmp.Or(start, site.BackoffUntil)
	if start == nil {
		return time.Time{}
	}
	return start.Time
}

// describeProblem returns a phrase such as "is rejecting mail" for a destination that has a problem.
func describeProblem(site *api.Site) string {
	switch kind, reply := lastFailure(site); {
	case isFailing(site):
		return describeFailure(kind, reply)
	case sitestate.Of(site) == sitestate.Rejecting:
		return "is rejecting mail"
	}
	return "is deferring mail"
}

// describeFailure returns a phrase such as "is not responding" for a failure to open a session. kind may be "".
func describeFailure(kind, reply string) string {
	switch {
	case kind == "auth_failed" && api.AreCredentialsWithheld(reply):
		return "is not sent the relay credentials, because the connection is not verified"
	case kind == "auth_failed":
		return "does not accept the relay credentials"
	case kind == "tls" || kind == "tls_required":
		return "does not meet the TLS policy"
	case replyCodePattern.MatchString(reply):
		return "is not accepting mail: " + FailureReason("", reply)
	case strings.Contains(reply, "refused"):
		return "is refusing connections"
	case reply == sitestate.NotResponding, strings.Contains(reply, "timeout"), strings.Contains(reply, "timed out"):
		return "is not responding"
	case kind == "lost":
		return "is closing connections"
	}
	return "is unreachable"
}

// siteAdvice returns the next step for a destination that has a problem.
func siteAdvice(site *api.Site) Line {
	if sitestate.Of(site) == sitestate.Rejecting {
		return NewLine("These recipients bounce. To keep further mail queued, suspend or reroute the destination. Then fix the cause that the reply names, and resume it.")
	}
	return NewLine(deferralAdvice(lastFailure(site)))
}

// backlogIssues describes the deferred mail that no destination's problem explains, grouped by reason. Mail in
// blocked could not be offered to a host and needs attention. Mail in retried was deferred by one.
func backlogIssues(c Clock, sites []api.Site, input *OverviewInput) (blocked, retried []Issue) {
	b := input.Backlog
	if b == nil {
		return nil, nil
	}
	troubled := map[string]bool{}
	for i := range sites {
		if x := &sites[i]; sitestate.IsProblem(x) || x.MailSuspended || sitestate.Of(x) == sitestate.Limiting {
			troubled[netutil.NextHopKey(x.Key)] = true
		}
	}
	var reasons []backlogReason
	groups := map[backlogReason][]api.DomainBacklog{}
	for _, w := range b.Domains {
		explained := w.Host != "" && slices.ContainsFunc(w.NextHops, func(hop string) bool { return troubled[hop] })
		if w.Deferred == 0 || explained {
			continue
		}
		reason := backlogReason{failureReasonAt(w.Host, w.Error, w.Reply), rolledBackConfig(input.Status, w.Error, w.RepliedAt)}
		if groups[reason] == nil {
			reasons = append(reasons, reason)
		}
		groups[reason] = append(groups[reason], w)
	}
	for _, reason := range reasons {
		switch group := groups[reason]; {
		case !isRemoteKind(group[0].Error):
			blocked = append(blocked, backlogIssue(c, reason, group, input.CanOperate))
		case len(retried) < maxShownNames:
			retried = append(retried, backlogIssue(c, reason, group, input.CanOperate))
		}
	}
	return blocked, retried
}

// backlogReason is why mail is deferred. rolledBack is the result of rolledBackConfig.
type backlogReason struct {
	text       string
	rolledBack uint64
}

// backlogIssue describes domains whose mail is deferred for the same reason, largest first. canOperate is whether the
// user can perform actions.
func backlogIssue(c Clock, reason backlogReason, group []api.DomainBacklog, canOperate bool) Issue {
	var domains []Piece
	var next *api.Time
	recipients := uint64(0)
	for _, w := range group {
		domains = append(domains, Untrusted(w.Domain))
		next = earlier(next, w.NextAttempt)
		recipients += uint64(w.Deferred)
	}
	first := &group[0]
	t := Issue{
		Class: "deferred", Title: NewLine("Mail to ", joinList(maxShownNames, domains), " is deferred: ", reason.text),
		Advice: NewLine(deferralAdvice(first.Error, first.Reply)),
	}
	t.Text = NewLine(". ", Plural(recipients, "recipient is", "recipients are"), " waiting. ")
	if next != nil && next.After(c.Now) {
		t.Text = NewLine(t.Text, "Next attempt ", c.In(next.Time), ". ")
	}
	if isRemoteKind(first.Error) {
		t.Class = noticeClass
	}
	t.addReply(first.Reply)
	query := "is:open"
	if len(group) == 1 {
		query = Term("to", first.Domain) + " is:open"
	}
	t.Link = NewLine(TextLink(SearchURL(query), "View messages"))
	if reason.rolledBack != 0 {
		t.Title = NewLine("Mail to ", joinList(maxShownNames, domains), " is waiting for a retry")
		t.Advice = retryAdvice(reason.rolledBack)
	}
	if canOperate && t.Class != noticeClass {
		t.Link = NewLine(t.Link, TextLink("/act/retry?q="+escape(query), "Retry now…"))
	}
	return t
}
