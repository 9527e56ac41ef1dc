package view

import (
	"net/http"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/view/tell"
)

// rerouted is the order that names hosts for the domain of a page; nil where there is none.
func rerouted(v *visit) (*api.Reroute, error) {
	sites, err := v.api.Sites(v.Context(), v.PathValue("name"))
	if err != nil || len(sites.Reroutes) == 0 {
		return nil, err
	}
	return &sites.Reroutes[0], nil
}

// previewReroute asks by which hosts the mail of a domain is to go.
func (s *Server) previewReroute(v *visit) (page, error) {
	name, seen := v.PathValue("name"), seenNow()
	before, err := rerouted(v)
	if err != nil {
		return page{}, err
	}
	hosts := field{Name: "hosts", Label: "By which hosts?", Hint: "Names or addresses, with a port if it is not 25. The first is tried first.", Needed: before == nil}
	if before != nil {
		hosts.Value, hosts.Hint = strings.Join(before.Hosts, " "), hosts.Hint+" Leave it empty, and the routers have their say again."
	}
	f := form{
		Question: tell.Of("Reroute mail to ", tell.Named(name), "?"), To: v.URL.EscapedPath(), Back: tell.SiteURL(name), Leave: "Leave it", Button: "Reroute its mail",
		Means:  "All of it goes by these hosts, whatever routers and aliases say: what is yet to come, and what waits at its next attempt.",
		Fields: []field{hosts, {Name: "for", Label: "How long?", Choices: lasts}, {Name: "why", Label: "Why?", Hint: "Whoever wonders later reads it.", Needed: true}},
		Hidden: []field{seen}, Record: tell.Of("It goes on record that ", v.who.Name, " did it, and why."),
	}
	return page{name: "act", title: f.Question.String(), here: "Sites", main: f}, nil
}

// reroute gives that order, or ends it.
func (s *Server) reroute(v *visit) (page, error) {
	q := api.Reroute{Domain: v.PathValue("name"), Hosts: strings.Fields(strings.ReplaceAll(v.PostFormValue("hosts"), ",", " ")), Why: v.PostFormValue("why")}
	if strings.TrimSpace(q.Why) == "" {
		return problem(http.StatusBadRequest, "Say why", "It goes on record. Go back, and fill it in."), nil
	}
	other, err := rerouted(v)
	if err != nil {
		return page{}, err
	}
	if seen, ok := seenAt(v); ok && other != nil && other.At != nil && other.At.After(seen) {
		return problem(http.StatusConflict, "Somebody else was quicker",
			other.By+" has rerouted its mail since your page was made: "+other.Why, "Nothing was done. Look at it, and decide again."), nil
	}
	if d, err := time.ParseDuration(v.PostFormValue("for")); err == nil && d > 0 {
		q.Until = &api.Time{Time: v.clock.Now.Add(d)}
	}
	if err := v.api.RerouteDomain(v.Context(), q); err != nil {
		return page{}, err
	}
	s.slow.forget()
	return page{to: tell.SiteURL(q.Domain)}, nil
}
