package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// setMynetworks changes which clients a running Postfix relays for.
func setMynetworks(t *testing.T, s *smtptest.ExternalServer, networks string) {
	t.Helper()
	dir := filepath.Dir(s.Config)
	for _, args := range [][]string{{"postconf", "-c", dir, "mynetworks=" + networks}, {"postfix", "-c", dir, "reload"}} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", args[0], err, out)
		}
	}
}

// statusShows reports whether cluster status prints text, whatever its exit status.
func statusShows(ctx context.Context, n *harness.Node, text string) bool {
	out, err := n.Command(ctx, "cluster", "status")
	return strings.Contains(fmt.Sprint(string(out), err), text)
}

// While the cluster is missing from its smarthost's mynetworks, internal mail flows and an alert quotes the reply.
// Afterward, all external mail arrives without a command.
func TestPostfixStopsRelayingForTheCluster(t *testing.T) {
	t.Parallel()
	internet := smtptest.StartPostfix(t, "", "myhostname = else.example", "virtual_mailbox_domains = else.example")
	hop := smtptest.StartPostfix(t, internet.Address,
		"smtpd_recipient_restrictions =", "smtpd_relay_restrictions = permit_mynetworks, reject_unauth_destination")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		// A session keeps the settings with which it began, so sessions must be short.
		return routing.ReplaceAllLiteral(config, []byte(`routers: [{name: smarthost, hosts: ["`+hop.Address+`"]}]
sites: [{name: short, messages_per_connection: 3}]
`))
	}})
	var want []string
	send := func() {
		n := len(want)
		want = append(want, fmt.Sprint("number ", n))
		for _, domain := range []string{"them.example", "else.example"} {
			if err := testSubmit(c.Nodes[n%3].SMTP, fmt.Sprintf("app%d@them.example", n%4), fmt.Sprintf("u%d@%s", n, domain),
				"Subject: test\r\n\r\n"+want[n]+"\r\n"); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(200 * time.Millisecond) // paces the load
	}
	for range 6 {
		send()
	}
	setMynetworks(t, hop, "192.0.2.0/24")
	waitFor(t, "external mail to be deferred", func(ctx context.Context) bool {
		send()
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && count.Deferred >= 30
	})
	waitFor(t, "an alert that quotes the reply", func(ctx context.Context) bool {
		send()
		return statusShows(ctx, c.Nodes[0], "554 5.7.1 Relay access denied")
	})
	hop.AwaitMessages(t, len(want))
	setMynetworks(t, hop, "127.0.0.0/8")
	for range 6 {
		send()
	}
	waitFor(t, "the alert to end", func(ctx context.Context) bool { return !statusShows(ctx, c.Nodes[0], "Relay access denied") })
	slices.Sort(want)
	for _, s := range []*smtptest.ExternalServer{internet, hop} {
		var got []string
		for _, content := range s.AwaitMessages(t, len(want)) {
			got = append(got, strings.TrimSpace(smtptest.MessageBody(content)))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s has received %q, want each of %d messages once and no bounce", s.Address, got, len(want))
		}
	}
}

// A transport's certificate is checked and reported like a listener's, and its mail waits for the renewal.
func TestExpiredClientCertificateDefersMail(t *testing.T) {
	t.Parallel()
	hop := smtptest.StartPostfix(t, "")
	original := testenv.SelfSignedCert(t, "relay.example")
	certFile, keyFile := original.Files(t)
	reissue := func(firstDay, lastDay int) {
		renewed := testenv.NewCert(t, testenv.CertSpec{
			CommonName: "relay.example", Names: original.Leaf.DNSNames, Key: original.Key,
			NotBefore: time.Now().AddDate(0, 0, firstDay), NotAfter: time.Now().AddDate(0, 0, lastDay),
		})
		writeSecret(t, certFile, string(renewed.CertPEM))
	}
	reissue(-90, -1)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		return routing.ReplaceAllLiteral(config, fmt.Appendf(nil, `routers: [{name: smarthost, hosts: [%q], transport: connector}]
transports: [{name: connector, smtp: {tls: {cert: %q, key: %q}}}]
`, hop.Address, certFile, keyFile))
	}})
	n := c.Nodes[0]
	if err := testSubmit(n.SMTP, "app@them.example", "ann@them.example", "Subject: test\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the deferral and the alert", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && count.Deferred == 1 && statusShows(ctx, n, "of transport connector expires soon")
	})
	mustFail(t, 1, "the certificate expired on", "check", "--config", n.Config)
	reissue(1, 90)
	mustFail(t, 1, "not valid until", "check", "--config", n.Config)
	reissue(-1, 90)
	must(t, "queue", "retry", "--all", "--config", n.Config)
	hop.AwaitMessages(t, 1)
}
