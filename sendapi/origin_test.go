package sendapi

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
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
