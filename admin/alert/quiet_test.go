package alert

import (
	"fmt"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/telemetry/mailflow"
)

// addResults spreads the results of six messages to different domains over the nodes. They end at the given time.
func (c *testCluster) addResults(sender string, end time.Time, interval time.Duration, failure *mailflow.Failure) {
	for i := range 6 {
		at := end.Add(time.Duration(i-5) * interval)
		to := mail.Address{Local: "user", Domain: fmt.Sprint("domain", i)}
		c.running[c.names[i%len(c.names)]].o.Flow.Add(mailflow.Result{
			Sender: sender, Router: "smarthost", Domain: to.Domain, Message: fmt.Sprint(sender, at), To: to, Failure: failure,
		}, at)
	}
}

// refuse makes the smarthost refuse the mail of one sender, while no other has any.
func (c *testCluster) refuse(sender string, f mailflow.Failure) {
	c.wait(time.Second)
	f.Destination = hopKey
	c.addResults(sender, time.Now(), time.Millisecond, &f)
	c.running["n1"].sites = failingHop(f.Error, f.Reply)
	c.running["n1"].sites[0].Recent.Refusing = true
}

func TestOutageIsReportedAsPromptlyAfterAQuietPeriod(t *testing.T) {
	for _, quiet := range []time.Duration{0, time.Hour, 64 * time.Hour, 31 * 24 * time.Hour} {
		for _, sender := range []string{"known", "new"} {
			t.Run(fmt.Sprint(quiet, "/", sender), func(t *testing.T) {
				inCluster(t, "n1 n2 n3", func(c *testCluster) {
					evening := time.Now().Add(-quiet - 6*time.Second)
					c.addResults("known", evening, time.Second, nil)
					c.addResults("other", evening, time.Second, nil)
					c.addResults("other", time.Now(), time.Second, nil)
					c.refuse(sender, mailflow.Failure{Error: "content", Reply: "554 5.7.1 Account suspended"})
					c.stays(refusalDelay-2*time.Second, "")
					c.becomes(2*time.Second, nextHopRefuses)
					c.stays(2*time.Minute, nextHopRefuses)
				})
			})
		}
	}
}

func TestRareMailDelaysOnlyAFailureThatMayBeTheSenders(t *testing.T) {
	for failure, want := range map[mailflow.Failure]string{
		{Error: "auth_failed", Reply: "535 5.7.8 No"}:                nextHopRefuses,
		{Error: "recipient", Reply: "554 5.7.1 No", AnySender: true}: nextHopRefuses,
		{Error: "recipient", Reply: "554 5.7.1 No"}:                  "",
	} {
		inCluster(t, "n1 n2 n3", func(c *testCluster) {
			c.addResults("other", time.Now(), 3*time.Minute, nil)
			c.refuse("shop", failure)
			c.becomes(refusalDelay, want)
			c.stays(2*time.Minute, want)
		})
	}
}
