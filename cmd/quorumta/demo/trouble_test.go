package demo

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

var troubleScreenshots = flag.String("trouble-screenshots", "", "write a screenshot of each kind of trouble to this directory")

// operator watches a cluster in a browser and on the command line.
type operator struct {
	*browser
	stage *webDemo
	// node serves the pages and runs the commands.
	node *harness.Node
}

// operate starts a cluster without background traffic in dir, and logs in to its web UI. edit changes each
// node's configuration, and web holds further entries of its web section.
func operate(t *testing.T, dir string, nodes int, edit func([]byte) []byte, web ...string) *operator {
	t.Helper()
	b := browse(t)
	binary, err := testenv.FindOrBuildBinary(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*browserTimeout)
	defer cancel()
	cluster, err := harness.StartTrial(ctx, harness.TrialOptions{Binary: binary, Dir: dir, Nodes: nodes, Edit: func(_ string, config []byte) []byte {
		return fmt.Appendf(edit(config), "web: {listen: %q, %s}\n", webAddress(smtpAddress(config)), strings.Join(append(web, "tls: off"), ", "))
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	o := &operator{b, &webDemo{Trial: cluster}, cluster.Cluster.Nodes[0]}
	b.do(chromedp.EmulateViewport(screenshotWidth, 600))
	b.logIn(o.stage)
	return o
}

// must fails the test on an error.
func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// run runs a command that must succeed.
func (o *operator) run(command string) {
	o.t.Helper()
	_, err := o.node.Command(o.t.Context(), strings.Fields(command)...)
	o.must(err)
}

// mail sends a message to the recipients. The null sender, "", causes no bounce.
func (o *operator) mail(from string, to ...string) {
	o.t.Helper()
	o.send(o.stage, sampleMessage{From: from, To: to, Subject: "Test"})
}

// reconfigure replaces text in the node's configuration and pushes the result.
func (o *operator) reconfigure(old, replacement string) {
	o.t.Helper()
	config, err := os.ReadFile(o.node.Config)
	o.must(err)
	file := filepath.Join(filepath.Dir(o.node.Config), "next.yaml")
	o.must(os.WriteFile(file, bytes.ReplaceAll(config, []byte(old), []byte(replacement)), 0o600))
	o.run("cluster config push " + file)
}

// await waits until the text that read returns contains all of want and none of unwanted.
func (o *operator) await(description string, read func() string, want []string, unwanted ...string) {
	o.t.Helper()
	testenv.Retry(o.t, browserTimeout, 250*time.Millisecond, func() error {
		text := read()
		has := func(s string) bool { return strings.Contains(text, s) }
		if slices.ContainsFunc(want, func(s string) bool { return !has(s) }) || slices.ContainsFunc(unwanted, has) {
			return fmt.Errorf("%s should contain %q and not %q:\n%s", description, want, unwanted, text)
		}
		return nil
	})
}

// text returns the text of the open page, which updates itself.
func (o *operator) text() string {
	text, _ := o.try(chromedp.Evaluate[string](`document.getElementById("main").innerText`)) // fails during navigation
	return text
}

// awaitCommand waits for the output of a command.
func (o *operator) awaitCommand(command string, want []string, unwanted ...string) {
	o.t.Helper()
	o.await(command, func() string {
		out, _ := o.node.Command(o.t.Context(), strings.Fields(command)...) // the status is nonzero during an outage
		return string(out)
	}, want, unwanted...)
}

// awaitPage loads a page and waits for its text.
func (o *operator) awaitPage(path string, want []string, unwanted ...string) {
	o.t.Helper()
	o.do(chromedp.Navigate(o.stage.URL(o.node) + path))
	o.await(path, o.text, want, unwanted...)
}

// capture writes a screenshot if they were requested.
func (o *operator) capture(name string) {
	if *troubleScreenshots != "" {
		o.screenshot(filepath.Join(*troubleScreenshots, strings.ReplaceAll(name, " ", "-")+".png"))
	}
}

// trouble is something that goes wrong, with what the operator must then see.
type trouble struct {
	name          string
	cause, repair func()
	// overview holds the problem and the next step.
	overview []string
	// command must print says during the trouble, and not after it.
	command, want string
	// inspect, if set, checks other pages.
	inspect func()
}

// endure causes each trouble, checks that the open overview and the command line report it, repairs it, and
// waits until both are back to normal.
func (o *operator) endure(all ...trouble) {
	o.t.Helper()
	for _, x := range all {
		o.t.Log(x.name)
		x.cause()
		o.await("the overview", o.text, x.overview, "shard", "Shard", "550 5.", "451 4.", "452 4.", "535 5.", "queue retry")
		o.awaitCommand(x.command, []string{x.want})
		o.capture(x.name)
		if x.inspect != nil {
			x.inspect()
			o.awaitPage("/", x.overview)
		}
		x.repair()
		o.await("the overview", o.text, []string{"Mail is flowing.\n", "No mail is waiting."}, x.overview...)
		o.awaitCommand(x.command, nil, x.want)
	}
}

// withRouters returns an edit that puts routers first and appends more sections.
func withRouters(more string, routers ...string) func([]byte) []byte {
	return func(config []byte) []byte {
		const last = "  - {name: smarthost"
		return append(bytes.Replace(config, []byte(last), []byte("  - "+strings.Join(routers, "\n  - ")+"\n"+last), 1), more...)
	}
}

// routeTo returns a router for NAME.example.
func routeTo(name, host, more string) string {
	return fmt.Sprintf(`{name: %s, if: rcpt.domain == "%[1]s.example", hosts: [%q]%s}`, name, host, more)
}

const sender = "ann@shop.example"

func TestOverviewReportsReplies(t *testing.T) {
	t.Parallel()
	big, bank, campus := startNextHop(t), startNextHop(t), startNextHop(t)
	o := operate(t, t.TempDir(), 1, withRouters("", routeTo("big", big.address, ""), routeTo("bank", bank.address, ""), routeTo("campus", campus.address, "")))
	const blocked, busy, full = "550 5.7.1 Your address is on a block list", "451 4.3.0 Our database is down", "452 4.2.2 Mailbox is full"
	three := func(from string) {
		for i := range 3 {
			o.mail(from, fmt.Sprint("user", i, "@big.example"))
		}
	}
	o.endure(trouble{
		name: "host rejects everything", cause: func() { big.setRcptReply(blocked); three("") },
		overview: []string{big.address + " (next hop for big.example) is rejecting mail", "Your address is on a block list", "suspend or reroute the destination"},
		command:  "site list", want: "rejecting mail: 127.0.0.1: " + blocked,
		inspect: func() {
			o.awaitPage("/site/big.example", []string{"Recent mail to big.example failed", blocked})
			o.awaitPage("/sites", []string{big.address + "\tRejecting mail"})
		},
		repair: func() { big.setRcptReply(""); o.mail(sender, "user@big.example") },
	}, trouble{
		name: "host defers everything", cause: func() { big.setRcptReply(busy); three(sender) },
		overview: []string{"is deferring mail", "3 messages wait", "Our database is down", "contact the host’s administrator"},
		command:  "site list", want: "deferring mail: 127.0.0.1: " + busy,
		repair: func() { big.setRcptReply(""); o.run("queue retry --all") },
	}, trouble{
		name: "partly delivered message", cause: func() { campus.setRcptReply(full); o.mail(sender, "pay@bank.example", "maria@campus.example") },
		overview: []string{"Mail to campus.example is deferred: the mailbox is full", "1 recipient is waiting", "Ask the recipient to free up space"},
		command:  "queue list", want: full,
		inspect: func() {
			o.awaitPage("/site/bank.example", []string{"bank.example is accepting mail"}, "waits", full)
			o.awaitPage("/site/"+bank.address, []string{bank.address + " is accepting mail"}, "waits", full) // same host, other port
			o.awaitPage("/site/"+campus.address, []string{"Mail waits for " + campus.address, full})
			o.capture("destination page")
			o.awaitPage("/sites", []string{bank.address + "\tWorks", campus.address + "\tDeferring mail"})
			o.capture("destinations")
		},
		repair: func() { campus.setRcptReply(""); o.run("queue retry --all") },
	}, trouble{
		name: "forgotten suspension", cause: func() { o.run("site suspend --domain bank.example --reason audit") },
		overview: []string{"Mail to bank.example has been suspended", "stays queued until it is resumed"},
		command:  "site list", want: "suspended by",
		repair: func() { o.run("site resume --domain bank.example") },
	})
}

func TestOverviewReportsConfigurationErrors(t *testing.T) {
	t.Parallel()
	isp := startSmarthost(t, "relay", "right")
	plain := startNextHop(t)
	dir := t.TempDir()
	invalid, key := testenv.ReserveAddress(t).String(), filepath.Join(dir, "shop.example.key")
	o := operate(t, filepath.Join(dir, "nodes"), 1,
		withRouters(fmt.Sprintf(`transports: [{name: isp, smtp: {auth: {user: relay, password: outdated, over: clear}}}]
dkim: [{name: news, if: sender.local == "news", selector: '"s1"', key: '"%s/" + from.domain + ".key"'}]
`, dir), routeTo("isp", isp.address, ", transport: isp"), routeTo("typo", invalid, ""), routeTo("secure", plain.address, ", tls: require")))
	o.endure(trouble{
		name: "wrong smarthost password", cause: func() { o.mail(sender, "bob@isp.example") },
		overview: []string{
			"Mail is being accepted, but not delivered", "does not accept the relay credentials", "Wrong password", "Correct the user name and password",
		},
		command: "site list", want: "535 5.7.8",
		repair: func() { o.reconfigure("outdated", "right"); o.run("queue retry --all") },
	}, trouble{
		name: "wrong smarthost address", cause: func() { o.mail(sender, "bob@typo.example") },
		overview: []string{invalid + " (next hop for typo.example) is refusing connections", "Check that the host is running"},
		command:  "site list", want: "failing: 127.0.0.1: dial tcp " + invalid,
		repair: func() { o.reconfigure(invalid, plain.address); o.run("queue retry --all") },
	}, trouble{
		name: "host without TLS", cause: func() { o.mail(sender, "bob@secure.example") },
		overview: []string{"does not meet the TLS policy", "Check the host’s STARTTLS support"},
		command:  "site list", want: "failing",
		repair: func() { o.run("queue remove --all --reason obsolete") },
	}, trouble{
		name: "missing DKIM key", cause: func() { o.mail("news@shop.example", "bob@typo.example") },
		overview: []string{"this relay could not prepare the message", "the signing key is missing", "Fix the file or setting"},
		command:  "queue list", want: "the signing key is missing",
		inspect: func() {
			o.awaitPage("/site/typo.example", []string{"From this relay, not from a remote host"}, "Deferring mail")
			o.awaitPage("/messages?q=is:deferred", []string{"the signing key is missing"}, "127.0.0.1:", " 127.0.0.1", "\n127.0.0.1") // no remote host, only client:127.0.0.1
		},
		repair: func() {
			der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
			o.must(err)
			o.must(os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
			o.run("queue retry --all")
		},
	})
}

func TestOverviewReportsFullDisk(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to mount a small file system")
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=400m"); err != nil {
		testenv.SkipMissing(t, "needs to mount a tmpfs: "+err.Error())
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	o := operate(t, filepath.Join(dir, "nodes"), 1, func(config []byte) []byte {
		return bytes.Replace(config, []byte("free_disk: 500MB"), []byte("free_disk: 50MB"), 1)
	})
	filler := filepath.Join(dir, "filler")
	o.endure(trouble{
		name: "full disk",
		cause: func() {
			var fs syscall.Statfs_t
			o.must(syscall.Statfs(dir, &fs))
			o.must(os.WriteFile(filler, make([]byte, int64(fs.Bavail)*fs.Bsize-30e6), 0o600))
		},
		overview: []string{"not accepting new mail", "Free disk space is below keep.free_disk", "Free up space on the data disk", "Disk full"},
		command:  "cluster status", want: "Free disk space is below keep.free_disk",
		repair: func() { o.must(os.Remove(filler)) },
	})
}

func TestOverviewReportsNodeFailures(t *testing.T) {
	t.Parallel()
	unused := startNextHop(t)
	o := operate(t, t.TempDir(), 3, withRouters("", routeTo("unused", unused.address, "")))
	o.do(chromedp.EmulateViewport(1280, 800))
	o.awaitCard("#nodes", []string{"The cluster can lose any one node.", "n1", "n2", "n3"}, "Down")
	_, port, _ := strings.Cut(unused.address, ":")
	o.awaitCard("#next-hops li:has(a[href*='"+port+"'])", []string{unused.address, "No result yet", "No messages wait"})
	o.awaitCard("#applications", []string{"No application needs attention."})
	o.awaitFirstScreen("h1", "#nodes", "#next-hops", "#applications", "#flow svg")
	o.awaitCommand("cluster status", []string{"The cluster can lose any one node.", unused.address, "no result yet", "certificate for clients on n1"})
	others := o.stage.Cluster.Nodes[1:]
	restart := func() {
		for _, n := range others {
			if !n.IsRunning() {
				o.must(n.Start())
			}
		}
	}
	o.endure(trouble{
		name:     "node down",
		cause:    func() { o.watchFailover(others[1].Kill) },
		overview: []string{"Node n3 is gone", "Start the node or", "The cluster cannot lose another node."},
		command:  "cluster status", want: "Node n3 is gone",
		repair: func() {
			o.endure(trouble{
				name: "lost quorum", cause: others[0].Kill, repair: restart,
				overview: []string{"The cluster is not accepting mail", "has lost its quorum", "The remaining nodes have no quorum", "Start the node or"},
				command:  "cluster status", want: "Shard 1 has no leader",
				inspect: func() {
					o.await("the notices about the quorum", func() string {
						titles := `[...document.querySelectorAll(".todo > li b.s")].map(b => b.innerText).join("|")`
						return o.read(chromedp.Evaluate[string](titles))
					}, []string{"has lost its quorum"}, "is gone", "no leader", "cannot accept mail")
					o.awaitFirstScreen("h1", "#attention li", "#nodes", "#next-hops")
				},
			})
		},
	})
}

// awaitCard waits for the text of a part of the open page.
func (o *operator) awaitCard(selector string, want []string, unwanted ...string) {
	o.t.Helper()
	o.await(selector, func() string {
		return o.read(chromedp.Evaluate[string](fmt.Sprintf(`document.querySelector(%q)?.innerText ?? ""`, selector)))
	}, want, unwanted...)
}

// awaitFirstScreen waits until the first match of each selector can be seen without scrolling.
func (o *operator) awaitFirstScreen(selectors ...string) {
	o.t.Helper()
	for _, selector := range selectors {
		script := fmt.Sprintf(`(bottom => bottom <= innerHeight ? "visible" : "ends at " + bottom)(
			document.querySelector(%q)?.getBoundingClientRect().bottom + scrollY)`, selector)
		o.await(selector, func() string { return o.read(chromedp.Evaluate[string](script)) }, []string{"visible"})
	}
}

// watchFailover sends mail through all nodes, calls fail, and goes on until the live chart shows the failover. It
// then returns to the overview.
func (o *operator) watchFailover(fail func()) {
	o.t.Helper()
	send := func() string {
		for _, n := range o.stage.Cluster.Nodes {
			_ = sendSample(o.t.Context(), n.SMTP, sampleMessage{From: sender, To: []string{"bob@else.example"}}) // a node may be down
		}
		return o.text()
	}
	o.do(chromedp.Navigate(o.stage.URL(o.node) + "/charts?last=" + api.PeriodLive))
	defer o.do(chromedp.Navigate(o.stage.URL(o.node) + "/"))
	o.await("the charts", send, []string{"Recipients per second, last 2 minutes", "Peak"})
	marks := chromedp.Evaluate[int](`document.querySelectorAll("svg .change")[1].getAttribute("d").split("M").length`)
	before := o.read(marks)
	fail()
	o.await("the live chart", func() string {
		send()
		count := o.read(marks)
		return fmt.Sprint("new leader: ", count > before)
	}, []string{"new leader: true"})
}
