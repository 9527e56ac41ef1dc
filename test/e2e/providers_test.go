package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// providerHop is a next hop that counts messages by source address and can defer them as Gmail does.
type providerHop struct {
	mu      sync.Mutex
	from    map[string]int
	refuses bool
}

func (b *providerHop) count(address string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.from[address]
}

// receive counts a delivery attempt and returns the reply to it.
func (b *providerHop) receive(m smtptest.Message) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.from[m.Remote.(*net.TCPAddr).IP.String()]++
	if b.refuses {
		return smtptest.ReplyError("421 4.7.28 an unusual rate of mail from your IP address")
	}
	return nil
}

// startProviderCluster starts three nodes that apply the Gmail profile to host, which serves big.test.
func startProviderCluster(t *testing.T, host *providerHop, more string) *harness.Cluster {
	server := &smtptest.NextHop{OnData: host.receive}
	address := netip.MustParseAddrPort(server.Start(t))
	zone := filepath.Join(t.TempDir(), "zone")
	records := fmt.Sprintf("$TTL 60\n@ SOA ns a 1 1 1 1 1\n_smtp._tcp SRV 0 0 %d mx\nmx A 127.0.0.1\n", address.Port())
	if err := os.WriteFile(zone, []byte(records), 0o644); err != nil {
		t.Fatal(err)
	}
	rows := "routers:\n  - {name: internet, mx: {check_srv: smtp}}\ndns: {zones: {big.test: {file: " + zone + "}}}\n" +
		"known_sites: {providers: [{name: gmail, hosts: [big.test]}]}\n" + more
	return startCluster(t, harness.ClusterOptions{
		Nodes: 3, Edit: func(_ string, config []byte) []byte { return routing.ReplaceAllLiteral(config, []byte(rows)) },
	})
}

func submitToEach(t *testing.T, nodes []*harness.Node, n int) {
	for _, node := range nodes {
		d := dialSMTP(t, node.SMTP)
		for i := range n {
			d.sendMessage("me@us.example", "a@big.test", "", fmt.Sprintf("Subject: %d\r\n\r\nx", i))
		}
	}
}

// A provider's rate limit reply to one node pauses all nodes, and each of them shows the reason.
func TestAllNodesPauseForAProvider(t *testing.T) {
	t.Parallel()
	host := &providerHop{from: map[string]int{}, refuses: true}
	c := startProviderCluster(t, host, "")
	submitToEach(t, c.Nodes[:1], 1)
	shows := func(n *harness.Node, words ...string) {
		t.Helper()
		waitFor(t, fmt.Sprint(n.Name, " to show ", words), func(context.Context) bool {
			out, _, _ := command(t, "site", "show", "mx.big.test", "--config", n.Config)
			for _, w := range words {
				if !strings.Contains(out, w) {
					return false
				}
			}
			return true
		})
	}
	for _, n := range c.Nodes {
		shows(n, `"suspend":true`, `"scale":0.5`, "known:gmail-address-rate")
	}
	submitToEach(t, c.Nodes, 7)
	shows(c.Nodes[0], "rule known:gmail (10 connections, 600 messages per minute, 50 messages per connection)", ", suspended")
	if n := host.count("127.0.0.1"); n > 10 {
		t.Errorf("22 messages caused %d attempts, want at most 10", n)
	}
	host.mu.Lock()
	host.refuses = false
	clear(host.from)
	host.mu.Unlock()
	must(t, "site", "resume", "mx.big.test", "--config", c.Nodes[2].Config)
	waitFor(t, "the mail to be delivered", func(context.Context) bool { return host.count("127.0.0.1") >= 21 })
}

// Three nodes together respect the warm-up limit of an IP address, even after all are killed and only two
// restart.
func TestWarmUpLimitSurvivesNodeFailures(t *testing.T) {
	t.Parallel()
	host := &providerHop{from: map[string]int{}}
	c := startProviderCluster(t, host, `transports: [{name: smtp, smtp: {pool: '"out"'}}]
pools: [{name: out, addresses: [{name: old, source: [127.0.0.2]}, {name: new, source: [127.0.0.3], weight: 1000, warm_up: {first_day: 10}}]}]
`)
	sent, start := 0, time.Now().UTC().Format(time.DateOnly)
	send := func(nodes []*harness.Node) {
		submitToEach(t, nodes, 5)
		sent += 5 * len(nodes)
		waitFor(t, "the mail to arrive", func(context.Context) bool { return host.count("127.0.0.2")+host.count("127.0.0.3") >= sent })
	}
	var day api.WarmUp
	onRecord := func(context.Context) bool {
		var all api.Sites
		if out, _, status := command(t, "site", "show", "127.0.0.3", "--config", c.Nodes[1].Config, "--json"); status == 0 {
			decode(t, out, &all)
		}
		if len(all.WarmUps) == 1 {
			day = all.WarmUps[0]
		}
		return day.Provider == "gmail" && day.Delivered >= host.count("127.0.0.3")
	}
	// Nodes use the address once they have loaded all shared key-value entries. A recipient whose shard moves
	// may be counted twice.
	waitFor(t, "the new address to be used", func(context.Context) bool {
		send(c.Nodes)
		return host.count("127.0.0.3") > 0
	})
	send(c.Nodes)
	waitFor(t, "the warm-up counts to be recorded", onRecord)
	waitFor(t, "an empty queue", func(ctx context.Context) bool { // mail in doubt would be sent again
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && count.Total == 0
	})
	c.Kill()
	for _, n := range c.Nodes[1:] {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes[1:] {
		waitFor(t, n.Name+" to take mail", func(context.Context) bool {
			return testSubmit(n.SMTP, "me@us.example", "a@big.test", "Subject: x\r\n\r\nx\r\n") == nil
		})
		sent++
	}
	send(c.Nodes[1:])
	waitFor(t, "the counts", onRecord)
	if n := host.count("127.0.0.3"); n > 10 && time.Now().UTC().Format(time.DateOnly) == start { // the limit resets at midnight
		t.Errorf("%d of %d messages came from the new address, want at most 10: %+v", n, sent, day)
	}
}

// The output of "site known" is a configuration with the same effect.
func TestSiteKnownPrintsLoadableProfiles(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "q")
	must(t, "init", "--dir", dir, "--nodes", "1")
	config := filepath.Join(dir, "n1", "quorumta.yaml")
	table := must(t, "site", "known", "--config", config)
	text, err := os.ReadFile(config)
	if err == nil {
		err = os.WriteFile(config, append(text, table...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if again := must(t, "site", "known", "--config", config); again != table {
		t.Errorf("site known printed a different table after loading its own output:\n%s", again)
	}
	if out := must(t, "site", "known", "421 4.7.0 [TSS04] deferred", "--host",
		"mta5.am0.yahoodns.net", "--config", config); !strings.Contains(out, "action pause") {
		t.Errorf("site known printed %s, want action pause", out)
	}
	for reply, want := range map[string]int{"550 no": 1, "no": 2} {
		if _, _, status := command(t, "site", "known", reply, "--config", config); status != want {
			t.Errorf("site known %q exited with %d, want %d", reply, status, want)
		}
	}
}
