package demo

import (
	"fmt"
	"net"
	"testing"

	"github.com/chromedp/chromedp"
)

// startHangingHop returns the address of a server that lets clients connect but never greets them.
func startHangingHop(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String() // the kernel completes the connections
}

// mailThroughAllNodes sends count messages to alpha.example and beta.example in turn.
func (o *operator) mailThroughAllNodes(count int) {
	o.t.Helper()
	for i := range count {
		node := o.stage.Cluster.Nodes[i%len(o.stage.Cluster.Nodes)]
		to := fmt.Sprint("user", i, "@", []string{"alpha", "beta"}[i%2], ".example")
		o.must(sendSample(o.t.Context(), node.SMTP, sampleMessage{From: sender, To: []string{to}, Subject: "Test"}))
	}
}

// Pages, commands and actions agree on the mail that waits for a next hop, although none of it has an attempt on
// record.
func TestAllMailForANextHopIsCountedAndMoved(t *testing.T) {
	t.Parallel()
	hop, backup := startHangingHop(t), startNextHop(t)
	router := fmt.Sprintf(`{name: isp, if: 'rcpt.domain in ["alpha.example", "beta.example"]', hosts: [%q]}`, hop)
	o := operate(t, t.TempDir(), 3, withRouters("", router))

	if out, err := o.node.Command(t.Context(), "site", "suspend", "isp"); err == nil {
		t.Fatalf("site suspend has accepted the name of a router: %s", out)
	}
	o.run("site suspend " + hop + " --for 1h --reason maintenance")
	suspended := "Mail is being accepted, but delivery to " + hop + " is suspended"
	for _, o.node = range o.stage.Cluster.Nodes {
		o.awaitCommand("cluster status", []string{suspended, "(maintenance); no messages wait"})
	}
	o.node = o.stage.Cluster.Nodes[0]
	o.mailThroughAllNodes(6)
	o.awaitPage("/", []string{suspended, "by root", ", until ", "maintenance", "6 messages wait", "Due now\n0", "Suspended\n6"}, "until it is resumed")
	o.awaitCommand("cluster status --nagios", []string{"QUORUMTA OK", suspended, "6 messages wait"})
	o.awaitPage("/site/"+hop, []string{"Mail to " + hop + " is suspended", "6 messages wait"})
	o.awaitPage("/site/alpha.example", []string{"3 messages wait", "Resume " + hop + "…"})
	o.do(follow(`a[href$="/resume"]`), follow("form.panel button"))

	o.mailThroughAllNodes(24)
	o.awaitPage("/", []string{"Mail is being accepted, but not delivered to " + hop, hop + " is not responding", "30 messages wait"}, "next hop for", "Mail of application", "suspended")
	o.awaitCommand("cluster status", []string{"not delivered to " + hop, hop + ": 30 messages wait"})
	o.awaitCommand("site list", []string{"30 waiting", "the host is not responding"})
	o.awaitPage("/sites", []string{hop + "\tNot responding", "30 messages"}, "No destination needs attention")
	o.awaitPage("/site/"+hop, []string{hop + " is not responding", "30 messages wait", "View 30 messages"})

	o.do(follow(`a[href^="/act/reroute"]`))
	o.awaitText("Reroute 30 messages?")
	o.do(chromedp.SendKeys(chromedp.CSS("#hosts"), backup.address), chromedp.SendKeys(chromedp.CSS("#why"), "it hangs"), follow("form.panel button"))
	o.awaitText("Rerouted: 30 messages")
	o.awaitPage("/", []string{"Mail is flowing", "No mail is waiting."}) // long before the sessions would time out
}
