package webui

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// An action that outlasts its request continues, and its result is available on any node.
func TestLongActionProgressIsVisibleOnAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		slow := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			<-release
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(`{}`))
		})
		keys := auth.NewKeys(func(context.Context, []auth.Key) []auth.Key { return nil })
		o := Options{
			Auth: auth.New(auth.Options{Keys: keys, Log: slog.New(slog.DiscardHandler)}), Keys: keys, Log: slog.New(slog.DiscardHandler),
			PeerURLs: func() map[string]string { return nil }, ClientFor: func(string, api.Permissions) *api.Client { return api.NewInProcessClient(slow) },
		}
		var current *Server
		open := func(node string) *Server {
			o.Node = node
			s, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		o.BulkProgress = func(_ context.Context, node, id string) (*BulkProgress, error) {
			if node != "n1" {
				return nil, errors.New("gone")
			}
			return current.BulkProgress(id), nil
		}
		current = open("n1")
		remote := open("n2")
		in := httptest.NewRecorder()
		current.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, o.Auth.LoginLink("lena", auth.RoleOperator), nil))
		query := func(s *Server, method, path string, form url.Values) *httptest.ResponseRecorder {
			r, w := httptest.NewRequest(method, path, strings.NewReader(form.Encode())), httptest.NewRecorder()
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			for _, c := range in.Result().Cookies() {
				r.AddCookie(c)
			}
			s.Handler().ServeHTTP(w, r)
			return w
		}
		start := time.Now()
		w := query(current, http.MethodPost, "/act/retry", url.Values{"ids": {"06h9agcppr01frnsjry9 06h9agcppr01frnsjry8"}, "back": {"/messages?q=x"}})
		at := w.Header().Get("Location")
		if w.Code != http.StatusSeeOther || !strings.HasPrefix(at, "/done/n1/") || time.Since(start) > 10*time.Second {
			t.Fatalf("POST /act/retry = %d to %s after %v, want a prompt redirect to the progress page: %s", w.Code, at, time.Since(start), w.Body)
		}
		for _, s := range []*Server{current, remote} {
			if w := query(s, http.MethodGet, at, nil); !strings.Contains(w.Body.String(), "Retried so far: 0 of 2 messages") ||
				!strings.Contains(w.Body.String(), `http-equiv="refresh"`) {
				t.Errorf("progress page on %s = %d %s, want 0 of 2 done and a refresh", s.o.Node, w.Code, w.Body)
			}
		}
		close(release)
		synctest.Wait()
		for _, s := range []*Server{current, remote} {
			if w := query(s, http.MethodGet, at, nil); !strings.Contains(w.Body.String(), "Retried: 2 messages") ||
				strings.Contains(w.Body.String(), `http-equiv="refresh"`) {
				t.Errorf("result page on %s = %d %s, want 2 done and no refresh", s.o.Node, w.Code, w.Body)
			}
			body := query(s, http.MethodGet, at, nil).Body.String()
			if strings.Count(body, "/06h9agcppr01frnsjry") != 2 || strings.Contains(body, "View messages") {
				t.Errorf("result page on %s = %s, want links to both messages, which the search may not find again", s.o.Node, body)
			}
		}
		for path, status := range map[string]int{"/done/n1/x": http.StatusNotFound, "/done/n3/x": http.StatusServiceUnavailable} {
			if w := query(current, http.MethodGet, path, nil); w.Code != status || strings.Contains(w.Body.String(), "<h1>n3") {
				t.Errorf("GET %s = %d %s, want %d", path, w.Code, w.Body, status)
			}
		}
	})
}
