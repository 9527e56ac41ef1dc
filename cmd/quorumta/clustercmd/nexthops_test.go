package clustercmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

func TestStatusLeadsWithNodesNextHopsAndCertificate(t *testing.T) {
	inYear := func(year int) api.Time { return api.Time{Time: time.Date(year, 3, 1, 12, 0, 0, 0, time.UTC)} }
	shard := api.Shard{ID: 1, Leader: "n1"}
	status := new(api.Status)
	for _, name := range []string{"n1", "n2", "n3"} {
		shard.Replicas = append(shard.Replicas, api.Replica{Node: name, Voter: true})
		status.Nodes = append(status.Nodes, api.Node{Name: name, Alive: true, LocalStatus: api.LocalStatus{
			Configuration: &api.Configuration{}, Presented: []api.PresentedCertificate{{Listener: "smtp", Issuer: "Corp", Names: []string{"mail.example"}}},
			Certificates: []api.Certificate{
				{Name: api.ClusterCertificate, Expires: inYear(2090)}, {Name: "mail.pem", Expires: inYear(2092)},
				{Name: "client.pem" + api.TransportCertificateInfix + "isp", Expires: inYear(2091)},
			},
		}})
	}
	status.Nodes[2].Presented = nil
	status.Shards = []api.Shard{shard}
	status.Control = shard
	delivered := &api.SiteOutcomes{Configured: true, DeliveredAt: new(inYear(2027))}
	sites := &api.Sites{
		NextHops: []api.ConfiguredHop{
			{Key: "idle:25 smtp try", Routers: []string{"backup"}}, {Key: "isp:25 smtp try", Routers: []string{"out"}},
			{Key: "off:25 smtp try", Routers: []string{"old"}, Suspended: true}, {Key: "up:25 smtp try", Routers: []string{"a", "b"}},
		},
		Cluster: []api.Site{
			{Key: "isp:25 smtp try auth=0", Recent: delivered}, {Key: "isp:25 smtp try auth=1", FailingSince: new(inYear(2027))},
			{Key: "up:25 smtp try", Recent: delivered}, {Key: "removed:25 smtp try", Recent: delivered},
			{Key: "mx.example:25 smtp try", FailingSince: new(inYear(2027)), Recent: &api.SiteOutcomes{}},
		},
		Waiting: &api.WaitingMail{Hops: []api.HopBacklog{
			{Key: "isp:25 smtp try", Messages: 7, Configured: true}, {Key: "table:25 smtp try", Messages: 1, Configured: true},
		}},
	}
	for sites, want := range map[*api.Sites]string{
		nil: "\nnext hops: unknown, because this node has not reported them\n",
		sites: `
The cluster can lose any one node.

NEXT HOP ROUTERS STATE MAIL
isp:25 out failing 7 messages wait
off:25 old suspended no messages wait
up:25 a, b works no messages wait
idle:25 backup no result yet no messages wait
table:25 - no result yet 1 message waits

certificate for clients on n1, n2: issued by Corp for mail.example; mail.pem is valid until 2092-03-01
certificate for clients on n3: none, so no listener offers TLS

SHARD `,
	} {
		var out strings.Builder
		err := printStatus(cli.Streams{Out: &out}, status, sites)
		got := regexp.MustCompile(` +`).ReplaceAllString(out.String(), " ")
		if err != nil || !strings.HasPrefix(got, "Mail is flowing.\n\nNODE ") || !strings.Contains(got, want) {
			t.Errorf("printStatus() = %v, and printed:\n%s\nwant the verdict, the nodes and:%s", err, got, want)
		}
	}
}
