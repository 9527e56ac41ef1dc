package demo

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// startRefusingHop returns the address of a next hop that answers 421 until repaired is set, and then passes its
// sessions on to the address next.
func startRefusingHop(t *testing.T, repaired *atomic.Bool, next string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	serve := func(client net.Conn) {
		defer client.Close()
		if !repaired.Load() {
			_, _ = io.WriteString(client, "421 4.3.2 maintenance\r\n")
			return
		}
		server, err := net.Dial("tcp", next)
		if err != nil {
			return
		}
		go func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		}()
		_, _ = io.Copy(client, server)
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go serve(client)
		}
	}()
	return l.Addr().String()
}

// A next hop whose mail has been rerouted is not known to work until it accepts a message.
func TestNextHopIsUnknownUntilItRecovers(t *testing.T) {
	t.Parallel()
	var repaired atomic.Bool
	backup := startNextHop(t)
	hop := startRefusingHop(t, &repaired, backup.address)
	router := fmt.Sprintf(`{name: isp, if: 'rcpt.domain in ["alpha.example", "beta.example"]', hosts: [%q]}`, hop)
	o := operate(t, t.TempDir(), 3, withRouters("", router))

	o.mailThroughAllNodes(12)
	o.awaitPage("/site/"+hop, []string{"12 messages wait", "View 12 messages", "421 4.3.2"})
	o.do(follow(`a[href^="/act/reroute"]`))
	o.do(chromedp.SendKeys(chromedp.CSS("#hosts"), backup.address), chromedp.SendKeys(chromedp.CSS("#why"), "it refuses"), follow("form.panel button"))
	o.awaitText("Rerouted: 12 messages")
	unknown := "The last attempt at " + hop + " failed; the current state is unknown"
	o.awaitPage("/sites", []string{unknown, "the server is not accepting mail"})
	o.awaitPage("/site/"+hop, []string{unknown, "421 4.3.2"}, "Idle", "No mail has recently been deferred")
	o.awaitCommand("site list", []string{"unknown: its last attempt failed"})

	repaired.Store(true)
	o.mailThroughAllNodes(3)
	o.awaitPage("/sites", []string{"No destination needs attention", hop + "\tWorks"})
	o.awaitPage("/", []string{"Mail is flowing"})
	if out, err := o.node.Command(t.Context(), "audit"); err != nil || strings.Contains(string(out), "is:held") {
		t.Errorf("audit = %s, %v, want none of the overview's searches", out, err)
	}
}
