package viewing

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"quorumta/internal/admin/webui/access"
	"quorumta/internal/config"
)

// TestSessionCookieIsSecureWithHTTPS also covers a proxy that terminates TLS.
func TestSessionCookieIsSecureWithHTTPS(t *testing.T) {
	for _, x := range []struct {
		config.View
		secure bool
	}{
		{config.View{Listen: ":8443"}, true}, {config.View{Listen: "127.0.0.1:8025", TLS: "off"}, false},
		{config.View{Listen: "127.0.0.1:8025", TLS: "off", URL: "https://mail.example"}, true},
	} {
		keys := access.NewKeys(func(context.Context, []access.Key) []access.Key { return nil })
		door, err := newAuthenticator(Options{File: &config.File{Hostname: "n1.example", View: x.View}, Log: slog.New(slog.DiscardHandler)}, keys)
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		door.Enter(w, httptest.NewRequest(http.MethodGet, door.Link("lena", access.Look), nil))
		if c := w.Result().Cookies(); len(c) != 1 || c[0].Secure != x.secure || !c[0].HttpOnly || c[0].SameSite != http.SameSiteStrictMode {
			t.Errorf("cookies for %+v = %v, want one HttpOnly, SameSite=Strict cookie, Secure only with HTTPS", x.View, c)
		}
	}
}
