package certs

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"quorumta/config/value"
	"quorumta/internal/timeutil"
	"quorumta/security/tsig"
)

const (
	// dnsPublishTimeout limits publishing the records of one order, without the configured wait.
	dnsPublishTimeout = 15 * time.Minute
	// propagationTimeout limits the wait for the name servers to serve the records, which are queried every
	// propagationPollInterval.
	propagationTimeout      = 10 * time.Minute
	propagationPollInterval = time.Second
	// dnsQueryTimeout limits one exchange with a name server.
	dnsQueryTimeout = 10 * time.Second
	// cleanupTimeout limits removing the records, which may delay a shutdown.
	cleanupTimeout = 30 * time.Second
)

// dnsChallenge is the text that proves control of a host name.
type dnsChallenge struct{ Host, Text string }

// txtRecord is a TXT record. Its name is fully qualified.
type txtRecord struct{ name, text string }

// dnsProvider changes the DNS.
type dnsProvider interface {
	// resolveName returns the name at which the CA will find a record that is meant for name.
	resolveName(ctx context.Context, name string) (string, error)
	add(ctx context.Context, r txtRecord) error
	remove(ctx context.Context, r txtRecord) error
}

// dnsPublisher publishes challenges. All fields are required.
type dnsPublisher struct {
	Settings *value.ACMEDNS
	// Start starts a command in its own session and with minimal privileges.
	Start func(*exec.Cmd) error
	Log   *slog.Logger
}

// Publish adds the records of the challenges and waits until the CA can see them. The caller must call cleanup,
// which removes them, even after an error.
func (p dnsPublisher) Publish(ctx context.Context, challenges []dnsChallenge) (cleanup func(), err error) {
	var to dnsProvider = commandProvider{argv: p.Settings.Command, start: p.Start, log: p.Log}
	if p.Settings.Server != "" {
		key, err := tsig.ReadKey(p.Settings.KeyFile)
		if err != nil {
			return func() {}, err
		}
		to = dnsUpdater{server: withDNSPort(p.Settings.Server), key: key}
	}
	var added []txtRecord
	cleanup = func() { p.remove(ctx, to, added) }
	for _, c := range challenges {
		r := txtRecord{name: dns.Fqdn("_acme-challenge." + c.Host), text: c.Text}
		if p.Settings.Alias != "" {
			r.name = dns.CanonicalName(p.Settings.Alias)
		}
		r.name, err = to.resolveName(ctx, r.name)
		if err == nil {
			added = append(added, r) // a failed attempt may have taken effect
			err = to.add(ctx, r)
		}
		if err != nil {
			return cleanup, fmt.Errorf("cannot publish the dns-01 challenge for %s: %w", c.Host, err)
		}
	}
	if err := p.awaitRecords(ctx, added); err != nil {
		return cleanup, err
	}
	return cleanup, timeutil.SleepErr(ctx, time.Duration(p.Settings.Wait))
}

// remove removes records, even if ctx has ended.
func (p dnsPublisher) remove(ctx context.Context, provider dnsProvider, records []txtRecord) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for _, r := range records {
		if err := provider.remove(ctx, r); err != nil {
			p.Log.Warn("failed to remove the TXT record of an ACME challenge; it is harmless and can be deleted by hand", "record", r.name, "error", err)
		}
	}
}

// awaitRecords waits until each of the servers to check serves all records.
func (p dnsPublisher) awaitRecords(ctx context.Context, records []txtRecord) error {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	for _, server := range p.Settings.Check {
		for _, r := range records {
			for !servesRecord(ctx, withDNSPort(server), r) {
				if err := timeutil.SleepErr(ctx, propagationPollInterval); err != nil {
					return fmt.Errorf("name server %s does not serve the TXT record at %s; check its zone transfers and acme.dns.check: %w", server, r.name, err)
				}
			}
		}
	}
	return nil
}

// servesRecord reports whether a name server is known to answer with r.
func servesRecord(ctx context.Context, server string, r txtRecord) bool {
	client := dns.Client{Net: "tcp", Timeout: dnsQueryTimeout}
	query := new(dns.Msg).SetQuestion(r.name, dns.TypeTXT)
	reply, _, err := client.ExchangeContext(ctx, query, server)
	if err != nil { // some firewalls allow only UDP
		client.Net = "udp"
		reply, _, err = client.ExchangeContext(ctx, query.SetEdns0(1232, false), server)
	}
	return err == nil && slices.ContainsFunc(reply.Answer, func(rr dns.RR) bool {
		txt, ok := rr.(*dns.TXT)
		return ok && strings.Join(txt.Txt, "") == r.text
	})
}

// withDNSPort adds the DNS port to an address that has none.
func withDNSPort(server string) string {
	if _, _, err := net.SplitHostPort(server); err == nil {
		return server
	}
	return net.JoinHostPort(strings.Trim(server, "[]"), "53")
}
