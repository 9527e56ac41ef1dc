package rollout

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestFailureRatesTriggerRollback(t *testing.T) {
	for _, x := range []struct {
		before, predicted float64
		bad, good         int
		back              bool
	}{
		{0, 0, 9, 0, false}, {0, 0, 10, 0, true}, {0, 0, 100, 900, false}, {0, 0, 150, 850, true},
		{0, 0.3, 300, 700, false}, {0, 0.3, 500, 500, true}, // the predicted rate is tolerated
		{0, 1, 10, 0, true}, {0.9, 1, 200, 0, true}, // but not the failure of all mail
		{0.9, 0.9, 20, 0, false}, {0.9, 0.9, 920, 80, false}, // most mail already failed before
	} {
		share := maxFailureRate(x.before, x.predicted)
		refused := outcomeCounts{Rejected: x.bad, Accepted: x.good}.exceededLimit(api.FailureRatios{Rejected: share})
		deferred := outcomeCounts{Undelivered: x.bad, Delivered: x.good}.exceededLimit(api.FailureRatios{Undelivered: share})
		if strings.Contains(refused, "rejected") != x.back || strings.Contains(deferred, "deferred") != x.back {
			t.Errorf("exceededLimit for %+v = %q, %q; want a reason only if back is set", x, refused, deferred)
		}
	}
}

func TestRollbackReasonNamesLogins(t *testing.T) {
	for want, o := range map[string]outcomeCounts{
		"12 of 15 recipients were rejected, above":                                     {Rejected: 12, Accepted: 3},
		"12 logins failed, a failure rate of 80%, above":                               {Rejected: 12, FailedLogins: 12, Accepted: 3},
		"1 login failed and 11 of 14 recipients were rejected, a failure rate of 80%,": {Rejected: 12, FailedLogins: 1, Accepted: 3},
	} {
		var sum outcomeCounts
		sum.add(o)
		if got := sum.exceededLimit(api.FailureRatios{Rejected: failureRateMargin}); !strings.HasPrefix(got, want) {
			t.Errorf("reason for %+v = %q, want %q", o, got, want)
		}
	}
}
