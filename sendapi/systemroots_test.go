package sendapi

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"quorumta/internal/testenv"
)

func TestWebhooksFollowTheSystemBundle(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	other := testenv.NewCA(t)
	system := (&WebhookOptions{Allowed: netip.Addr.IsLoopback}).client()
	pinned := (&WebhookOptions{Allowed: netip.Addr.IsLoopback, Roots: other.Pool()}).client()
	connects := func(client *http.Client) bool {
		response, err := client.Get(server.URL)
		return err == nil && response.Body.Close() == nil && response.ProtoMajor == 2
	}
	install := testenv.SystemCABundle(t)
	for i, trusted := range []bool{false, true, false} {
		install(other.Leaf)
		if trusted {
			install(server.Certificate())
		}
		if got := connects(system); got != trusted {
			t.Errorf("bundle %d: the webhook connects: %t, want %t", i, got, trusted)
		}
		if connects(pinned) {
			t.Errorf("bundle %d overrides api.webhooks.ca", i)
		}
	}
}
