package counting

import (
	"log/slog"
	"net/netip"
	"testing"

	"quorumta/internal/security/login/lockout"
)

// Without a record of successful logins, the limit applies to every account at the address.
func TestGuardedLimitsFailedLoginsWithoutExemptions(t *testing.T) {
	r := newTestServer(t, load(t, t.TempDir(), toAll+"rates: [{name: guessing, per: client.ip, failed_logins: 5/1h}]\n"))
	g := Guarded(anyUserBackend{}, r.policy.Rates, new(lockout.Table), nil, slog.New(slog.DiscardHandler))
	client := netip.MustParseAddr("192.0.2.1")
	g.Tried(t.Context(), client, "erp", true)
	for failures := range 6 {
		if lockedOut, err := g.Barred(t.Context(), client, "erp"); err != nil || lockedOut != (failures == 5) {
			t.Errorf("Barred after %d failed logins = %v, %v; want %v", failures, lockedOut, err, failures == 5)
		}
		g.Tried(t.Context(), client, "wiki", false)
	}
}
