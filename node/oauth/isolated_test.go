package oauth

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
)

func TestIsolatedNodeRenewsOnlyWithoutRefreshToken(t *testing.T) {
	for grant, renews := range map[string]bool{egress.GrantClientCredentials: true, egress.GrantRefreshToken: false} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			if renews {
				b.server.Secret = "first"
				b.client = egress.OAuthClient{URL: b.client.URL, Grant: grant, ID: "id", SecretFile: b.client.RefreshFile}
			}
			k, stop := b.start("n1", 0)
			b.requireValidToken(k)
			stop()
			b.stop()
			k.o.IsIsolated = func() bool { return true }
			if renews {
				b.requireValidTokenFor(2*life, k)
				b.requests(4, 4)
				return
			}
			time.Sleep(life)
			if _, err := k.Token(t.Context(), "out"); err == nil {
				t.Error("got a token after the last one has expired")
			}
			b.requests(1, 1)
		})
	}
}
