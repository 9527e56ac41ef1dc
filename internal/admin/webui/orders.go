package webui

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
)

// lasts are for how long mail can be suspended, as the form offers it.
var lasts = []field{{Name: "Until canceled", Value: "0"}, {Name: "1 hour", Value: "1h"}, {Name: "4 hours", Value: "4h"}, {Name: "1 day", Value: "24h"}}

// ordered is what an order is about.
type ordered struct{ subject, name string }

// subjects are what mail can be suspended by beside its site, and how that is said.
var subjects = map[string]string{"login": "from user ", "sender": "from ", "domain": "to "}

// about finds out what an order is about.
func about(v *visit) (o ordered, ok bool) {
	o = ordered{v.PathValue("subject"), v.PathValue("name")}
	if o.subject != "" {
		return o, subjects[o.subject] != ""
	}
	o.subject = "site"
	if v.PostFormValue("of") == "domain" {
		o.subject = "domain"
	}
	return o, true
}

// meanings are what somebody may mean who suspends the mail of a page that has a name: that of a
// domain, and of a host by which the mail of other domains goes too. The likelier one is first.
func (s *Server) meanings(v *visit, name string) []field {
	host := field{Name: "All mail sent through this host", Value: "site"}
	domain := field{Name: "All mail addressed to this domain", Value: "domain"}
	if _, err := netip.ParseAddr(name); err == nil || strings.ContainsAny(name, " :") {
		return []field{host} // no domain has such a name
	}
	known := s.everywhere(v, name).Known()
	if known && !strings.Contains(name, ".") {
		return []field{host} // that of a transport, or of a host nearby
	}
	addressed := s.search(v, presenter.Term("to", name)+" since:7d")
	if known && (addressed == nil || len(addressed.Messages) == 0) {
		return []field{host, domain}
	}
	return []field{domain, host}
}

// describe names the mail that an order is about.
func (o ordered) describe() presenter.Line {
	return presenter.Of("mail ", cmp.Or(subjects[o.subject], "to "), presenter.Named(o.name))
}

// page is where the order is seen.
func (o ordered) page() string {
	if o.subject == "site" || o.subject == "domain" {
		return presenter.SiteURL(o.name)
	}
	return "/sites"
}

// previewOrder asks whether some mail is to wait, or to go on.
func (s *Server) previewOrder(v *visit) (page, error) {
	o, ok := about(v)
	ends := v.PathValue("order") == "resume"
	if !ok || !ends && v.PathValue("order") != "suspend" {
		return noSuchPage(), nil
	}
	f := form{
		Question: presenter.Of("Suspend ", o.describe(), "?"), Means: "On all nodes, matching mail is still accepted but stays in the queue. This includes mail that arrives later. No delivery attempts are made.",
		Hidden: []field{seenNow()}, To: v.URL.EscapedPath(), Back: o.page(), Leave: "Cancel", Button: "Suspend " + o.describe().String(),
		Fields: []field{{Name: "for", Label: "Duration", Choices: lasts}, {Name: "why", Label: "Reason", Hint: "Other operators can read this later.", Needed: true}},
		Record: auditNotice(v),
	}
	if choices := []field(nil); o.subject == "site" && !ends {
		if choices = s.meanings(v, o.name); len(choices) > 1 {
			f.Fields = append([]field{{Name: "of", Label: "Scope", Choices: choices}}, f.Fields...)
		}
	}
	if ends {
		f.Question, f.Means, f.Button = presenter.Of("Resume ", o.describe(), "?"), "Delivery of the queued mail starts immediately.", "Resume "+o.describe().String()
		f.Fields, f.Record = nil, auditNotice(v)
	}
	return page{name: "act", title: f.Question.String(), here: "Destinations", main: f}, nil
}

// order gives an order, or ends one.
func (s *Server) order(v *visit) (page, error) {
	o, ok := about(v)
	q := api.OrderRequest{Subject: o.subject, Name: o.name, Why: v.PostFormValue("why")}
	switch newer := s.orderedSince(v, o); {
	case !ok:
		return noSuchPage(), nil
	case newer != nil:
		return problem(http.StatusConflict, "Another operator made a change first",
			newer.By+" suspended "+o.describe().String()+" after you opened the form. Reason: "+newer.Why, "Your request was not applied. Review the change, then try again if necessary."), nil
	case v.PathValue("order") == "resume":
		q.End = true
		if v.PathValue("subject") == "" { // what its page shows: orders about the site, and about a domain of its name
			q.Subject = "domain"
			if _, err := v.api.Order(v.Context(), q); err != nil {
				return page{}, err
			}
			q.Subject = "site"
		}
	case v.PathValue("order") == "suspend":
		if strings.TrimSpace(q.Why) == "" {
			return problem(http.StatusBadRequest, "A reason is required", "Go back and enter a reason for the audit log."), nil
		}
		if d, err := time.ParseDuration(v.PostFormValue("for")); err == nil && d > 0 {
			q.Until = &api.Time{Time: v.clock.Now.Add(d)}
		}
	default:
		return noSuchPage(), nil
	}
	if _, err := v.api.Order(v.Context(), q); err != nil {
		return page{}, err
	}
	s.slow.forget()
	return page{to: o.page()}, nil
}

// previewStop asks whether a node is to stop.
func (s *Server) previewStop(v *visit) (page, error) {
	name := v.PathValue("name")
	status, err := v.api.Status(v.Context())
	if err != nil {
		return page{}, err
	}
	f := form{
		Question: presenter.Of("Stop ", presenter.Named(name), "?"), To: "/node/" + name + "/stop", Back: "/cluster", Leave: "Cancel",
		Means:  "The node transfers its shard leadership to other nodes, finishes the work in progress and exits. You cannot start it again from the web UI.",
		Record: auditNotice(v),
	}
	for _, n := range presenter.NodesOf(v.clock, status) {
		if n.Name == name {
			f.Facts = []presenter.Fact{{Word: "Safe to stop?", Text: presenter.Of(n.Stop)}, {Word: "Leader of", Text: presenter.Of(n.Leads)}}
			f.Button, f.Grave = "Stop "+name, n.Stop != "Yes"
		}
	}
	if f.Button != "" && len(status.Nodes) > 1 && status.Needs(name) != "" {
		f.Question, f.Button = presenter.Of(presenter.Named(name), " cannot be stopped safely"), ""
		f.Means, f.Record = "Stopping this node would interrupt mail flow.", presenter.Of("To stop it anyway, run “quorumta cluster drain --force” on the node.")
	} else if f.Button == "" {
		return problem(http.StatusNotFound, "Node not found", "The cluster has no node named "+name+". The Cluster page lists all nodes."), nil
	}
	return page{name: "act", title: "Stop " + name, here: "Cluster", main: f}, nil
}

// stop has a node drain and end.
func (s *Server) stop(v *visit) (page, error) {
	if err := v.api.Drain(v.Context(), v.PathValue("name"), false); err != nil {
		return page{}, err
	}
	s.slow.forget()
	return page{to: "/cluster"}, nil
}
