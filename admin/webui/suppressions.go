package webui

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// suppressionList is the template data of the page that lists an application's suppressions.
type suppressionList struct {
	App, Query, Error string
	// URL is the path of the page, and RemoveURL that of the form that removes a suppression.
	URL, RemoveURL string
	Rows           []presenter.SuppressionRow
	Links          []presenter.Button
}

// newSuppressionList returns a list of some of an application's suppressions.
func newSuppressionList(app string, rows []presenter.SuppressionRow) suppressionList {
	return suppressionList{App: app, Rows: rows, URL: presenter.AppURL(app) + "/suppressions", RemoveURL: presenter.AppURL(app) + "/lift"}
}

// suppressionsPage lists all suppressions of an application, or those of one address or domain.
func (s *Server) suppressionsPage(v *pageRequest) (page, error) {
	name := v.PathValue("name")
	if !v.maySeeStats(name) {
		return otherTeamPage(), nil
	}
	main := newSuppressionList(name, nil)
	main.Query = strings.TrimSpace(v.FormValue("q"))
	q := api.SuppressionListRequest{App: name, Cursor: v.FormValue("after")}
	if strings.LastIndexByte(main.Query, '@') > 0 {
		q.Addresses = []string{main.Query}
	} else {
		q.Domain = strings.TrimPrefix(main.Query, "@")
	}
	found, err := v.api.Call(v.Context(), api.ProcSuppressionList, q)
	switch {
	case errors.Is(err, api.ErrInvalidRequest):
		main.Error = toSentence(err.Error())
		found = &api.Suppressions{}
	case err != nil:
		return page{}, err
	}
	var listed []api.Suppression
	for _, suppression := range found.Suppressions {
		listed = append(listed, suppression.Suppression)
	}
	main.Rows = presenter.SuppressionRows(v.clock, name, listed)
	if found.Cursor != "" {
		main.Links = []presenter.Button{{Name: "Show more", To: main.URL + "?" + url.Values{"q": {main.Query}, "after": {found.Cursor}}.Encode()}}
	}
	main.Links = append(main.Links, presenter.Button{Name: "Back", To: presenter.AppURL(name)})
	return page{name: "suppressions", title: "Suppressed recipients", navEntry: "Applications", data: main}, nil
}

// findSuppression returns the filter for the suppression that the request names, and the suppression.
func findSuppression(v *pageRequest) (api.SuppressionFilter, api.Suppression, error) {
	address := strings.TrimSpace(v.FormValue("address"))
	filter := api.SuppressionFilter{App: v.PathValue("name"), Addresses: []string{address}}
	found, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcSuppressionList, api.SuppressionListRequest{SuppressionFilter: filter})
	switch {
	case err != nil:
		return filter, api.Suppression{}, err
	case len(found.Suppressions) == 0 && len(found.Stale) > 0:
		return filter, api.Suppression{}, fmt.Errorf("whether the address %s is suppressed is unknown: %w", address, api.ErrNoQuorum)
	case len(found.Suppressions) == 0:
		return filter, api.Suppression{}, fmt.Errorf("the address %s is not suppressed for %s", address, filter.App)
	}
	return filter, found.Suppressions[0].Suppression, nil
}

// previewUnsuppress serves the confirmation page for removing a suppression.
func (s *Server) previewUnsuppress(v *pageRequest) (page, error) {
	filter, found, err := findSuppression(v)
	address := field{Name: "address", Label: "Address", Value: filter.Addresses[0], Required: true}
	f := form{
		Question: presenter.NewLine("Remove a suppression?"), To: v.URL.EscapedPath(), Back: presenter.AppURL(filter.App), Button: "Remove suppression",
		Effect: "Mail from this application is sent to the address again. If its owner has unsubscribed or complained, do this only at their request.",
		Fields: []field{reasonField(false)}, Destructive: true, AuditNote: auditNotice(v),
	}
	if err != nil {
		f.Error = toSentence(err.Error())
		f.Fields = []field{address, reasonField(false)}
	} else {
		f.Question = presenter.NewLine("Remove the suppression of ", presenter.Untrusted(found.Address), "?")
		f.Facts = []presenter.Fact{{Label: "Suppressed", Text: presenter.NewLine(v.clock.At(found.Since.Time), ": ", presenter.Untrusted(found.Reason))}}
		f.Hidden = []field{address}
	}
	return s.formPage(v, f, "Remove a suppression", "Applications"), nil
}

// submitUnsuppress removes a suppression, unless it is newer than the form.
func (s *Server) submitUnsuppress(v *pageRequest) (page, error) {
	filter, found, err := findSuppression(v)
	if err != nil {
		return page{}, err
	}
	if openedAt, ok := formOpenedAt(v); ok && found.Since.After(openedAt) {
		return page{}, conflictError("the address was suppressed after you opened the form")
	}
	done, err := v.api.Change(v.Context(), api.ProcSuppressionRemove, api.SuppressionRemoveRequest{SuppressionFilter: filter, Reason: reasonOf(v)})
	if err != nil {
		return page{}, err
	}
	if done.Changed == 0 {
		return page{}, conflictError("the suppression has just been removed")
	}
	return page{data: notice{
		Headline: presenter.NewLine("Removed the suppression of ", presenter.Untrusted(found.Address)),
		Actions:  []presenter.Button{{Name: "Continue", To: presenter.AppURL(filter.App), Main: true}},
	}}, nil
}
