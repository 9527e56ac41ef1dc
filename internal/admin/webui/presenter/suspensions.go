package presenter

import (
	"cmp"
	"strings"

	"quorumta/internal/admin/api"
)

// suspensionIssues lists the suspensions and routing overrides. may is whether the user can perform actions.
func suspensionIssues(c Clock, s *api.Sites, canOperate bool) (all []Issue) {
	for _, o := range s.Suspensions {
		t := Issue{Class: "held", Title: Of(cmp.Or(subjectLabels[o.Subject].description, "Mail to destination "), Untrusted(o.Name), " has been suspended"), Text: Of(" by ", Untrusted(o.By), " ", c.Since(o.At.Time), "."), Link: Of(TextLink(SiteURL(o.Name), "View destination"))}
		t.Advice = Of("Its mail stays queued until it is resumed.")
		switch {
		case o.Subject == "site" || o.Subject == "domain" && !canOperate: // keep the link to the destination
		case canOperate:
			t.Link = Of(TextLink(SuspensionURL(o.Subject, o.Name, "resume"), "Resume…"))
		default:
			t.Link = Of(TextLink(SearchURL(Term(subjectLabels[o.Subject].key, o.Name)+" is:open"), "View messages"))
		}
		if o.Reason != "" {
			t.Text = Of(" by ", Untrusted(o.By), " ", c.Since(o.At.Time), ": ", Quoted(o.Reason))
		}
		all = append(all, t)
	}
	return append(all, rerouteIssues(c, s)...)
}

// rerouteIssues returns an issue for each routing override.
func rerouteIssues(c Clock, s *api.Sites) (all []Issue) {
	for i := range s.Reroutes {
		r := &s.Reroutes[i]
		all = append(all, Issue{
			Class: "held", Title: Of("Mail to ", Untrusted(r.Domain), " has been rerouted"), Text: Of(" ", describeReroute(c, r)), Link: Of(TextLink(SiteURL(r.Domain), "View destination")),
		})
	}
	return all
}

// describeReroute describes a routing override: its hosts, author, period and reason.
func describeReroute(c Clock, r *api.Reroute) Line {
	l := Of("to ", Untrusted(strings.Join(r.Hosts, ", ")), " by ", Untrusted(r.By))
	if r.At != nil {
		l = Of(l, " ", c.Since(r.At.Time))
	}
	if r.Until != nil {
		l = Of(l, ", until ", c.At(r.Until.Time))
	}
	if r.Reason != "" {
		l = Of(l, ": ", Quoted(r.Reason))
	}
	return l
}
