package webui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/formatversion"
)

// rerouteTLSNote ends the description of a reroute.
const rerouteTLSNote = " Mail keeps the TLS requirements of its normal route; to lower them, add /tls=require or /tls=try to each host."

// currentReroute returns the routing override of the domain or next hop in the request. If there is none, it has no hosts.
func currentReroute(v *pageRequest) (api.Reroute, error) {
	name := v.PathValue("name")
	isHop := v.FormValue("hop") != ""
	sites, err := v.api.Call(v.Context(), api.ProcSiteList, api.SitesRequest{Name: name})
	if err != nil {
		return api.Reroute{}, err
	}
	if i := slices.IndexFunc(sites.Reroutes, func(r api.Reroute) bool { return (r.NextHop != "") == isHop }); i >= 0 {
		return sites.Reroutes[i], nil
	}
	if isHop {
		return api.Reroute{NextHop: name}, nil
	}
	return api.Reroute{Domain: name}, nil
}

// hostsOf returns the next hops in a form.
func hostsOf(f url.Values) []string {
	return strings.Fields(strings.ReplaceAll(f.Get("hosts"), ",", " "))
}

// previewReroute serves the form that sets or removes the routing override of a domain or next hop.
func (s *Server) previewReroute(v *pageRequest) (page, error) {
	before, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	name := presenter.Untrusted(presenter.SiteName(v.PathValue("name")))
	hosts := field{
		Name: "hosts", Label: "Next hops", Hint: "Host names or IP addresses, tried in order. Add :PORT if the port is not 25.",
		Value: strings.Join(before.Hosts, " "), Required: len(before.Hosts) == 0,
	}
	f := form{
		Question: presenter.NewLine("Reroute mail to ", name, "?"),
		To:       v.URL.EscapedPath(), Back: presenter.SiteURL(v.PathValue("name")), Button: "Reroute mail",
		Effect: "All mail for this domain is sent through the hosts that you enter, instead of those of the routers. Aliases and copies still apply. This applies to new mail, and to queued mail from its next attempt." + rerouteTLSNote,
		Fields: []field{hosts, durationField(), reasonField(true)}, AuditNote: auditNotice(v),
	}
	target := suspensionTarget{"domain", before.Domain}
	if before.NextHop != "" {
		if upgrade, err := v.api.Call(v.Context(), api.ProcClusterUpgradeStatus, struct{}{}); err == nil && upgrade.FormatVersion < formatversion.HopReroutes {
			return page{redirectTo: "/act/reroute?q=" + url.QueryEscape(presenter.Term("hop", before.NextHop))}, nil
		}
		target = suspensionTarget{"site", before.NextHop}
		f.Hidden = []field{{Name: "hop", Value: "1"}}
		f.Question = presenter.NewLine("Reroute all mail for the next hop ", name, "?")
		f.Effect = "Queued and new mail that the routers would send to this next hop goes to the hosts that you enter instead, until the reroute ends or is undone." + rerouteTLSNote
	}
	if v.FormValue("undo") == "" {
		f.Facts = []presenter.Fact{{Label: "Queued now", Text: target.describeQueued(v)}}
		return s.formPage(v, f, f.Question.String(), "Destinations"), nil
	}
	f.Question = presenter.NewLine("Restore normal routing for ", name, "?")
	f.Button = "Restore normal routing"
	f.Effect = "The routers decide again where this mail goes. This applies to new mail, and to queued mail from its next attempt."
	f.Fields = []field{reasonField(true)}
	f.Hidden = append(f.Hidden, field{Name: "undo", Value: "1"})
	if len(before.Hosts) == 0 {
		f = form{Question: presenter.NewLine("Mail to ", name, " is not rerouted"), To: f.To, Back: f.Back}
	}
	return s.formPage(v, f, f.Question.String(), "Destinations"), nil
}

// submitReroute sets or removes a routing override, unless another operator has set one since the form was opened.
func (s *Server) submitReroute(v *pageRequest) (page, error) {
	until, err := parseEndTime(v)
	if err != nil {
		return page{}, err
	}
	if reasonOf(v) == "" {
		return page{}, errNoReason
	}
	before, err := currentReroute(v)
	if err != nil {
		return page{}, err
	}
	if openedAt, ok := formOpenedAt(v); ok && before.At != nil && before.At.After(openedAt) {
		return page{}, conflictError(before.By + " rerouted this mail after you opened the form (" + before.Reason + ")")
	}
	q := api.Reroute{Domain: before.Domain, NextHop: before.NextHop, Hosts: hostsOf(v.PostForm), Reason: reasonOf(v), Until: until}
	done, err := v.api.Change(v.Context(), api.ProcSiteReroute, q)
	if err != nil {
		return page{}, err
	}
	if q.NextHop != "" && len(q.Hosts) > 0 { // its queued mail has left the page, and with it the button for a retry
		retry := api.ActionRequest{Action: api.ActionRetry, Query: presenter.Term("hop", q.FirstHost()), Reason: q.Reason}
		if _, err := v.api.Change(v.Context(), api.ProcQueueAction, retry); err != nil {
			done.Warn("some of the queued mail follows only at its next attempt, because it could not be retried now: " + err.Error())
		}
	}
	return resultPage(&done, presenter.SiteURL(cmp.Or(q.NextHop, q.Domain))), nil
}
