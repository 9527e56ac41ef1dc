package presenter

import (
	"cmp"
	"strings"

	"quorumta/admin/api"
)

// suspensionIssues lists the suspensions, with the mail that waits for them, and the routing overrides. w may be nil.
func suspensionIssues(c Clock, s *api.Sites, w *api.WaitingMail, canOperate bool) (all []Issue) {
	for _, o := range s.Suspensions {
		t := Issue{
			Class: "held", Title: NewLine(describeSuspended(o), " has been ", o.State()), Text: NewLine(" ", describeSuspension(c, o)),
			Advice: NewLine(describeAmount(w.ForSuspension(o)), ". Its mail stays queued until it is resumed."),
			Link:   NewLine(TextLink(SiteURL(o.Name), "View destination")),
		}
		if o.Until != nil {
			t.Advice = NewLine(describeAmount(w.ForSuspension(o)), ". Delivery resumes automatically ", c.In(o.Until.Time), ".")
		}
		switch {
		case o.Subject == "site" || (o.Subject == "domain" && !canOperate): // keep the link to the destination
		case o.Subject == "application":
			t.Link = NewLine(TextLink(AppURL(o.Name), "View application"))
		case canOperate:
			t.Link = NewLine(TextLink(resumeURL(o), "Resume…"))
		default:
			t.Link = NewLine(TextLink(SearchURL(Term(subjectLabels[o.Subject].key, o.Name)+" is:open"), "View messages"))
		}
		if o.Reason == "" {
			t.Text = NewLine(t.Text, ".")
		}
		all = append(all, t)
	}
	return append(all, rerouteIssues(c, s)...)
}

// describeSuspended returns a phrase such as "Mail from user NAME".
func describeSuspended(o api.SiteSuspension) Line {
	if o.Subject == "site" {
		return NewLine("Mail to destination ", Untrusted(SiteName(o.Name)))
	}
	return NewLine(cmp.Or(subjectLabels[o.Subject].description, "Mail to "), Untrusted(o.Name))
}

// describeSuspension describes a suspension's author, period and reason.
func describeSuspension(c Clock, o api.SiteSuspension) Line {
	l := NewLine("by ", Untrusted(o.By), " ", c.Since(o.At.Time))
	if o.Until != nil {
		l = NewLine(l, ", until ", c.At(o.Until.Time))
	}
	if o.Reason != "" {
		l = NewLine(l, ": ", Quoted(o.Reason))
	}
	return l
}

// resumeURL returns the path of the page that ends a suspension.
func resumeURL(o api.SiteSuspension) string {
	if o.Subject == "site" {
		return SiteURL(o.Name) + "/resume"
	}
	return SuspensionURL(o.Subject, o.Name, "resume")
}

// rerouteIssues returns an issue for each routing override.
func rerouteIssues(c Clock, s *api.Sites) (all []Issue) {
	for i := range s.Reroutes {
		r := &s.Reroutes[i]
		all = append(all, Issue{
			Class: "held", Title: NewLine(describeRerouted(r), " has been rerouted"),
			Text: NewLine(" ", describeReroute(c, r)), Link: NewLine(TextLink(SiteURL(cmp.Or(r.NextHop, r.Domain)), "View destination")),
		})
	}
	return all
}

// describeRerouted returns a phrase such as "Mail to DOMAIN".
func describeRerouted(r *api.Reroute) Line {
	if r.NextHop != "" {
		return NewLine("Mail for the next hop ", Untrusted(SiteName(r.NextHop)))
	}
	return NewLine("Mail to ", Untrusted(r.Domain))
}

// RerouteHopURL returns the path of the form that reroutes the queued and future mail of a configured next hop.
func RerouteHopURL(name string) string { return SiteURL(name) + "/reroute?hop=1" }

// undoRerouteURL returns the path of the form that removes a routing override.
func undoRerouteURL(r *api.Reroute) string {
	if r.NextHop != "" {
		return RerouteHopURL(r.NextHop) + "&undo=1"
	}
	return SiteURL(r.Domain) + "/reroute?undo=1"
}

// describeReroute describes a routing override: its hosts, author, period and reason.
func describeReroute(c Clock, r *api.Reroute) Line {
	l := NewLine("to ", Untrusted(strings.Join(r.Hosts, ", ")), " by ", Untrusted(r.By))
	if r.At != nil {
		l = NewLine(l, " ", c.Since(r.At.Time))
	}
	if r.Until != nil {
		l = NewLine(l, ", until ", c.At(r.Until.Time))
	}
	if r.Reason != "" {
		l = NewLine(l, ": ", Quoted(r.Reason))
	}
	return l
}
