package demo

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// floatingName is the host name of the floating address, which the certificates of all nodes cover.
const floatingName = "relay.test"

// namedNodes is a cluster of three nodes with their own host names and certificates, and a browser that trusts those
// of n1 and n2.
type namedNodes struct {
	*operator
	n1, n2, n3 *harness.Node
}

// originOf returns the base URL of a node of namedNodes.
func originOf(name, smtp string) string {
	_, port, _ := net.SplitHostPort(webAddress(smtp))
	return "https://" + name + ".test:" + port
}

func startNamedNodes(t *testing.T) *namedNodes {
	testenv.SkipIfShort(t, "starts nodes")
	dir := t.TempDir()
	own := map[string]*testenv.Cert{}
	var trusted []string
	for _, name := range []string{"n1", "n2", "n3"} {
		own[name] = testenv.SelfSignedCert(t, name+".test", floatingName)
		key := sha256.Sum256(own[name].Leaf.RawSubjectPublicKeyInfo)
		trusted = append(trusted, base64.StdEncoding.EncodeToString(key[:]))
	}
	o := &operator{browser: browse(t, chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1"), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("ignore-certificate-errors-spki-list", strings.Join(trusted[:2], ",")))}
	binary, err := testenv.FindOrBuildBinary(t.TempDir())
	o.must(err)
	signer := filepath.Join(dir, "dkim.key")
	o.must(os.WriteFile(signer, testenv.NewCert(t, testenv.CertSpec{Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}).KeyPEM, 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), 2*browserTimeout)
	defer cancel()
	cluster, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: binary, Dir: filepath.Join(dir, "nodes"), Nodes: 3, SinkTLS: testenv.SelfSignedCert(t, "hop.test").Config(),
		Edit: func(name string, config []byte) []byte {
			own[name].Write(t, filepath.Join(dir, "nodes", name, "mx.pem"), filepath.Join(dir, "nodes", name, "mx.key"))
			smtp := smtpAddress(config)
			return fmt.Appendf(config, "web: {listen: %q, url: %q}\ndkim: [{name: ours, selector: '\"s1\"', key: '%q'}]\n",
				webAddress(smtp), originOf(name, smtp), signer)
		},
	})
	o.must(err)
	t.Cleanup(cluster.Close)
	nodes := cluster.Cluster.Nodes
	o.stage = &webDemo{Trial: cluster}
	o.node = nodes[0]
	return &namedNodes{o, nodes[0], nodes[1], nodes[2]}
}

// enter logs in at the given origin with a link of n1, and opens a page.
func (c *namedNodes) enter(origin, path string) {
	c.t.Helper()
	link, err := c.stage.LoginLink(c.t.Context())
	c.must(err)
	_, key, _ := strings.Cut(link, "/enter")
	c.do(chromedp.Navigate(origin + "/enter" + key))
	c.awaitScript(`document.querySelector("dl.figures") !== null && document.readyState === "complete"`)
	c.do(chromedp.Navigate(origin + path))
}

// awaitOtherNodes reloads the page until it links to two other nodes, which a node learns shortly after its start.
func (b *browser) awaitOtherNodes() {
	b.t.Helper()
	b.do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		for {
			if err := chromedp.Do(ctx, chromedp.Reload()); err != nil {
				return err
			}
			links, err := chromedp.Run(ctx, chromedp.Evaluate[int](`document.querySelectorAll("#gone a").length`))
			if err != nil || links >= 2 {
				return err
			}
		}
	}))
}

// awaitScript waits until an expression is true in the page.
func (b *browser) awaitScript(condition string) {
	b.t.Helper()
	testenv.Retry(b.t, browserTimeout, 50*time.Millisecond, func() error {
		if met, err := b.try(chromedp.Evaluate[bool](condition)); err != nil || met {
			return err
		}
		return fmt.Errorf("%s is false", condition)
	})
}

// awaitUpdate waits until the page has received an update from its node.
func (b *browser) awaitUpdate() {
	b.t.Helper()
	b.do(chromedp.Evaluate[chromedp.Void](`document.getElementById("asof").textContent = ""`))
	b.awaitScript(`document.getElementById("asof").textContent !== ""`)
}

// floatingAddress forwards connections to the web UI of the node that holds it.
type floatingAddress struct {
	mu     sync.Mutex // guards the fields below
	holder *harness.Node
	open   []net.Conn
}

// moveTo gives the address to a node, which resets the connections to the previous one.
func (f *floatingAddress) moveTo(n *harness.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.open {
		_ = c.Close()
	}
	f.holder = n
	f.open = nil
}

// serve forwards the connections of l until it is closed.
func (f *floatingAddress) serve(l net.Listener) {
	var copies sync.WaitGroup
	defer copies.Wait()
	defer f.moveTo(nil)
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		f.open = append(f.open, client)
		if node, err := net.Dial("tcp", webAddress(f.holder.SMTP)); err == nil {
			f.open = append(f.open, node)
			copies.Go(func() { _, _ = io.Copy(node, client) })
			copies.Go(func() { _, _ = io.Copy(client, node) })
		}
		f.mu.Unlock()
	}
}

func TestLivePagesOnNodesWithTheirOwnNames(t *testing.T) {
	t.Parallel()
	c := startNamedNodes(t)
	message := c.checkUpdatesAfterClicks()
	c.checkFloatingAddress()
	c.checkFailover(message)
	c.checkDraftFailover()
}

// checkUpdatesAfterClicks follows a delivery on a page whose controls have been used, and returns its path.
func (c *namedNodes) checkUpdatesAfterClicks() string {
	origin := originOf("n1", c.n1.SMTP)
	c.run("site suspend --reason test --domain " + acceptingDomain)
	c.enter(origin, "/")
	var page string
	testenv.Retry(c.t, browserTimeout, 100*time.Millisecond, func() error { // delivery learns of a suspension with a delay
		c.mail("shop@"+acceptingDomain, "lena@"+acceptingDomain)
		c.do(chromedp.Navigate(origin + "/messages?q=is:open"))
		page = c.read(chromedp.Evaluate[string](`document.querySelector(".mail a")?.href ?? ""`))
		if page != "" {
			c.do(chromedp.Navigate(page))
		}
		if !c.hasText("delivery is suspended") {
			return fmt.Errorf("no message is suspended:\n%s", c.text())
		}
		return nil
	})
	c.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("details").open = true;
		document.querySelector("[data-copy]").focus(); getSelection().selectAllChildren(document.querySelector("h2"))`))
	c.run("site resume --domain " + acceptingDomain)
	c.await("the message", c.text, []string{"Delivered to lena@", "TLS", "certificate not verified", "DKIM signature of " + acceptingDomain + ", selector s1"})
	c.awaitScript(`document.querySelector("details").open && document.activeElement.matches("[data-copy]") && !document.getElementById("answer").value.includes("suspended")`)
	return strings.TrimPrefix(page, origin)
}

// checkFloatingAddress moves the address of an open page to another node.
func (c *namedNodes) checkFloatingAddress() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	c.must(err)
	address := &floatingAddress{holder: c.n1}
	var serving sync.WaitGroup
	serving.Go(func() { address.serve(l) })
	defer serving.Wait()
	defer l.Close()
	c.enter(fmt.Sprintf("https://%s:%d", floatingName, l.Addr().(*net.TCPAddr).Port), "/cluster")
	c.awaitUpdate()
	address.moveTo(c.n2)
	c.awaitText("by node n2")
	c.awaitUpdate()
	c.awaitScript(fmt.Sprintf(`location.hostname === %q && document.getElementById("gone").hidden`, floatingName))
}

// checkFailover makes first one node and then another hang without closing its connections.
func (c *namedNodes) checkFailover(path string) {
	c.enter(originOf("n1", c.n1.SMTP), path)
	c.awaitOtherNodes()
	c.do(chromedp.Evaluate[chromedp.Void](`{ const copy = document.querySelector("[data-copy]"); copy.focus(); copy.click() }`)) // node IDs may be stale after a reload
	c.awaitUpdate()
	c.must(c.n1.Signal(syscall.SIGSTOP))
	c.awaitText("This page is not current. n1 is not responding")
	c.awaitText("by node n2")
	c.awaitScript(fmt.Sprintf(`location.href === %q`, originOf("n2", c.n2.SMTP)+path))
	c.awaitText("root (admin)")

	// Only n3 responds, and the browser does not trust its certificate.
	c.awaitUpdate()
	c.do(chromedp.Evaluate[chromedp.Void](`{ const original = fetch; window.failed = 0; window.fetch = (...a) => original(...a).catch((e) => { failed++; throw e; }) }`))
	c.must(c.n2.Signal(syscall.SIGSTOP))
	c.awaitText("n2 is not responding")
	c.awaitScript(`window.failed >= 2 && location.hostname === "n2.test"`)
	c.awaitText("Open it on another node: n1, n3.")
	c.must(c.n1.Signal(syscall.SIGCONT))
	c.must(c.n2.Signal(syscall.SIGCONT))
	c.awaitScript(`document.getElementById("gone").hidden`)
}
