package webui

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// unlimitedOnly is in every response that only users without a limit may see.
const unlimitedOnly = "classified"

// sampleAPI returns an admin API that has one deferred message of the application shop.
func sampleAPI(p api.Permissions) http.HandlerFunc {
	now, name := api.Time{Time: time.Now()}, "shop"
	if p.HasRole(auth.RoleViewer) {
		name = unlimitedOnly
	}
	id := one()[0].ID
	responses := map[string]any{
		"/v1/MessageSearch": api.Search{Messages: one()},
		"/v1/QueueShow": api.ShowResponse{
			Message: &api.Message{ID: id, Recipients: []api.Recipient{{Address: "b@y.example", State: "pending"}}},
			History: []api.Event{
				{Event: "accepted", ID: id, At: now, Acceptance: &api.Acceptance{From: "a@x.example", To: []string{"b@y.example"}, Owner: "shop"}},
			},
		},
		"/v1/ChartShow": api.Chart{StepSeconds: 3600, AsOf: now, Points: []api.ChartPoint{{At: now}}},
		"/v1/TopList":   api.TopResponse{Rows: []api.TopRow{{Name: name}}},
		"/v1/ApplicationList": api.ApplicationList{Applications: []api.ApplicationStatus{{
			Name: "shop", Suppressed: new(200),
			ApplicationDetails: &api.ApplicationDetails{SuppressedRecipients: []api.Suppression{{Address: "max+1@y.example"}}},
		}}},
		"/v1/ClusterStatus": api.Status{Nodes: []api.Node{{Name: "n1", Alive: true}, {Name: "n2", Alive: true}}},
	}
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if responses[r.URL.Path] == nil {
			_, _ = w.Write([]byte("{}"))
			return
		}
		_ = json.NewEncoder(w).Encode(responses[r.URL.Path])
	}
}

// users holds the permissions of the test users, by the name in their certificates.
var users = map[string]api.Permissions{
	"admin": {Role: auth.RoleAdmin}, "operator": {Role: auth.RoleOperator}, "viewer": {Role: auth.RoleViewer},
	"team viewer": {View: []string{"shop"}}, "team operator": {Operate: []string{"shop"}},
	"viewer and team operator": {Role: auth.RoleViewer, Operate: []string{"shop"}},
	"operator of another team": {View: []string{"shop"}, Operate: []string{"billing"}},
}

// sharedUI returns a web UI for the test users, and a function that sends a request as one of them.
func sharedUI(t *testing.T) (*Server, func(user, method, path string) *httptest.ResponseRecorder) {
	t.Helper()
	return sharedUIFor(t, users)
}

// sharedUIFor is like sharedUI for other users.
func sharedUIFor(t *testing.T, users map[string]api.Permissions) (*Server, func(user, method, path string) *httptest.ResponseRecorder) {
	t.Helper()
	keys, log := auth.NewKeys(func(context.Context, []auth.Key) []auth.Key { return nil }), slog.New(slog.DiscardHandler)
	s, err := New(Options{
		Node: "n1", Keys: keys, Log: log, PeerURLs: func() map[string]string { return nil },
		Auth: auth.New(auth.Options{
			Keys: keys, Log: log, PermissionsOf: func(c *x509.Certificate) api.Permissions { return users[c.Subject.CommonName] },
		}),
		ClientFor: func(_ string, p api.Permissions) *api.Client { return api.NewInProcessClient(sampleAPI(p)) },
		Sites: func(context.Context, string) map[string]*api.Sites {
			return map[string]*api.Sites{"n1": {Suspensions: []api.SiteSuspension{{Subject: "login", Name: unlimitedOnly}}}}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.cache.shutdown)
	return s, func(user, method, path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, requestAs(user, method, path))
		return w
	}
}

// requestAs returns a request with the certificate of a test user.
func requestAs(user, method, path string) *http.Request {
	cert := &x509.Certificate{}
	cert.Subject.CommonName = user
	r := httptest.NewRequest(method, path, nil)
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}, VerifiedChains: [][]*x509.Certificate{{cert}}}
	return r
}

// Every user follows every link. No page is denied, and a limited user never gets what others have put in the cache.
func TestUsersSeeOnlyLinksThatTheyMayFollow(t *testing.T) {
	_, send := sharedUI(t)
	link := regexp.MustCompile(`(?:href|action)="(/[^"]*)"`)
	searchQuery := regexp.MustCompile(`\bq=[^&]*`)
	message := "/message/" + string(one()[0].ID)
	for _, user := range []string{"admin", "operator", "viewer", "viewer and team operator", "team viewer", "team operator", "operator of another team"} {
		seen := map[string]bool{}
		followed := map[string]bool{} // without the search query, on which no permission depends
		for todo := []string{"/messages"}; len(todo) > 0; todo = todo[1:] {
			w := send(user, http.MethodGet, todo[0])
			if w.Code == http.StatusForbidden || w.Code == http.StatusInternalServerError {
				t.Errorf("%s: GET %s = %d", user, todo[0], w.Code)
			}
			if users[user].Role == "" && strings.Contains(w.Body.String(), unlimitedOnly) {
				t.Errorf("%s: %s shows data of other applications", user, todo[0])
			}
			for _, m := range link.FindAllStringSubmatch(w.Body.String(), -1) {
				to := html.UnescapeString(m[1])
				seen[to] = true
				if key := searchQuery.ReplaceAllString(to, "q="); !followed[key] && !strings.HasPrefix(to, "/look/") {
					followed[key] = true
					todo = append(todo, to)
				}
			}
		}
		operator := users[user].HasRole(auth.RoleOperator)
		for to, want := range map[string]bool{
			"/app/shop": true, "/app/shop/suppressions": true, "/app/shop/pause": operator || strings.HasSuffix(user, "team operator"),
			"/app/shop/lift?address=max%2b1%40y.example": operator,
			message: true, "/charts": true, "/cluster": users[user].Role != "", "/config": user == "admin",
			"/act/hold?id=" + string(one()[0].ID): operator || strings.HasSuffix(user, "team operator"), "/act/reroute?id=" + string(one()[0].ID): operator,
		} {
			if seen[to] != want {
				t.Errorf("%s: a link to %s is offered: %t, want %t", user, to, seen[to], want)
			}
		}
	}
}

func TestRoutesAreClosedToLimitedUsersByDefault(t *testing.T) {
	s, send := sharedUI(t)
	for pattern, r := range s.routes {
		if r.admitsLimited != nil || pattern == "GET /{$}" {
			continue
		}
		method, path, _ := strings.Cut(regexp.MustCompile(`{\w+}`).ReplaceAllString(pattern, "x"), " ")
		if w := send("team operator", method, path); w.Code != http.StatusForbidden {
			t.Errorf("%s %s = %d, want 403", method, path, w.Code)
		}
	}
	for user, want := range map[string]string{"team viewer": "/app/shop", "operator of another team": "/apps"} {
		if to := send(user, http.MethodGet, "/").Header().Get("Location"); to != want {
			t.Errorf("the overview redirects the %s to %q, want %s", user, to, want)
		}
	}
	for _, path := range []string{"/app/billing", "/app/billing/suppressions", "/app/billing/pause", "/app/billing/resume"} {
		if w := send("team operator", http.MethodGet, path); w.Code != http.StatusForbidden {
			t.Errorf("GET %s = %d for another team, want 403", path, w.Code)
		}
	}
}

func TestMessagesPageOpensWithLatestMail(t *testing.T) {
	if text := opened(t, "/messages", &api.Search{Messages: one()}).Body.String(); !strings.Contains(text, "Latest mail") ||
		!strings.Contains(text, "b@y.example") {
		t.Errorf("GET /messages = %s, want the latest mail", text)
	}
	const want = "/messages?q=invoice+to%3Ab%40y.example+is%3Aheld"
	if to := opened(t, "/messages?from=&to=b@y.example+&application=&is=held&since=&q=invoice").Header().Get("Location"); to != want {
		t.Errorf("the form redirects to %s, want %s", to, want)
	}
}

// The web UI names its actions as their procedures do, and offers each of them.
func TestActionsMatchTheirProcedures(t *testing.T) {
	wording := admin.AuditWording()
	for name, action := range messageActions {
		if wording[action.command] == "" || !slices.Contains(actionOrder, name) {
			t.Errorf("the action %s is missing from actionOrder, or no procedure words its command %q", name, action.command)
		}
	}
	for name, action := range retainedActions {
		if wording[action.command] == "" {
			t.Errorf("no procedure words the command %q of the action %s", action.command, name)
		}
	}
}
