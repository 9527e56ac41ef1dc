package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
)

// noticeClass is the Class of an entry that needs no attention.
const noticeClass = "plain"

// problemIssues presents the cluster's list of problems.
func problemIssues(c Clock, k *OverviewInput, known []api.Site) (all []Issue) {
	if k.Status == nil {
		return nil
	}
	sites := 0
	for _, a := range mergeNodeNotices(k.Status.Problems) {
		t := alertTodo(c, k.Status, &a)
		t.Link = Of(problemLink(&a))
		switch {
		case a.IsAboutSite():
			sites++
			if sites > maxShownSites && !a.Critical {
				continue
			}
			if i := slices.IndexFunc(known, func(x api.Site) bool { return x.Key == a.Subject && x.IsProblem() }); i >= 0 {
				t = listedSiteIssue(c, &a, &known[i], known, k)
			} else if amount := waitingOf(k.Backlog).ForHop(a.Subject); amount.Messages > 0 {
				t.Text = Of(t.Text, " ", describeAmount(amount), ".")
			}
		case strings.HasPrefix(a.ID, "QuorumtaMailBlocked/") && k.Backlog != nil: // backlogIssues has the details
			continue
		}
		if a.Notice && a.Impact == "" {
			t.Class = noticeClass
		}
		all = append(all, t)
	}
	if sites > maxShownSites {
		all = append(all, Issue{Class: noticeClass, Title: Of(Count(uint64(sites)), " destinations have problems in all"), Text: Of("."), Link: Of(TextLink("/sites", "View destinations"))})
	}
	return all
}

// mergeNodeNotices lists a notice that several nodes report in the same words once, with all their names in Node.
func mergeNodeNotices(problems []api.Alert) (merged []api.Alert) {
	for _, a := range problems {
		i := slices.IndexFunc(merged, func(b api.Alert) bool {
			return b.Notice && b.Node != "" && b.Summary == a.Summary && b.Action == a.Action && b.Reply == a.Reply
		})
		if i < 0 || !a.Notice || a.Node == "" {
			merged = append(merged, a)
			continue
		}
		if !slices.Contains(strings.Split(merged[i].Node, ", "), a.Node) {
			merged[i].Node += ", " + a.Node
		}
		merged[i].Since = *earlier(&merged[i].Since, &a.Since)
	}
	return merged
}

// problemLink returns a link to the page that shows more about a problem.
func problemLink(a *api.Alert) Piece {
	switch {
	case a.IsAboutSite(), a.Name == "QuorumtaSuspensionForgotten":
		return TextLink("/sites", "View destinations")
	case a.Name == "QuorumtaDeadLetters", a.Name == "QuorumtaDeadLettersEvicted":
		return TextLink(DeadLettersURL(""), "View dead letters")
	case strings.HasPrefix(a.ID, "QuorumtaMailFails/delivery/"):
		return TextLink("/messages", "View messages")
	case strings.HasPrefix(a.Name, "QuorumtaApplication"), a.Name == "QuorumtaMailFails":
		return TextLink(SearchURL("is:refused"), "View rejected mail")
	}
	return TextLink("/cluster", "View cluster")
}

// listedSiteIssue presents the problem a with the details of its destination x.
func listedSiteIssue(c Clock, a *api.Alert, x *api.Site, known []api.Site, k *OverviewInput) Issue {
	t := siteIssue(c, x, a.Since.Time, known, k.Backlog)
	if !a.Notice {
		t.Advice = Of(c.Localize(a.Action))
	}
	if a.Critical {
		t.Class = "failed"
	}
	if last := x.LastFailure(); last != nil && !last.Permanent {
		if number := rolledBackConfig(k.Status, last.Error, &last.At); number != 0 {
			t.Advice = retryAdvice(number)
		}
	}
	return t
}

// problemSites returns the destinations that have a problem.
func problemSites(all []api.Site) []api.Site {
	return slices.DeleteFunc(slices.Clone(all), func(x api.Site) bool { return !x.IsProblem() })
}

// siteIssue describes the problem of a destination, its effect and the next step.
func siteIssue(c Clock, x *api.Site, since time.Time, known []api.Site, b *api.Backlog) Issue {
	index := indexSites(known)
	name, page := Of(Untrusted(index.name(x))), index.page(x)
	if domain := soleDomain(x, waitingOf(b)); domain != "" && x.Recent != nil && x.Recent.Configured {
		name = Of(name, " (next hop for ", Untrusted(domain), ")")
	} else if domain != "" { // users know the domain better than its MX hosts
		name, page = Of(Untrusted(domain)), SiteURL(domain)
	}
	t := Issue{Class: "deferred", Title: Of(name, " ", describeProblem(x)), Advice: siteAdvice(x), Link: Of(TextLink(page, "View destination"))}
	if t.Text = Of(". "); x.Failing != nil || x.Suspended == nil {
		t.Text = Of(" (", c.Since(since), "). ")
	}
	if x.State() == api.SiteRejecting {
		t.Class, t.Text = "failed", Of(t.Text, "It has accepted none of its last ", Count(uint64(x.Recent.Undelivered)), " recipients. ")
	}
	if amount := waitingOf(b).ForHop(x.Key); amount.MayHaveMail() {
		t.Text = Of(t.Text, describeAmount(amount), ". ")
	}
	if x.Suspended != nil {
		t.Text = Of(t.Text, "Next attempt ", c.In(x.Suspended.Time), ". ")
	}
	if _, reply := lastFailure(x); code.MatchString(reply) {
		t.Text = Of(t.Text, "Last reply: ", Quoted(reply))
	} else if reply != "" {
		t.Text = Of(t.Text, "Last error: ", Quoted(reply))
	}
	return t
}

// soleDomain returns the recipient domain that a destination's problem affects, or "" unless there is exactly
// one.
func soleDomain(x *api.Site, w *api.WaitingMail) string {
	var domains []string
	if x.Recent != nil {
		domains = slices.Clone(x.Recent.Domains)
	}
	if w.ForHop(x.Key).MayHaveMail() {
		domains = append(domains, w.Hop(x.Key).Domain) // "" if there are several, or they are unknown
	}
	slices.Sort(domains)
	if domains = slices.Compact(domains); len(domains) != 1 {
		return ""
	}
	return domains[0]
}

// lastFailure returns the kind and text of the failure that explains a destination's state, if there is one.
func lastFailure(x *api.Site) (kind, reply string) {
	if isFailing(x) {
		if x.Recent != nil {
			kind = x.Recent.Error
		}
		_, reply, _ = strings.Cut(x.Reason, ": ")
	} else if x.State() == api.SiteUnknown {
		_, reply, _ = strings.Cut(x.LastReason(), ": ")
	} else if last := x.LastFailure(); last != nil {
		kind, reply = last.Error, last.Reply
	}
	return kind, reply
}

// problemStart returns when a destination stopped accepting mail, or the zero time if it has not.
func problemStart(x *api.Site) time.Time {
	start := x.Failing
	if x.Recent != nil && start == nil {
		start = x.Recent.Since
	}
	if start = cmp.Or(start, x.Suspended); start == nil {
		return time.Time{}
	}
	return start.Time
}

// describeProblem returns a phrase such as "is rejecting mail" for a destination that has a problem.
func describeProblem(x *api.Site) string {
	switch kind, reply := lastFailure(x); {
	case isFailing(x):
		return describeFailure(kind, reply)
	case x.State() == api.SiteRejecting:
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
	case code.MatchString(reply):
		return "is not accepting mail: " + FailureReason("", reply)
	case strings.Contains(reply, "refused"):
		return "is refusing connections"
	case reply == api.NotResponding, strings.Contains(reply, "timeout"), strings.Contains(reply, "timed out"):
		return "is not responding"
	case kind == "lost":
		return "is closing connections"
	}
	return "is unreachable"
}

// siteAdvice returns the next step for a destination that has a problem.
func siteAdvice(x *api.Site) Line {
	if x.State() == api.SiteRejecting {
		return Of("These recipients bounce. To keep further mail queued, suspend or reroute the destination. Then fix the cause that the reply names, and resume it.")
	}
	return Of(advice(lastFailure(x)))
}

// backlogIssues describes the deferred mail that no destination's problem explains, grouped by reason. Mail in
// blocked could not be offered to a host and needs attention. Mail in retried was deferred by one.
func backlogIssues(c Clock, sites []api.Site, k *OverviewInput) (blocked, retried []Issue) {
	b := k.Backlog
	if b == nil {
		return nil, nil
	}
	troubled := map[string]bool{}
	for i := range sites {
		if x := &sites[i]; x.IsProblem() || x.MailSuspended || x.State() == api.SiteLimiting {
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
		reason := backlogReason{failureReasonAt(w.Host, w.Error, w.Reply), rolledBackConfig(k.Status, w.Error, w.Replied)}
		if groups[reason] == nil {
			reasons = append(reasons, reason)
		}
		groups[reason] = append(groups[reason], w)
	}
	for _, reason := range reasons {
		switch group := groups[reason]; {
		case !isRemoteKind(group[0].Error):
			blocked = append(blocked, backlogIssue(c, reason, group, k.CanOperate))
		case len(retried) < maxShownNames:
			retried = append(retried, backlogIssue(c, reason, group, k.CanOperate))
		}
	}
	return blocked, retried
}

// backlogReason is why mail is deferred. rolledBack is the result of rolledBackConfig.
type backlogReason struct {
	text       string
	rolledBack uint64
}

// backlogIssue describes domains whose mail is deferred for the same reason, largest first. may is whether the
// user can perform actions.
func backlogIssue(c Clock, reason backlogReason, group []api.DomainBacklog, canOperate bool) Issue {
	var domains []Piece
	var next *api.Time
	recipients := uint64(0)
	for _, w := range group {
		domains, next, recipients = append(domains, Untrusted(w.Domain)), earlier(next, w.Next), recipients+uint64(w.Deferred)
	}
	first := &group[0]
	t := Issue{Class: "deferred", Title: Of("Mail to ", joinList(maxShownNames, domains), " is deferred: ", reason.text), Advice: Of(advice(first.Error, first.Reply))}
	t.Text = Of(". ", Plural(recipients, "recipient is", "recipients are"), " waiting. ")
	if next != nil && next.After(c.Now) {
		t.Text = Of(t.Text, "Next attempt ", c.In(next.Time), ". ")
	}
	if isRemoteKind(first.Error) {
		t.Class = noticeClass
		t.Text = Of(t.Text, "Last reply: ", Quoted(first.Reply))
	} else {
		t.Text = Of(t.Text, "Last error: ", Quoted(first.Reply))
	}
	query := "is:open"
	if len(group) == 1 {
		query = Term("to", first.Domain) + " is:open"
	}
	t.Link = Of(TextLink(SearchURL(query), "View messages"))
	if reason.rolledBack != 0 {
		t.Title, t.Advice = Of("Mail to ", joinList(maxShownNames, domains), " is waiting for a retry"), retryAdvice(reason.rolledBack)
		if canOperate {
			t.Link = Of(TextLink("/act/retry?q="+escape(query), "Retry now…"))
		}
	}
	return t
}
