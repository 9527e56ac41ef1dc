package rollout

import (
	"strings"
	"testing"

	"quorumta/internal/admin/api"
)

func TestFailureRatesTriggerRollback(t *testing.T) {
	for _, x := range []struct {
		before, foretold float64
		bad, good        int
		back             bool
	}{
		{0, 0, 9, 0, false}, {0, 0, 10, 0, true}, {0, 0, 100, 900, false}, {0, 0, 150, 850, true},
		{0, 0.3, 300, 700, false}, {0, 0.3, 500, 500, true}, // the predicted rate is tolerated
		{0, 1, 10, 0, true}, {0.9, 1, 200, 0, true}, // but not the failure of all mail
		{0.9, 0.9, 20, 0, false}, {0.9, 0.9, 920, 80, false}, // most mail already failed before
	} {
		share := maxFailureRate(x.before, x.foretold)
		refused := outcomes{Refused: x.bad, Taken: x.good}.exceededLimit(api.Shares{Refused: share})
		deferred := outcomes{Undelivered: x.bad, Delivered: x.good}.exceededLimit(api.Shares{Undelivered: share})
		if strings.Contains(refused, "rejected") != x.back || strings.Contains(deferred, "deferred") != x.back {
			t.Errorf("exceededLimit for %+v = %q, %q; want a reason only if back is set", x, refused, deferred)
		}
	}
}
