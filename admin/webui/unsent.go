package webui

import (
	"encoding/json"
	"net/http"
	"strings"

	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
)

// Typed text is never lost silently. The script checks the session before it submits a form, and stays on the page if the
// form would not arrive. A form that still fails comes back with its input, or else the error page repeats the text.

// maxUnsentForms limits the forms of clients without a session that are in memory at once.
const maxUnsentForms = 8

// textFields lists the fields of all forms into which users type.
var textFields = []field{
	{Name: "text", Label: "Configuration file"}, {Name: "recipients", Label: "Recipients"}, {Name: "hosts", Label: "Next hops"},
	{Name: "address", Label: "Address"}, {Name: "name", Label: "Name"}, {Name: "why", Label: "Reason"},
}

// unsentForm is the template data of an error page that repeats the text of a submitted form.
type unsentForm struct {
	notice
	Fields []field
	// NeedsLogin is set if the session has ended.
	NeedsLogin bool
}

// typedText returns the text fields that a submitted form has filled in.
func typedText(r *http.Request) (typed []field) {
	_ = r.ParseForm() // a malformed form yields the fields that can be read
	for _, f := range textFields {
		f.Value = strings.Join(r.PostForm[f.Name], "\n")
		if strings.TrimSpace(f.Value) != "" {
			typed = append(typed, f)
		}
	}
	return typed
}

// withUnsentText returns p with the text of the submitted form, if p is an error page that lacks the form.
func withUnsentText(v *pageRequest, p page) page {
	problem, isNotice := p.data.(notice)
	if !isNotice || p.status < http.StatusBadRequest || v.Method != http.MethodPost {
		return p
	}
	if typed := typedText(v.Request); len(typed) > 0 {
		p.name = "unsent"
		p.data = unsentForm{notice: problem, Fields: typed}
	}
	return p
}

// returnUnsentText responds to a form without a session with its text, and reports false if it has none.
func (s *Server) returnUnsentText(w http.ResponseWriter, r *http.Request) bool {
	select {
	case s.unsentForms <- struct{}{}:
		defer func() { <-s.unsentForms }()
	default:
		return false
	}
	main := unsentForm{Fields: typedText(r), NeedsLogin: true}
	if len(main.Fields) == 0 {
		return false
	}
	main.Headline = presenter.NewLine("Your session has ended, so the action was not carried out")
	s.render(w, audience{}, "unsent", http.StatusUnauthorized, layoutData{Title: "Your session has ended", Main: main})
	return true
}

// sessionCheck tells the script whether a form would arrive.
type sessionCheck struct{ auth *auth.Authenticator }

// ServeHTTP responds with the largest size of a form, or with 401 if the session has ended.
func (c sessionCheck) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c.auth.Authenticate(r).IsZero() {
		http.Error(w, "not logged in", http.StatusUnauthorized)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]int{"maxFormBytes": maxFormBytes}) // the client may have disconnected
}
