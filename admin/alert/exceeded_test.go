package alert

import (
	"testing"
	"testing/synctest"
	"time"
)

// A limit counts as exceeded until the mail fits, or until an operator lifts it if that time is unknown.
func TestExceededLimitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewActivity()
		a.RecordAccepted("quiet", "", "192.0.2.1")
		a.RecordRateLimited("shop", Failure{Rate: "hourly", RetryAt: time.Now().Add(time.Hour)})
		a.RecordRateLimited("crm", Failure{Rate: "closed"})
		expect := func(when string, want map[string]bool) {
			t.Helper()
			for _, name := range []string{"quiet", "unseen", "shop", "crm"} {
				if got := a.ExceededLimit(name); (got != nil) != want[name] {
					t.Errorf("%s: ExceededLimit(%s) = %+v, want one: %t", when, name, got, want[name])
				}
			}
		}
		time.Sleep(59 * time.Minute)
		expect("within the period", map[string]bool{"shop": true, "crm": true})
		time.Sleep(time.Minute)
		expect("after the period", map[string]bool{"crm": true})
		a.ClearQuotaAlerts(func(string, Failure) bool { return true })
		expect("after a reset", nil)
	})
}
