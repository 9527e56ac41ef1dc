package demo

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// A configuration on trial that stops deliveries is rolled back early, and the audit log says so.
func TestUndeliverableTrialIsRolledBack(t *testing.T) {
	t.Parallel()
	isp := startSmarthost(t, "relay", "right")
	dir := t.TempDir()
	o := operate(t, filepath.Join(dir, "nodes"), 1, withRouters("transports: [{name: isp, smtp: {auth: {user: relay, password: right, over: clear}}}]\n",
		routeTo("isp", isp.address, ", transport: isp")))
	good, err := os.ReadFile(o.node.Config)
	o.must(err)
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	o.must(err)
	o.must(closed.Close())
	for _, bad := range [][]byte{
		bytes.Replace(good, []byte("password: right"), []byte("password: wrong"), 1), // first, so that no authenticated session is open
		fmt.Appendf(bytes.Clone(good), `dkim: [{name: ours, selector: '"s1"', key: '"%s/" + from.domain + ".key"'}]`, dir),
		bytes.Replace(good, []byte(isp.address), []byte(closed.Addr().String()), 1),
	} {
		file := filepath.Join(filepath.Dir(o.node.Config), "next.yaml")
		o.must(os.WriteFile(file, bad, 0o600))
		o.run("cluster config push --force --confirm 1h " + file) // the missing key would be refused
		o.mail(sender, "bob@isp.example")
		o.awaitCommand("queue list", []string{"deferred"}) // the host backs off, so the other messages are not tried
		for range 14 {
			o.mail(sender, "bob@isp.example")
		}
		o.awaitCommand("cluster config list", []string{"ROLLED BACK", "first delivery attempts"})
		o.await("the queue", func() string {
			o.run("queue retry --all")
			o.do(chromedp.Navigate(o.stage.URL(o.node) + "/"))
			return o.text()
		}, []string{"No mail is waiting."})
	}
	o.awaitCommand("audit rollback", []string{"cluster config rollback"}, "cluster config push")
	o.awaitPage("/audit?words=rollback", []string{"Rolled back configuration"}, "Pushed")
}
