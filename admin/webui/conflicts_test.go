package webui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// What another operator has changed since the form was opened is reported and left alone.
func TestConcurrentChangesAreNotOverwritten(t *testing.T) {
	const before, since = "06h9agcppr01frnsjry9", "06h9agcppr01frnsjry8"
	seen := time.Now().Truncate(time.Second)
	times := map[string]time.Time{before: seen.Add(-time.Second), since: seen.Add(time.Second)}
	var records atomic.Int64
	s := server(t, nil)
	s.o.ClientFor = func(string, api.Permissions) *api.Client {
		return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var q struct{ ID string }
			_ = json.NewDecoder(r.Body).Decode(&q)
			w.Header().Set("Content-Type", "application/json")
			if strings.HasSuffix(r.URL.Path, "QueueAct") || strings.HasSuffix(r.URL.Path, "SiteOrder") {
				records.Add(1)
			}
			_ = json.NewEncoder(w).Encode(api.ShowResponse{History: []api.Event{{Event: "released", By: "tom", At: api.Time{Time: times[q.ID]}}}})
		}))
	}
	s.o.Sites = func(context.Context, string) map[string]*api.Sites {
		return map[string]*api.Sites{
			"n1": {Suspensions: []api.SiteSuspension{{Subject: "domain", Name: "x.example", By: "tom", At: api.Time{Time: times[since]}}}},
		}
	}
	in := httptest.NewRecorder()
	s.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, s.o.Auth.LoginLink("lena", auth.RoleAdmin), nil))
	send := func(method, path string) *httptest.ResponseRecorder {
		form := url.Values{"ids": {before + " " + since}, "why": {"junk"}, "seen": {seen.Format(time.RFC3339Nano)}}
		r, w := httptest.NewRequest(method, path, strings.NewReader(form.Encode())), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.AddCookie(in.Result().Cookies()[0])
		s.Handler().ServeHTTP(w, r)
		return w
	}
	done := send(http.MethodPost, "/act/remove").Header().Get("Location")
	s.bulkJobs.running.Wait()
	if page := send(http.MethodGet, done).Body.String(); !strings.Contains(page, "Removed: 1 message") ||
		!strings.Contains(page, "after you opened the form (released by tom)") {
		t.Errorf("result page = %s, want 1 message removed and the other reported as released by tom", page)
	}
	if w := send(http.MethodPost, "/site/x.example/resume"); w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "tom suspended") {
		t.Errorf("POST resume = %d %s, want 409 naming tom", w.Code, w.Body)
	}
	if records.Load() != 1 {
		t.Errorf("%d actions reached the API, want 1", records.Load())
	}
}
