package webui

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// Only a confirmed form changes dead letters, and it applies to the selection that was shown.
func TestDeadLetterActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		message := api.Message{ID: "06h9agcppr01frnsjry9", State: "failed", Subject: "<Invoice>", Recipients: []api.Recipient{{Address: "b@y.example"}}}
		var changes []string
		node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var q api.ResendAllRequest
			_ = json.NewDecoder(r.Body).Decode(&q)
			if q.Reason != "" && !q.DryRun {
				changes = append(changes, path.Base(r.URL.Path)+" "+q.Only+" "+q.Query+fmt.Sprint(q.ConfirmedIDs))
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(map[string]any{"total": 2, "matched": 2, "changed": 2, "ids": []string{"a", "b"}, "messages": []api.Message{message}})
		})
		s, in := server(t, nil), httptest.NewRecorder()
		s.o.ClientFor = func(string, api.Permissions) *api.Client { return api.NewInProcessClient(node) }
		s.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, s.o.Auth.LoginLink("lena", auth.RoleOperator), nil))
		send := func(method, url, form string) *httptest.ResponseRecorder {
			r, w := httptest.NewRequest(method, url, strings.NewReader(form)), httptest.NewRecorder()
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			for _, c := range in.Result().Cookies() {
				r.AddCookie(c)
			}
			s.Handler().ServeHTTP(w, r)
			return w
		}
		for _, c := range []struct{ method, url, form, want string }{
			{http.MethodGet, "/dead-letters?q=x", "", "&lt;Invoice&gt;"},
			{http.MethodGet, "/dead-letters?q=x", "", `href="/retained/resend-dead-letters?q=x"`},
			{http.MethodGet, "/retained/resend-dead-letters?q=x", "", "Resend 2 messages?"},
			{http.MethodPost, "/retained/resend-failed", "q=x&ids=a+b", "A reason is required"},
			{http.MethodPost, "/retained/resend-failed", "q=x&ids=a+b&why=fixed", "Resent: 2 messages"},
			{http.MethodPost, "/retained/dismiss", "q=y&why=junk", "Select between 1 and"},
			{http.MethodPost, "/retained/dismiss", "q=z&ids=a+b+c&why=junk", "1 message: <bdi>resent, dismissed or expired"},
		} {
			w := send(c.method, c.url, c.form)
			if to := w.Header().Get("Location"); to != "" {
				w = send(http.MethodGet, to, "")
			}
			if !strings.Contains(w.Body.String(), c.want) {
				t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
			}
		}
		if want := []string{"QueueResendAll failed x[a b]", "DeadLetterDismiss  z[a b c]"}; !slices.Equal(changes, want) {
			t.Errorf("changes = %q, want %q", changes, want)
		}
	})
}
