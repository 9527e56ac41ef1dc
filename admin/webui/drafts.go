package webui

import (
	"bufio"
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
)

// A draft of a configuration can hold secrets. Outside its page, it therefore exists only in the memory of a node, among the previews.

// latest returns a copy of the user's latest preview or draft, or nil if there is none, or it has expired or been pushed.
func (s *previewStore) latest(by string) *preview {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range slices.Backward(s.all) {
		switch {
		case f.by != by:
		case f.isExpired() || f.pushedNumber != 0:
			return nil
		default:
			return new(*f)
		}
	}
	return nil
}

// keep stores a draft without previewing it, unless it is the user's latest one, and returns its entry.
func (s *previewStore) keep(by string, draft presenter.Draft) *preview {
	if f := s.latest(by); f != nil && f.draft == draft {
		return f
	}
	f := &preview{id: strings.ToLower(rand.Text()), by: by, draft: draft, endedAt: time.Now()}
	if running := s.add(f); running != nil && running.draft == draft {
		return running
	}
	return f
}

// editorURL returns the URL of the configuration page with the draft of f in its editor.
func (f *preview) editorURL() string { return "/config?draft=" + f.id }

// resultURL returns the URL of the page of the preview.
func (f *preview) resultURL() string { return "/config/try/" + f.id }

// draftReceiver stores the draft of a page that is about to move here from another node.
type draftReceiver struct {
	auth     *auth.Authenticator
	previews *previewStore
}

// ServeHTTP responds with the URL of the draft's editor. The body has three parts: a line with the handover token, a line with the
// period to replay, and the text. The token comes first so that a client without a session cannot make the node read a large body.
func (d draftReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := bufio.NewReaderSize(r.Body, maxLoginBytes)
	token, _ := body.ReadSlice('\n') // an incomplete token is invalid
	user := d.auth.HandoverUser(r, strings.TrimSpace(string(token)))
	if !user.HasRole(auth.RoleAdmin) {
		http.Error(w, "not logged in as an admin", http.StatusUnauthorized)
		return
	}
	rest, err := io.ReadAll(body)
	if err != nil {
		http.Error(w, "cannot read the draft: "+err.Error(), http.StatusBadRequest)
		return
	}
	since, text, _ := strings.Cut(string(rest), "\n")
	f := d.previews.keep(user.Name, presenter.Draft{Text: text, Since: since})
	w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	_, _ = io.WriteString(w, f.editorURL()) // the client may have disconnected
}
