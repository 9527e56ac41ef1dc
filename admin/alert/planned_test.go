package alert

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

// staysWhileReporting is like stays, and keeps the time of n1's report about its first destination current.
func (c *testCluster) staysWhileReporting(d time.Duration, want string) {
	c.t.Helper()
	for range d / time.Second {
		c.reportNow()
		c.stays(time.Second, want)
	}
}

// reportNow sets the time of n1's report about its first destination.
func (c *testCluster) reportNow() {
	x := c.running["n1"].sites[0]
	recent := *x.Recent
	recent.At.Time = time.Now()
	x.Recent = &recent
	c.running["n1"].sites = []api.Site{x}
}

func TestRateLimitPagesOnlyIfNoMailLeaves(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		for range 4 { // it accepts some mail every two minutes
			sites := failingHop("lost", "421 4.4.2 Message submission rate for this client has exceeded the configured limit")
			sites[0].Recent.Limited = true
			sites[0].Recent.Replies[0].IsRateLimit = true
			c.running["n1"].sites, c.running["n2"].sites = sites, workingHop()
			c.deliver(10, "shop", &mailflow.Failure{Reply: sites[0].Recent.Replies[0].Reply, Destination: hopKey, Queued: true})
			c.staysWhileReporting(110*time.Second, "")
			if a := c.first(); a.Name != nextHopLimits || a.Impact != "" || !strings.Contains(a.Action, "messages_per_minute") {
				c.t.Errorf("problem = %+v, want a notice about the limit", a)
			}
		}
		c.wait(3 * time.Minute)
		c.reportNow()
		c.becomes(10*time.Second, nextHopDefers)
	})
}

func TestHangingNextHop(t *testing.T) {
	for _, x := range []struct {
		sessions       int
		othersDeliver  bool
		impact, alerts string
	}{
		{5, false, api.VerdictNotDeliveredTo + hopKey, nextHopDown},
		{1, false, api.VerdictNotDeliveredTo + hopKey, ""},
		{5, true, "", ""},
	} {
		inCluster(t, "n1 n2", func(c *testCluster) {
			sites := workingHop()
			since := api.Time{Time: time.Now()}
			c.wait(10 * time.Second)
			sites[0].Hang = &api.SiteHang{
				Host: "hop.example", Error: "timeout_connect", Sessions: x.sessions, Since: since, NoticedAt: api.Time{Time: time.Now()},
			}
			c.running["n1"].sites = sites
			if x.othersDeliver {
				c.wait(time.Millisecond)
				c.running["n2"].sites = workingHop()
			}
			c.staysWhileReporting(10*time.Second, "")
			var s api.Status
			c.running["n2"].FillStatus(&s)
			if (len(s.Problems) > 0) != (x.impact != "") || (x.impact != "" && s.Problems[0].Impact != x.impact) {
				c.t.Errorf("%+v: problems = %+v", x, s.Problems)
			}
			c.staysWhileReporting(65*time.Second, "") // a slow host may still reply
			c.becomes(25*time.Second, x.alerts)
		})
	}
}

func TestSuspendedNextHopRaisesNoNewAlert(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		c.suspendedHops = []string{hopKey}
		c.running["n1"].sites = failingHop("refused", "connection refused")
		c.stays(3*time.Minute, "")
		c.suspendedHops = nil
		c.becomes(10*time.Second, nextHopDown)
		c.suspendedHops = []string{hopKey}
		c.stays(3*time.Minute, nextHopDown)
	})
}
