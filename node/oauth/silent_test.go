package oauth

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
)

func TestSilentNodeSpendsNoRefreshToken(t *testing.T) {
	for _, grant := range []string{egress.GrantClientCredentials, egress.GrantRefreshToken} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			if grant == egress.GrantClientCredentials {
				b.server.Secret = "first"
				b.client = egress.OAuthClient{URL: b.client.URL, Grant: grant, ID: "id", SecretFile: b.client.RefreshFile}
			}
			k, stop := b.start("n1", 0)
			b.requireValidToken(k)
			stop()

			var used atomic.Bool
			k.o.IsSilent = func() bool { return !used.Load() }
			b.run(k.Run)
			b.requireValidToken(k)
			time.Sleep(2 * life)
			if grant == egress.GrantRefreshToken {
				if _, err := k.Token(t.Context(), "out"); !errors.Is(err, errPaused) {
					t.Errorf("Token() = %v, want errPaused", err)
				}
				b.requests(1, 1)
				used.Store(true)
			}
			b.requireValidToken(k)
		})
	}
}
