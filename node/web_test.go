package node

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"quorumta/admin"
	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/config/value"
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
		keys := auth.NewKeys(func(context.Context, []auth.Key) []auth.Key { return nil })
		o := sessionOptions(webOptions{
			Admin: new(admin.Server), File: &config.File{Hostname: "n1.example", Web: x.Web}, Log: slog.New(slog.DiscardHandler),
		}, keys)
		o.Revoked, o.Record, o.HasAccess = nil, nil, nil // they need a cluster
		authenticator := auth.New(o)
		w := httptest.NewRecorder()
		authenticator.LoginWithLink(w, httptest.NewRequest(http.MethodGet, authenticator.LoginLink("lena", auth.RoleViewer), nil))
		if c := w.Result().Cookies(); len(c) != 1 || c[0].Secure != x.secure || !c[0].HttpOnly || c[0].SameSite != http.SameSiteStrictMode {
			t.Errorf("cookies for %+v = %v, want one HttpOnly, SameSite=Strict cookie, Secure only with HTTPS", x.Web, c)
		}
	}
}
