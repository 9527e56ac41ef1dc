package demo

import (
	"fmt"
	"net"
	"regexp"
	"strings"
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

// expectCountsAgree loads the overview, and compares the size of the queue with the mail that waits for its only
// next hop with mail.
func (o *operator) expectCountsAgree(hop string) {
	o.t.Helper()
	o.do(chromedp.Navigate(o.stage.URL(o.node) + "/"))
	text := o.text()
	queued := regexp.MustCompile(`Messages in the queue\n(\d+)`).FindStringSubmatch(text)
	for _, waiting := range regexp.MustCompile(`(At least )?(\d+) messages wait`).FindAllStringSubmatch(text, -1) {
		if waiting[1] == "" && (queued == nil || waiting[2] != queued[1]) {
			o.t.Fatalf("the overview says %q for %s beside %q:\n%s", waiting[0], hop, queued, text)
		}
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
	o.awaitPage("/", []string{suspended, "by root", ", until ", "maintenance", "6 messages wait", "Ready to send\n0", "Suspended\n6"}, "until it is resumed")
	o.awaitCommand("cluster status --nagios", []string{"QUORUMTA OK", suspended, "6 messages wait"})
	o.awaitPage("/site/"+hop, []string{"Mail to " + hop + " is suspended", "6 messages wait"})
	o.awaitPage("/site/alpha.example", []string{"3 messages wait", "Resume " + hop + "…"})
	o.do(follow(`a[href$="/resume"]`), follow("form.panel button"))

	for range 6 {
		o.mailThroughAllNodes(4)
		o.expectCountsAgree(hop)
	}
	o.awaitPage("/", []string{"Mail is being accepted, but not delivered to " + hop, hop + " is not responding", "30 messages wait"},
		"next hop for", "Mail of application", "suspended")
	o.awaitCommand("cluster status", []string{"not delivered to " + hop, hop + ": 30 messages wait"})
	o.awaitCommand("site list", []string{"30 waiting", "the host is not responding"})
	o.awaitPage("/sites", []string{hop + "\tNot responding", "30 messages"}, "No destination needs attention")
	o.awaitPage("/site/"+hop, []string{hop + " is not responding", "30 messages wait", "View 30 messages"})

	o.awaitPage("/site/alpha.example", []string{"because the next hop " + hop + " is not responding"})
	for _, command := range [][]string{{"site", "reroute", "alpha.example"}, {"queue", "reroute", "--all"}} {
		out, err := o.node.Command(t.Context(), append(command, "--host", o.node.SMTP)...)
		if err == nil || !strings.Contains(string(out)+err.Error(), "back to this relay") {
			t.Fatalf("%s to the relay's own listener: %s, %v", command, out, err)
		}
	}

	o.awaitPage("/site/"+hop, []string{"Reroute only queued mail…"})
	o.do(follow(`a[href$="/reroute?hop=1"]`))
	o.awaitText("30 messages")
	o.do(chromedp.SendKeys(chromedp.CSS("#hosts"), backup.address), chromedp.SendKeys(chromedp.CSS("#why"), "it hangs"), follow("form.panel button"))
	o.awaitText("Undo reroute…")
	o.mailThroughAllNodes(3)
	o.await("the other host", func() string { // long before the sessions would time out
		return fmt.Sprint("got ", len(backup.server.Messages()), " messages")
	}, []string{"got 33 messages"})
	o.awaitCommand("cluster status", []string{"next hop " + hop + " is rerouted to " + backup.address})
	o.do(follow(`a[href$="undo=1"]`), chromedp.SendKeys(chromedp.CSS("#why"), "repaired"), follow("form.panel button"))
	o.awaitText("is not suspended or rerouted")
}
