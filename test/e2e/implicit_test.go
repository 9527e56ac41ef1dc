package e2e

import (
	"context"
	"net/netip"
	"regexp"
	"testing"

	"quorumta/bench/harness"
	"quorumta/dns/dnstest"
	"quorumta/smtp/smtptest"
)

// twoTLSHops matches the Received headers of two hops that both used TLS.
var twoTLSHops = regexp.MustCompile(`(?s)Received: from n1\.localdomain .*\(using TLSv1\.3 .* with \w+SMTPS id .*Received: from client\.test .*by n1\.localdomain with \w+SMTPS id `)

// Postfix sends to a node over implicit TLS, and the node relays in the same way to port 465 of another
// Postfix.
func TestImplicitTLS(t *testing.T) {
	t.Parallel()
	cert, key := smtptest.WriteKeyPair(t, "hop.test")
	hop := startPostfix(t, "hop.test", "sink.example", "", "none",
		"smtpd_tls_security_level = may", "smtpd_tls_received_header = yes", "smtpd_tls_cert_file = "+cert, "smtpd_tls_key_file = "+key)
	hop.set(t, "smtpd_tls_wrappermode = yes") // only now, because startPostfix waits for a plaintext greeting
	in, out := netip.AddrPortFrom(dnstest.RandomLoopback(), 465).String(), netip.AddrPortFrom(dnstest.RandomLoopback(), 465).String()
	shutGate(t, out, hop.address).open.Store(true)
	startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: out, Edit: func(_ string, config []byte) []byte {
		return []byte(replaceOnce(t, string(config), "listeners:\n", "listeners:\n  - {name: smtps, address: \""+in+"\", tls: implicit}\n"))
	}})
	client := startPostfix(t, "client.test", "none.example", in, "encrypt", "smtp_tls_wrappermode = yes")
	client.send(t, "a@client.example", "b@sink.example", "Subject: through\n\nhello\n")
	waitFor(t, "the message to arrive", func(context.Context) bool { return len(hop.received(t)) > 0 })
	if text := hop.received(t)[0]; !twoTLSHops.MatchString(text) {
		t.Errorf("want TLS on both hops, but the message is\n%s", text)
	}
}
