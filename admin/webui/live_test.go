package webui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/webui/auth"
)

// A page that takes long to render must not look like a dead node, nor be confirmed as current.
func TestSlowPageSendsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server(t, nil)
		s.pages = http.NewServeMux()
		s.pages.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		in := httptest.NewRecorder()
		s.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, s.o.Auth.LoginLink("lena", auth.RoleViewer), nil))
		ctx, cancel := context.WithTimeout(t.Context(), 3*liveInterval+time.Second)
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/live?page=/", nil)
		r.AddCookie(in.Result().Cookies()[0])
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if events := w.Body.String(); strings.Count(events, "event: wait") < 3 || strings.Contains(events, "event: asof") {
			t.Errorf("the events are\n%s\nwant a heartbeat for each interval, and no update", events)
		}
	})
}

func TestFormOfAnEndedSessionSaysThatNothingWasDone(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/act/hold", nil)
	r.Header.Set("Referer", "http://"+r.Host+"/act/hold?id=1")
	w := httptest.NewRecorder()
	server(t, nil).Handler().ServeHTTP(w, r)
	if w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "the action was not carried out") {
		t.Errorf("got %d with\n%s\nwant the login page with a notice", w.Code, w.Body)
	}
}
