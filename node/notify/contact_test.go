package notify

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestContactLearnsOnlyOfItsApplication(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.stop(testNodes...)
		c.channel = destination{channel: "application:shop", application: "shop"}
		c.start(testNodes...)
		rival := warning("rival is over its quota")
		rival.Application = "rival"
		c.setAlerts(rival, critical("a node is down"))
		c.expect()

		failing := api.Alert{
			ID: "QuorumtaMailFails/delivery/router/partners", Name: "QuorumtaMailFails", Application: "shop", Critical: true,
			Summary: "Mail through router partners fails (7 of the last 9)", Impact: "Mail fails", Reply: "550 5.7.1 no", Count: 7,
		}
		c.setAlerts(rival, failing)
		const summary = "Mail of application shop is not being delivered (7 failed): 550 5.7.1 no"
		c.expect("CRITICAL: " + summary)

		failing.Application = ""
		failing.Reply = "554 5.2.2 rival is blocked"
		failing.Revision++
		c.setAlerts(rival, failing)
		c.expect()
		c.setAlerts(rival)
		c.expect("RESOLVED: " + summary)
	})
}

func TestFooterForAContactOmitsTheClusterState(t *testing.T) {
	m := newNotification(origin{application: "shop"}, []alertChange{{alert: warning("a")}}, 1, time.Now())
	if !strings.Contains(m.Text, "quorumta app show shop") || strings.Contains(m.Text, "Active alerts") {
		t.Errorf("the text is:\n%s", m.Text)
	}
}
