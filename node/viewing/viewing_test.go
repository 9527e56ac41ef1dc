package viewing

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"quorumta/internal/admin/webui/access"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
)

// TestSessionCookieIsSecureWithHTTPS also covers a proxy that terminates TLS.
func TestSessionCookieIsSecureWithHTTPS(t *testing.T) {
	for _, x := range []struct {
		value.Web
		secure bool
	}{
		{value.Web{Listen: ":8443"}, true}, {value.Web{Listen: "127.0.0.1:8025", TLS: "off"}, false},
		{value.Web{Listen: "127.0.0.1:8025", TLS: "off", URL: "https://mail.example"}, true},
	} {
		keys := access.NewKeys(func(context.Context, []access.Key) []access.Key { return nil })
		o := sessionOptions(Options{File: &config.File{Hostname: "n1.example", Web: x.Web}, Log: slog.New(slog.DiscardHandler)}, keys, nil)
		o.Revoked, o.Record, o.Entitled = nil, nil, nil // they need a cluster
		authenticator := access.New(o)
		w := httptest.NewRecorder()
		authenticator.LoginWithLink(w, httptest.NewRequest(http.MethodGet, authenticator.LoginLink("lena", access.Viewer), nil))
		if c := w.Result().Cookies(); len(c) != 1 || c[0].Secure != x.secure || !c[0].HttpOnly || c[0].SameSite != http.SameSiteStrictMode {
			t.Errorf("cookies for %+v = %v, want one HttpOnly, SameSite=Strict cookie, Secure only with HTTPS", x.Web, c)
		}
	}
}
