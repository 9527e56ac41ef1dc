package alert

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestProblemsAreGroupedByCause(t *testing.T) {
	on := func(node, name, summary string) api.Alert { return api.Alert{Name: name, Node: node, Summary: summary} }
	down := func(node string, critical bool) api.Alert {
		return api.Alert{Name: nodeDown, Subject: node, Summary: node + " down", Critical: critical}
	}
	site := func(key string) api.Alert {
		return api.Alert{ID: api.SiteProblemID(key), Name: nextHopDown, Subject: key, Summary: "hop down"}
	}
	check := func(hop string) api.Alert {
		return api.Alert{Name: nextHopCheckFails, Subject: hop, Summary: "check " + hop}
	}
	refused := api.Alert{ID: mailFails + "/submission/application/crm", Name: mailFails, Application: "crm", Summary: "refused"}
	quota := func(name string) api.Alert {
		return api.Alert{Name: applicationOverQuota, Application: name, Summary: "quota " + name}
	}
	for _, x := range []struct {
		problems []api.Alert
		want     string
	}{
		{[]api.Alert{
			down("n2", true), down("n3", true), on("n1", shardWithoutLeader, "Shard 1"), on("n1", shardWithoutLeader, "Shard 2"),
			on("n1", nodeNotReady, "not ready"), on("n1", "QuorumtaDiskFull", "full"),
		}, "n2 down|full"},
		{[]api.Alert{down("n4", false), down("n5", false), on("n1", nodeNotReady, "not ready")}, "n4 down|n5 down|not ready"},
		{[]api.Alert{on("n1", "QuorumtaReplicaBehind", "shard 1 lags"), on("n2", "QuorumtaReplicaBehind", "shard 2 lags")}, "shard 1 lags"},
		{[]api.Alert{on("n1", "QuorumtaTableStale", "table a"), on("n1", "QuorumtaTableStale", "table b")}, "table a|table b"},
		{[]api.Alert{on("n1", editRejected, "rejected"), on("n1", editUnapplied, "unapplied")}, "rejected"},
		{[]api.Alert{on("n1", editRejected, "rejected"), on("n2", editUnapplied, "unapplied")}, "rejected|unapplied"},
		{[]api.Alert{site("a:25 smtp try auth=0"), site("a:25 smtp try auth=1"), check("a:25"), check("a:587")}, "hop down|check a:587"},
		{[]api.Alert{refused, quota("crm")}, "quota crm"},
		{[]api.Alert{refused, quota("shop")}, "refused|quota shop"},
	} {
		var got []string
		grouped := 0
		for _, cause := range GroupByCause(x.problems) {
			got = append(got, cause.Summary)
			grouped += len(cause.All)
		}
		if strings.Join(got, "|") != x.want || grouped != len(x.problems) {
			t.Errorf("causes = %q with %d problems, want %q with %d", got, grouped, x.want, len(x.problems))
		}
	}
}
