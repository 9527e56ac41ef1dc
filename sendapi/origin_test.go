package sendapi

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"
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
