package webui

import (
	"html"
	"io"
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

// submitText posts a form with one field as the visitor.
func (v *visitor) submitText(path, name, text string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(url.Values{name: {text}, "number": {"7"}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	v.Handler().ServeHTTP(w, r)
	return w
}

// Whatever keeps a form from being carried out, the response has its text.
func TestFailedFormsReturnTheirText(t *testing.T) {
	const text = "password: </textarea>sesame"
	unavailable := &node{found: make([]*api.Search, 1)}
	for _, x := range []struct {
		name, role string
		age        time.Duration
	}{
		{"the cluster is unavailable", auth.RoleAdmin, 0}, {"the role is lacking", auth.RoleViewer, 0}, {"the session has expired", auth.RoleAdmin, 13 * time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := visiting(t, x.role, unavailable.ServeHTTP, nil)
			defer v.cache.shutdown()
			time.Sleep(x.age)
			if hasSession := v.open("/session").Code == http.StatusOK; hasSession != (x.age == 0) {
				t.Errorf("%s: /session reports a session: %t", x.name, hasSession)
			}
			for path, name := range map[string]string{
				"/config/try": "text", "/config/try/unknown": "text", "/config/confirm": "text",
				"/act/hold": "why", "/act/edit": "recipients", "/act/reroute": "hosts", "/site/x.example/suspend": "why",
			} {
				if w := v.submitText(path, name, text); w.Code < http.StatusBadRequest || !strings.Contains(w.Body.String(), html.EscapeString(text)) {
					t.Errorf("%s: POST %s = %d, want an error page with the text:\n%s", x.name, path, w.Code, w.Body)
				}
			}
		})
	}
}

// Only a page of an admin can move a draft to a node, and only that admin gets it back.
func TestMovedDraftNeedsTheHandoverTokenOfAnAdmin(t *testing.T) {
	const origin = "https://n2.example"
	text := strings.Repeat("# secret\n", maxLoginBytes)
	for _, x := range []struct {
		role, origin string
		accepted     bool
	}{{auth.RoleAdmin, origin, true}, {auth.RoleOperator, origin, false}, {auth.RoleAdmin, "https://other.example", false}} {
		v := visiting(t, x.role, func(http.ResponseWriter, *http.Request) {}, nil)
		t.Cleanup(v.cache.shutdown)
		page := httptest.NewRequest(http.MethodGet, origin+"/live", nil)
		page.AddCookie(v.cookies[0])
		draft := strings.NewReader(text)
		r := httptest.NewRequest(http.MethodPost, "/resume/draft", io.MultiReader(strings.NewReader(v.o.Auth.HandoverToken(page)+"\n1h\n"), draft))
		r.Header.Set("Origin", x.origin)
		w := httptest.NewRecorder()
		v.Handler().ServeHTTP(w, r)
		kept := v.previews.latest("lena")
		switch {
		case !x.accepted && (w.Code != http.StatusUnauthorized || kept != nil || draft.Len() == 0):
			t.Errorf("%+v: status %d with %d bytes unread, want 401 before the draft is read", x, w.Code, draft.Len())
		case x.accepted && (kept == nil || kept.draft.Text != text || kept.draft.Since != "1h" || w.Body.String() != kept.editorURL()):
			t.Errorf("%+v: got %d %q, want the draft to be kept and its URL", x, w.Code, w.Body)
		case v.previews.latest("bob") != nil:
			t.Error("another user has the draft")
		}
	}
}

// An open page reports that its user lacks access to it, and does not blame the node.
func TestLiveUpdateReportsLostAccess(t *testing.T) {
	s, _ := sharedUI(t)
	for _, path := range []string{"/", "/cluster", "/app/billing"} {
		part, hasSession := s.renderMain(requestAs("team viewer", http.MethodGet, "/live"), &url.URL{Path: path})
		if !hasSession || !strings.Contains(string(part), "Permission denied") {
			t.Errorf("the update of %s is %q, want the denial", path, part)
		}
	}
}
