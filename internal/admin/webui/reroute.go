package webui

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
)

// rerouteTLSNote ends the description of a reroute.
const rerouteTLSNote = " Mail keeps the TLS requirements of its normal route; to lower them, add /tls=require or /tls=try to each host."

// currentReroute returns the routing override of the domain in the request path, or nil if there is none.
func currentReroute(v *visit) (*api.Reroute, error) {
	sites, err := v.api.Sites(v.Context(), v.PathValue("name"))
	if err != nil || len(sites.Reroutes) == 0 {
		return nil, err
	}
	return &sites.Reroutes[0], nil
}

// previewReroute serves the form that sets or removes a domain's routing override.
func (s *Server) previewReroute(v *visit) (page, error) {
	name, seen := v.PathValue("name"), openedAtField()
	before, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	hosts := field{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Add a port if it is not 25.", Required: before == nil}
	if before != nil {
		hosts.Value, hosts.Hint = strings.Join(before.Hosts, " "), hosts.Hint+" Leave this empty to restore normal routing."
	}
	f := form{
		Question: presenter.Of("Reroute mail to ", presenter.Untrusted(name), "?"), To: v.URL.EscapedPath(), Back: presenter.SiteURL(name), CancelLabel: "Cancel", Button: "Reroute mail",
		Effect: "All mail for this domain is sent through the hosts that you enter, regardless of routers and aliases. This applies to new mail, and to queued mail from its next attempt." + rerouteTLSNote,
		Fields: []field{hosts, {Name: "for", Label: "Duration", Choices: durationChoices}, {Name: "why", Label: "Reason", Hint: "Other operators can read this later.", Required: true}},
		Hidden: []field{seen}, AuditNote: auditNotice(v),
	}
	if before != nil && v.FormValue("undo") != "" {
		f.Question, f.Button = presenter.Of("Restore normal routing for ", presenter.Untrusted(name), "?"), "Restore normal routing"
		f.Effect = "The routers decide again where this domain’s mail goes. This applies to new mail, and to queued mail from its next attempt."
		f.Fields = slices.DeleteFunc(f.Fields, func(x field) bool { return x.Name != "why" })
	}
	return page{name: "act", title: f.Question.String(), navEntry: "Destinations", main: f}, nil
}

// submitReroute sets or removes a domain's routing override, unless another operator has set one since the
// form was opened.
func (s *Server) submitReroute(v *visit) (page, error) {
	q := api.Reroute{Domain: v.PathValue("name"), Hosts: strings.Fields(strings.ReplaceAll(v.PostFormValue("hosts"), ",", " ")), Reason: v.PostFormValue("why")}
	if strings.TrimSpace(q.Reason) == "" {
		return problem(http.StatusBadRequest, "A reason is required", "Go back and enter a reason for the audit log."), nil
	}
	other, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	if seen, ok := formOpenedAt(v); ok && other != nil && other.At != nil && other.At.After(seen) {
		return problem(http.StatusConflict, "Another operator made a change first",
			other.By+" rerouted this domain after you opened the form. Reason: "+other.Reason, "Your request was not applied. Review the change, then try again if necessary."), nil
	}
	if d, err := time.ParseDuration(v.PostFormValue("for")); err == nil && d > 0 {
		q.Until = &api.Time{Time: v.clock.Now.Add(d)}
	}
	done, err := v.api.RerouteDomain(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	s.cache.invalidate()
	return resultPage(&done, presenter.SiteURL(q.Domain)), nil
}
