package webui

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// node is a fake admin API that returns its search results in turn and then repeats the last. A nil result
// means that the cluster is unavailable.
type node struct{ found []*api.Search }

// ServeHTTP implements http.Handler.
func (n *node) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	response := n.found[0]
	if len(n.found) > 1 {
		n.found = n.found[1:]
	}
	if response == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(`{"code":"unavailable","message":"no leader"}`))
		return
	}
	_ = json.NewEncoder(w).Encode(response)
}

// server returns a web UI whose admin API returns the given search results.
func server(t *testing.T, found []*api.Search) *Server {
	t.Helper()
	keys := auth.NewKeys(func(context.Context, []auth.Key) []auth.Key { return nil })
	auth := auth.New(auth.Options{Keys: keys, Log: slog.New(slog.DiscardHandler)})
	s, err := New(Options{
		Node: "n1", Auth: auth, Keys: keys, Log: slog.New(slog.DiscardHandler), PeerURLs: func() map[string]string { return nil },
		ClientFor: func(string, api.Permissions) *api.Client { return api.NewInProcessClient(&node{found}) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// opened requests a page as an admin.
func opened(t *testing.T, path string, found ...*api.Search) *httptest.ResponseRecorder {
	t.Helper()
	return getAsAdmin(server(t, found), path)
}

// getAsAdmin logs in to s and requests a page.
func getAsAdmin(s *Server, path string) *httptest.ResponseRecorder {
	in := httptest.NewRecorder()
	s.Handler().ServeHTTP(in, httptest.NewRequest(http.MethodGet, s.o.Auth.LoginLink("lena", auth.RoleAdmin), nil))
	r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	for _, c := range in.Result().Cookies() {
		r.AddCookie(c)
	}
	s.Handler().ServeHTTP(w, r)
	return w
}

// one returns a single deferred message.
func one() []api.Found {
	return []api.Found{{ID: "06h9agcppr01frnsjry9", State: "deferred", From: "a@x.example", To: []string{"b@y.example"}, Recipients: 1}}
}

// Missing data is reported as missing, and a bad request is distinguished from an unavailable cluster.
func TestUnavailableShardsAreReported(t *testing.T) {
	unresponsive := &api.Search{Missing: []string{"shard 2 does not answer: gone"}}
	some := &api.Search{Messages: one(), Missing: unresponsive.Missing}
	for _, x := range []struct {
		path   string
		found  *api.Search
		status int
		want   string
	}{
		{"/messages?q=x", nil, http.StatusServiceUnavailable, "is not responding"},
		{"/messages.csv?q=x", nil, http.StatusServiceUnavailable, "is not responding"},
		{"/act/retry?q=x", nil, http.StatusServiceUnavailable, "is not responding"},
		{"/act/retry", unresponsive, http.StatusBadRequest, "search for the messages first"},
		{"/act/retry?q=x", unresponsive, http.StatusOK, "the search is incomplete"}, {"/act/retry?q=x", some, http.StatusOK, "shard 2 does not answer"},
		{"/messages.csv?q=x", unresponsive, http.StatusOK, "incomplete,shard 2 does not answer"},
	} {
		if w := opened(t, x.path, x.found); w.Code != x.status || !strings.Contains(strings.ToLower(w.Body.String()), x.want) {
			t.Errorf("GET %s with %+v = %d %s, want %d and %q", x.path, x.found, w.Code, w.Body, x.status, x.want)
		}
	}
}

// HSTS would make browsers refuse plain HTTP on every port of the host, including the node's metrics.
func TestHSTSIsNotSent(t *testing.T) {
	s, w := server(t, nil), httptest.NewRecorder()
	s.o.TLS = new(tls.Config)
	if s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/login", nil)); w.Header().Get("Strict-Transport-Security") != "" {
		t.Errorf("headers = %v, want no Strict-Transport-Security", w.Header())
	}
}

// The page adds partial matches, but a program may read the export.
func TestCSVExportOfRejectionsIsExact(t *testing.T) {
	rejections := func(w http.ResponseWriter, r *http.Request) {
		var q api.SearchRequest
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			t.Error(err)
		}
		found := api.Rejections{Rejections: []api.Rejection{{From: "news@bank.example"}}}
		if q.Partial {
			found.Rejections = append(found.Rejections, api.Rejection{From: "news@databank.example"})
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(found)
	}
	admin := http.NewServeMux()
	admin.Handle("/", &node{[]*api.Search{{OnlyRejected: true}}})
	admin.HandleFunc("/v1/RefusalSearch", rejections)
	s := server(t, nil)
	s.o.ClientFor = func(string, api.Permissions) *api.Client { return api.NewInProcessClient(admin) }
	for path, wantPartial := range map[string]bool{"/messages": true, "/messages.csv": false} {
		body := getAsAdmin(s, path+"?q=from:bank.example+is:refused").Body.String()
		if !strings.Contains(body, "news@bank.example") || strings.Contains(body, "databank") != wantPartial {
			t.Errorf("GET %s = %s, want the exact match, and the partial one: %t", path, body, wantPartial)
		}
	}
}

// A slow search returns an empty first page and then continues.
func TestCSVExportHasOneHeaderRow(t *testing.T) {
	w := opened(t, "/messages.csv?q=x", &api.Search{Cursor: "06h9agcppr01frnsjrz0"}, &api.Search{Messages: one(), Cursor: "06h9agcppr01frnsjry9"}, nil)
	rows := strings.Split(strings.TrimSpace(w.Body.String()), "\n")
	if len(rows) != 3 || !strings.HasPrefix(rows[0], "\ufeffid,") ||
		!strings.HasPrefix(rows[1], "06h9agcppr01frnsjry9,") || !strings.HasPrefix(rows[2], "incomplete,") {
		t.Errorf("CSV rows = %q, want the header, one message and an incomplete row", rows)
	}
}

// A crafted link to a confirmation page cannot point its buttons at another site.
func TestForeignBackURLIsIgnored(t *testing.T) {
	if w := opened(t, "/act/retry?q=x&back=https://evil.example/", &api.Search{Messages: one()}); w.Code != http.StatusOK ||
		strings.Contains(w.Body.String(), "evil") {
		t.Errorf("GET with a foreign back URL = %d %s, want 200 without that URL", w.Code, w.Body)
	}
}

// A client that has not logged in cannot make the node buffer a large form.
func TestOversizedLoginFormIsRejected(t *testing.T) {
	h := server(t, nil).Handler()
	for _, announced := range []bool{true, false} {
		read := 0
		r := httptest.NewRequest(http.MethodPost,
			"/login", io.TeeReader(strings.NewReader("password="+strings.Repeat("x", maxFormBytes)), writer(func(b []byte) { read += len(b) })))
		if announced {
			r.ContentLength = maxFormBytes
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code == http.StatusOK || read > 2*maxLoginBytes {
			t.Errorf("Content-Length set %t: got %d after reading %d bytes, want an early rejection", announced, w.Code, read)
		}
	}
}

// writer adapts a function to io.Writer.
type writer func([]byte)

func (w writer) Write(b []byte) (int, error) {
	w(b)
	return len(b), nil
}

// crowd is a listener that delivers twice as many connections as are allowed.
type crowd struct {
	arrived int
	open    atomic.Int32
	full    chan struct{}
	closed  context.Context
	close   context.CancelFunc
}

// guest is a connection that is counted while it is open.
type guest struct {
	net.Conn
	leave func()
}

func (g *guest) Close() error {
	g.leave()
	return g.Conn.Close()
}

// Accept implements net.Listener.
func (c *crowd) Accept() (net.Conn, error) {
	if c.arrived == 2*MaxConnections {
		close(c.full)
		<-c.closed.Done()
		return nil, net.ErrClosed
	}
	c.arrived++
	c.open.Add(1)
	current, remote := net.Pipe()
	context.AfterFunc(c.closed, func() { _ = remote.Close() })
	return &guest{current, sync.OnceFunc(func() { c.open.Add(-1) })}, nil
}

// Close implements net.Listener.
func (c *crowd) Close() error {
	c.close()
	return nil
}

// Addr implements net.Listener.
func (*crowd) Addr() net.Addr { return &net.TCPAddr{} }

func TestConnectionsHaveALimit(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	c := &crowd{full: make(chan struct{})}
	c.closed, c.close = context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server(t, nil).Serve(ctx, c) }()
	<-c.full
	if open := c.open.Load(); open == 0 || open > MaxConnections {
		t.Errorf("%d connections are open, want between 1 and MostConnections", open)
	}
	end()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// Background queries end with the server, because the node closes its store afterward.
func TestNoQueriesRunAfterShutdown(t *testing.T) {
	s, queried, ended := server(t, nil), make(chan struct{}), false
	v := &pageRequest{Request: httptest.NewRequest(http.MethodGet, "/", nil)}
	cachedQuery(s, v, "slow", slowQuery, func(ctx context.Context) (*int, error) {
		close(queried)
		<-ctx.Done()
		ended = true
		return nil, ctx.Err()
	})
	<-queried
	ctx, end := context.WithCancel(t.Context())
	end()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Serve(ctx, l); err != nil || !ended {
		t.Errorf("Serve() = %v, want nil after the background query has ended", err)
	}
	cachedQuery(s, v, "new", slowQuery, func(context.Context) (*int, error) {
		t.Error("a query started after shutdown")
		return nil, nil
	})
}

// broken is a listener that has failed.
type broken struct{ crowd }

// Accept implements net.Listener.
func (*broken) Accept() (net.Conn, error) { return nil, errors.New("broken") }

// Close implements net.Listener.
func (*broken) Close() error { return nil }

func TestServeReturnsListenerError(t *testing.T) {
	ended := make(chan error, 1)
	go func() { ended <- server(t, nil).Serve(t.Context(), &broken{}) }()
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "broken") {
			t.Errorf("Serve() = %v, want the listener's error", err)
		}
	case <-time.After(time.Minute):
		t.Error("Serve did not return after its listener failed")
	}
}

func TestADomainWithoutMailHasAPage(t *testing.T) {
	if to := opened(t, "/sites?name=+@Campus.example.").Header().Get("Location"); to != "/site/campus.example" {
		t.Errorf("Location = %q, want /site/campus.example", to)
	}
}

func TestPartialMatchesAreChangedOnlyOnRequest(t *testing.T) {
	page := opened(t, "/messages?q=harbour", &api.Search{}, &api.Search{Messages: one(), Cursor: string(one()[0].ID)}, &api.Search{}).Body.String()
	for text, want := range map[string]bool{
		"At least 1 partial match": true, "b@y.example": true, "searched only in mail accepted": true,
		`"/act?q=harbour"`: false, `"/act?q=harbour&amp;partial=1"`: true, `value="` + string(storyID) + `~"`: true,
	} {
		if strings.Contains(page, text) != want {
			t.Errorf("the page contains %q = %t, want %t:\n%s", text, !want, want, page)
		}
	}
}

func TestEmptySearchOffersShorterOnesAndShowsItsPeriod(t *testing.T) {
	found := &api.Search{Interpretation: []string{"accepted on 2027-01-01", `subject or reply with "jose"`, `subject or reply with "garcia"`}}
	page := opened(t, "/messages?q=yesterday+jose+garcia", found).Body.String()
	for _, want := range []string{">yesterday garcia</bdi></a> or <a", "selected>yesterday<"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s:\n%s", want, page)
		}
	}
}

func TestPagesWarnWithoutQuorum(t *testing.T) {
	for _, stale := range []bool{false, true} {
		s := server(t, []*api.Search{{Messages: one()}})
		s.o.IsStale = func() bool { return stale }
		if body := getAsAdmin(s, "/messages?q=x").Body.String(); strings.Contains(body, "the current state is unknown") != stale {
			t.Errorf("stale %t: the page is\n%s", stale, body)
		}
	}
}
