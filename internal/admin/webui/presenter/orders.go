package presenter

import (
	"cmp"
	"strings"

	"quorumta/internal/admin/api"
)

// orderIssues lists the suspensions and routing overrides. may is whether the user can perform actions.
func orderIssues(c Clock, s *api.Sites, may bool) (all []Todo) {
	for _, o := range s.Orders {
		t := Todo{Class: "held", What: Of(cmp.Or(subjectLabels[o.Subject].words, "Mail to destination "), Named(o.Name), " has been suspended"), Text: Of(" by ", Named(o.By), " ", c.Since(o.At.Time), "."), Link: Of(To(SiteURL(o.Name), "View destination"))}
		t.Do = Of("Its mail stays queued until it is resumed.")
		switch {
		case o.Subject == "site" || o.Subject == "domain" && !may:
		case may:
			t.Link = Of(To(OrderURL(o.Subject, o.Name, "resume"), "Resume…"))
		default:
			t.Link = Of(To(SearchURL(Term(map[string]string{"login": "login", "sender": "from"}[o.Subject], o.Name)+" is:open"), "View messages"))
		}
		if o.Why != "" {
			t.Text = Of(" by ", Named(o.By), " ", c.Since(o.At.Time), ": ", Quoted(o.Why))
		}
		all = append(all, t)
	}
	return append(all, rerouteIssues(c, s)...)
}

// rerouteIssues returns an issue for each routing override.
func rerouteIssues(c Clock, s *api.Sites) (all []Todo) {
	for i := range s.Reroutes {
		r := &s.Reroutes[i]
		all = append(all, Todo{
			Class: "held", What: Of("Mail to ", Named(r.Domain), " has been rerouted"), Text: Of(" ", describeReroute(c, r)), Link: Of(To(SiteURL(r.Domain), "View destination")),
		})
	}
	return all
}

// describeReroute describes a routing override: its hosts, author, period and reason.
func describeReroute(c Clock, r *api.Reroute) Line {
	l := Of("to ", Named(strings.Join(r.Hosts, ", ")), " by ", Named(r.By))
	if r.At != nil {
		l = Of(l, " ", c.Since(r.At.Time))
	}
	if r.Until != nil {
		l = Of(l, ", until ", c.At(r.Until.Time))
	}
	if r.Why != "" {
		l = Of(l, ": ", Quoted(r.Why))
	}
	return l
}
