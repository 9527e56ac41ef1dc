package webui

import (
	"errors"
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// scope is the mail that a request for an action is about: the rows that the user has selected in the results of a query,
// or else all of its matches.
type scope struct {
	query string
	// onlyRows is set if the request comes from a list with checkboxes. rows may still be empty.
	onlyRows bool
	rows     []presenter.Pick
	// withPartial includes partial matches in all matches.
	withPartial bool
}

// scopeOf returns the scope of a request. A list sends each selected row as "ids", and a confirmation page all of them
// as "rows".
func scopeOf(v *pageRequest) scope {
	query := strings.TrimSpace(v.FormValue("q"))
	rows := strings.Join(append(v.URL.Query()["ids"], v.FormValue("rows")), " ")
	s := scope{query: query, rows: presenter.ParsePicks(rows), withPartial: v.FormValue("partial") != ""}
	s.onlyRows = v.Form.Has("rows") || len(s.rows) > 0
	return s
}

// fields returns the hidden fields from which scopeOf gets s back.
func (s scope) fields() []field {
	all := []field{{Name: "q", Value: s.query}}
	if s.onlyRows {
		all = append(all, field{Name: "rows", Value: joinPicks(s.rows)})
	}
	if s.withPartial {
		all = append(all, field{Name: "partial", Value: "1"})
	}
	return all
}

// encode returns s as the parameters of a URL.
func (s scope) encode() string {
	parameters := url.Values{}
	for _, f := range s.fields() {
		parameters.Set(f.Name, f.Value)
	}
	return parameters.Encode()
}

// selection returns the API's selection for the query.
func (s scope) selection(v *pageRequest) api.Selection {
	return api.Selection{Query: s.query, Zone: v.clock.Zone.String()}
}

// describe words s for a confirmation page.
func (s scope) describe() presenter.Line {
	switch {
	case s.onlyRows:
		return presenter.NewLine(presenter.Plural(uint64(len(s.rows)), "row", "rows"), " of the list")
	case s.query == "":
		return presenter.NewLine("All")
	case s.withPartial:
		return presenter.NewLine("All exact and partial matches for ", presenter.Untrusted(s.query))
	}
	return presenter.NewLine("All matches for ", presenter.Untrusted(s.query))
}

// joinPicks returns the text that presenter.ParsePicks parses.
func joinPicks(picks []presenter.Pick) string {
	var words []string
	for _, p := range picks {
		words = append(words, p.String())
	}
	return strings.Join(words, " ")
}

// confirmedPicks returns the messages that the submitted form lists.
func confirmedPicks(v *pageRequest) ([]presenter.Pick, error) {
	picks := presenter.ParsePicks(v.PostFormValue("ids"))
	if len(picks) == 0 || len(picks) > maxSelected {
		return nil, errors.New("select between 1 and " + presenter.FormatCount(maxSelected) + " messages")
	}
	return picks, nil
}

// noRowsPage returns the response to a list that was submitted without a selected row.
func noRowsPage(backURL string) page {
	return page{name: "done", title: "No message is selected", navEntry: "Messages", data: notice{
		Headline: presenter.NewLine("No message is selected"),
		Notes:    []presenter.Line{presenter.NewLine("Select the checkbox of each message in the list, and then choose the action.")},
		Actions:  []presenter.Button{{Name: "Back to the list", To: backURL, Main: true}},
	}}
}
