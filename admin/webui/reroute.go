package webui

import (
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// rerouteTLSNote ends the description of a reroute.
const rerouteTLSNote = " Mail keeps the TLS requirements of its normal route; to lower them, add /tls=require or /tls=try to each host."

// currentReroute returns the routing override of the domain in the request path, or nil if there is none.
func currentReroute(v *pageRequest) (*api.Reroute, error) {
	sites, err := v.api.Sites(v.Context(), v.PathValue("name"))
	if err != nil || len(sites.Reroutes) == 0 {
		return nil, err
	}
	return &sites.Reroutes[0], nil
}

// hostsOf returns the next hops in a form.
func hostsOf(f url.Values) []string {
	return strings.Fields(strings.ReplaceAll(f.Get("hosts"), ",", " "))
}

// previewReroute serves the form that sets or removes a domain's routing override.
func (s *Server) previewReroute(v *pageRequest) (page, error) {
	name := v.PathValue("name")
	before, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	hosts := field{Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Add :PORT if the port is not 25.", Required: before == nil}
	if before != nil {
		hosts.Value = strings.Join(before.Hosts, " ")
	}
	f := form{
		Question: presenter.NewLine("Reroute mail to ", presenter.Untrusted(name), "?"), To: v.URL.EscapedPath(), Back: presenter.SiteURL(name), Button: "Reroute mail",
		Effect: "All mail for this domain is sent through the hosts that you enter, regardless of routers and aliases. This applies to new mail, and to queued mail from its next attempt." + rerouteTLSNote,
		Fields: []field{hosts, durationField(), reasonField(true)}, AuditNote: auditNotice(v),
	}
	if v.FormValue("undo") != "" {
		f.Question = presenter.NewLine("Restore normal routing for ", presenter.Untrusted(name), "?")
		f.Button = "Restore normal routing"
		f.Effect = "The routers decide again where this domain’s mail goes. This applies to new mail, and to queued mail from its next attempt."
		f.Fields = []field{reasonField(true)}
		f.Hidden = []field{{Name: "undo", Value: "1"}}
		if before == nil {
			f = form{Question: presenter.NewLine("Mail to ", presenter.Untrusted(name), " is not rerouted"), To: f.To, Back: f.Back}
		}
	}
	return s.formPage(v, f, f.Question.String(), "Destinations"), nil
}

// submitReroute sets or removes a domain's routing override, unless another operator has set one since the
// form was opened.
func (s *Server) submitReroute(v *pageRequest) (page, error) {
	until, err := parseEndTime(v)
	if err != nil {
		return page{}, err
	}
	q := api.Reroute{Domain: v.PathValue("name"), Hosts: hostsOf(v.PostForm), Reason: reasonOf(v), Until: until}
	if q.Reason == "" {
		return page{}, errNoReason
	}
	other, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	if openedAt, ok := formOpenedAt(v); ok && other != nil && other.At != nil && other.At.After(openedAt) {
		return page{}, conflictError(other.By + " rerouted this domain after you opened the form (" + other.Reason + ")")
	}
	done, err := v.api.RerouteDomain(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	return resultPage(&done, presenter.SiteURL(q.Domain)), nil
}
