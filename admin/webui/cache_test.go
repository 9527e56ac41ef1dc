package webui

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
)

// visitor is a logged-in user of a web UI whose admin API is a test handler.
type visitor struct {
	*Server
	cookies []*http.Cookie
}

func visiting(t *testing.T, role string, node http.HandlerFunc, sites map[string]*api.Sites) *visitor {
	t.Helper()
	v := loggingIn(t, role, node, sites)
	v.cache.running.Wait() // the queries read options that tests change
	return v
}

// loggingIn is like visiting, but does not wait for the background queries that the login starts.
func loggingIn(t *testing.T, role string, node http.HandlerFunc, sites map[string]*api.Sites) *visitor {
	t.Helper()
	keys := auth.NewKeys(func(context.Context, []auth.Key) []auth.Key { return nil })
	s, err := New(Options{
		Node: "n1", Auth: auth.New(auth.Options{Keys: keys, Log: slog.New(slog.DiscardHandler)}), Keys: keys, Log: slog.New(slog.DiscardHandler),
		PeerURLs: func() map[string]string { return nil }, ClientFor: func(string, api.Permissions) *api.Client { return api.NewInProcessClient(node) },
		Sites: func(_ context.Context, name string) map[string]*api.Sites {
			if sites[name] == nil {
				return map[string]*api.Sites{"n1": {}}
			}
			return map[string]*api.Sites{"n1": sites[name]}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	in := httptest.NewRecorder()
	s.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, s.o.Auth.LoginLink("lena", role), nil))
	return &visitor{s, in.Result().Cookies()}
}

func (v *visitor) open(path string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	v.Handler().ServeHTTP(w, r)
	return w
}

// Other nodes respond slowly under load. The first visitor waits for them once, later visitors do not, and
// outdated results are not shown.
func TestOverviewIsServedFromCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var version atomic.Int64
		v := loggingIn(t, auth.RoleViewer, func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(300 * time.Millisecond)
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(`{"nodes":[{"alive":true,"name":"v` + strconv.FormatInt(version.Add(1), 10) + `"}]}`))
		}, nil)
		defer v.cache.shutdown()
		open := func(minimum, highest time.Duration) string {
			t.Helper()
			start := time.Now()
			w := v.open("/")
			if elapsed := time.Since(start); w.Code != http.StatusOK || elapsed < minimum || elapsed > highest {
				t.Errorf("GET / = %d after %v, want 200 after %v to %v", w.Code, elapsed, minimum, highest)
			}
			return regexp.MustCompile(`>v\d+`).FindString(w.Body.String())
		}
		time.Sleep(200 * time.Millisecond) // the browser follows the login redirect
		open(100*time.Millisecond, 100*time.Millisecond)
		before := open(0, 0)
		time.Sleep(3 * time.Second)
		open(0, 0) // starts a refresh
		time.Sleep(time.Second)
		if now := open(0, 0); now == before || now == "" {
			t.Errorf("node name = %q, then %q, want a refreshed one", before, now)
		}
		time.Sleep(time.Hour)
		open(300*time.Millisecond, 300*time.Millisecond)
	})
}

// After stopping a node, the user is not shown cached results.
func TestStoppingNodeInvalidatesCache(t *testing.T) {
	v := visiting(t, auth.RoleOperator, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{}`))
	}, nil)
	defer v.cache.shutdown()
	v.open("/")
	if w := v.submit(t.Context(), "/node/n1/stop", nil); w.Code != http.StatusSeeOther {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	if len(v.cache.entries) > 0 {
		t.Errorf("the cache has %d entries, want 0", len(v.cache.entries))
	}
}

// A failed query does not remove the previous result while that is still valid.
func TestCachedResultSurvivesFailedRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := visiting(t, auth.RoleViewer, func(http.ResponseWriter, *http.Request) {}, nil)
		defer v.cache.shutdown()
		visit := &pageRequest{Request: httptest.NewRequest(http.MethodGet, "/", nil)}
		fails := false
		query := func() *int {
			return cachedQuery(v.Server, visit, "x", overviewQuery, func(context.Context) (*int, error) {
				if fails {
					return nil, errors.New("no leader")
				}
				return new(int), nil
			})
		}
		if query() == nil {
			t.Error("cached() = nil, want a result")
		}
		fails = true
		for _, x := range []struct {
			after    time.Duration
			reported bool
		}{{2 * time.Second, true}, {2 * time.Second, true}, {2 * time.Second, false}, {time.Hour, false}} {
			time.Sleep(x.after)
			if got := query() != nil; got != x.reported {
				t.Errorf("%v later: cached() has a result: %v, want %v", x.after, got, x.reported)
			}
			synctest.Wait()
		}
	})
}

// A panic in a page, a query or an action affects only that one.
func TestPanicsAreContained(t *testing.T) {
	v := visiting(t, auth.RoleOperator, func(http.ResponseWriter, *http.Request) { panic("no such shard") }, nil)
	defer v.cache.shutdown()
	defer v.bulkJobs.shutdown()
	v.o.Sites = nil // the page of a destination calls it directly
	for path, want := range map[string]string{"/site/x.example": "Internal error", "/cluster": "internal error", "/": "is not responding"} {
		if w := v.open(path); !strings.Contains(w.Body.String(), want) {
			t.Errorf("GET %s = %d %s, want it to contain %q", path, w.Code, w.Body, want)
		}
	}
	work, done := &BulkProgress{Action: "retry", SkippedByReason: map[string]int{}}, make(chan struct{})
	v.bulkJobs.start(work, func() {
		defer close(done)
		v.runAction(&pageRequest{Request: httptest.NewRequest(http.MethodPost, "/", nil)},
			messageActions["retry"], work, []presenter.Pick{{ID: "06h9agcppr01frnsjry9"}})
	})
	<-done
	if work.SkippedByReason[errInternal.Error()] != 1 || !work.Finished {
		t.Errorf("work = %+v, want it finished with one errBroken", work)
	}
}

// A name may be both a domain and a host that also carries mail for other domains.
func TestSuspendFormOffersLikelyScopeFirst(t *testing.T) {
	host := map[string]*api.Sites{
		"mx1.campus.example": {Sites: []api.Site{{Key: "mx1.campus.example:25 smtp try", Hosts: []string{"mx1.campus.example"}}}},
		"discard":            {Sites: []api.Site{{Key: "discard"}}},
	}
	v := visiting(t, auth.RoleOperator, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{}`))
	}, host)
	defer v.cache.shutdown()
	for name, want := range map[string]string{
		"campus.example": "domain site", "mx1.campus.example": "site domain", "192.0.2.14": "",
		"mx1.campus.example:25%20smtp%20try": "", "discard": "", "corp": "domain site",
	} {
		page := v.open("/site/" + name + "/suspend").Body.String()
		got := []string{}
		for _, option := range strings.Split(page, `<option value="`)[1:] {
			if value, _, _ := strings.Cut(option, `"`); value == "site" || value == "domain" {
				got = append(got, value)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("scopes for %s = %q, want %q\n%s", name, got, want, page)
		}
	}
}

// After a user has resumed mail on this node, a node that has not applied that yet does not bring the suspension
// back.
func TestPagesShowThisNodesSuspensions(t *testing.T) {
	v := visiting(t, auth.RoleOperator, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{}`))
	}, nil)
	defer v.cache.shutdown()
	for _, suspendedOn := range []string{"n1", "n2"} {
		v.cache.running.Wait() // background queries read the option
		v.o.Sites = func(context.Context, string) map[string]*api.Sites {
			all := map[string]*api.Sites{"n1": {}, "n2": {}, "n3": nil}
			all[suspendedOn].Suspensions = []api.SiteSuspension{{Subject: "domain", Name: "away.example", By: "lena", Reason: "they move"}}
			return all
		}
		v.cache.invalidate()
		for _, path := range []string{"/site/away.example", "/sites"} {
			if page := v.open(path).Body.String(); strings.Contains(page, "they move") != (suspendedOn == "n1") {
				t.Errorf("%s on n1 is wrong if only %s has the suspension:\n%s", path, suspendedOn, page)
			}
		}
	}
}
