package sendapi

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/policy/applications"
)

func TestOnlyALocalProxyCanReportHTTPS(t *testing.T) {
	for _, x := range []struct {
		peer, forwarded string
		want            bool
	}{{"127.0.0.1", "https", true}, {"127.0.0.1", "", false}, {"127.0.0.1", "https, http", false}, {"192.0.2.1", "https", false}} {
		r := httptest.NewRequest(http.MethodPost, sendPath, nil)
		r.Header.Set("X-Forwarded-Proto", x.forwarded)
		if got := requestTLS(r, netip.MustParseAddr(x.peer)) != nil; got != x.want {
			t.Errorf("%+v: encrypted = %t", x, got)
		}
	}
}

func TestOnlyALocalProxyCanReportTheClientAddress(t *testing.T) {
	s, err := New(Options{Application: func(string) string { return "shop" }, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		peer, forwarded, want string
		encrypted             bool
	}{{"127.0.0.1", "10.30.0.7", "10.30.0.7", true}, {"127.0.0.1", "", "127.0.0.1", true}, {"192.0.2.1", "127.0.0.1", "192.0.2.1", false}} {
		r := httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil)
		r.RemoteAddr = x.peer + ":1234"
		r.Header.Set("X-Forwarded-For", x.forwarded)
		r.Header.Set("X-Forwarded-Proto", "https")
		var got caller
		record := func(_ http.ResponseWriter, r *http.Request) { got, _ = r.Context().Value(callerKey{}).(caller) }
		s.authenticate(http.HandlerFunc(record)).ServeHTTP(httptest.NewRecorder(), r)
		if got.addr.String() != x.want || (got.tls != nil) != x.encrypted {
			t.Errorf("%+v: address = %s, encrypted = %t", x, got.addr, got.tls != nil)
		}
	}
}

func TestKeyWorksOnlyFromItsNetworks(t *testing.T) {
	onlyFrom := &applications.Networks{Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	entries := applications.NewSet([]*applications.Entry{{Name: "shop", OnlyFrom: onlyFrom}}, nil)
	s, err := New(Options{
		Application: func(string) string { return "shop" }, Entries: func() *applications.Set { return entries },
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	for peer, want := range map[string]int{"192.0.2.1": http.StatusOK, "198.51.100.1": http.StatusForbidden} {
		r := httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil)
		r.RemoteAddr = peer + ":1234"
		w := httptest.NewRecorder()
		s.authenticate(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("a request from %s got %d, want %d", peer, w.Code, want)
		}
	}
}

func TestProxyMustNameTheClientIfANetworkHasASandbox(t *testing.T) {
	for _, x := range []struct {
		path, peer, forwarded string
		hasSandbox, want      bool
	}{
		{sendPath, "127.0.0.1", "", true, false},
		{sendPath + "Batch", "127.0.0.1", "unknown", true, false},
		{sendPath, "127.0.0.1", "", false, true},
		{sendPath, "127.0.0.1", "10.30.0.7", true, true},
		{sendPath, "192.0.2.1", "", true, true},
		{"/v1/MessageShow", "127.0.0.1", "", true, true},
	} {
		refused := ""
		s := &Server{o: Options{
			HidesSandbox: func(netip.Addr) bool { return x.hasSandbox },
			KeyRefused:   func(_ netip.Addr, application, _ string) { refused = application },
		}}
		r := httptest.NewRequest(http.MethodPost, x.path, nil)
		r.RemoteAddr = x.peer + ":1234"
		r.Header.Set("X-Forwarded-For", x.forwarded)
		if err := s.requireClientAddr(r, &caller{application: "shop"}); (err == nil) != x.want {
			t.Errorf("%+v: the error is %v", x, err)
		}
		if (refused == "shop") == x.want {
			t.Errorf("%+v: recorded a rejection for %q", x, refused)
		}
	}
}
