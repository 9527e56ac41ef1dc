package node

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/node/readiness"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/providers"
	"quorumta/smtp"
	"quorumta/toolchain/simulation"
)

// The identity that filters and policy services see. They may count or record clients, so they must not take a test
// session for the client's own mail.
const (
	probeUser   = "quorumta-probe"
	probeDomain = "probe.invalid"
	probeHost   = "localhost"
	probeIP     = "127.0.0.1"
)

// replyLine matches a reply in the transcript of a test session, and captures it.
var replyLine = regexp.MustCompile(`(?m)^< (\d{3}.*)$`)

// runSampleSession replays a client's recorded session (a sample) in a test session, which stores nothing, and returns how
// this node would answer now. It uses the first listener of o, which has no rate limits or greylisting. replies recognizes the
// throttling replies of filters and policy services, which are not failures of this node.
func runSampleSession(ctx context.Context, o smtp.Options, replies *providers.Table, s readiness.Sample) readiness.SampleOutcome {
	addr, err := netip.ParseAddr(s.IP)
	if err != nil {
		return readiness.SampleUnknown
	}
	if isThrottling(replies, s.Reply) {
		return readiness.SamplePassed
	}
	anonymizeClient(&o.Policy)
	client := simulation.Client{Addr: addr, TLS: s.TLS || s.Login != "", Login: s.Login, Written: true}
	var transcript strings.Builder
	_ = simulation.Play(ctx, o, client, bufio.NewReader(strings.NewReader(sampleScript(s))), &transcript) // the replies so far decide
	inContent := false
	for _, match := range replyLine.FindAllStringSubmatch(transcript.String(), -1) {
		reply := match[1]
		switch {
		case reply[0] == '4' && isThrottling(replies, reply):
			return readiness.SamplePassed
		case reply[0] == '4':
			return readiness.SampleDeferred
		case inContent: // rules may well reject content that is not the client's
			return readiness.SamplePassed
		case reply[0] == '5':
			return readiness.SampleRejected
		}
		inContent = reply[0] == '3'
	}
	if ctx.Err() != nil {
		return readiness.SampleDeferred
	}
	return readiness.SampleUnknown
}

// sampleScript returns the commands and the message of a test session.
func sampleScript(s readiness.Sample) string {
	domain := probeDomain
	if from, err := mail.ParseAddress(s.From); err == nil {
		domain = cmp.Or(from.Domain, domain)
	}
	return strings.Join([]string{
		"EHLO " + cmp.Or(s.Helo, probeDomain),
		"MAIL FROM:<" + s.From + "> SMTPUTF8",
		"RCPT TO:<" + cmp.Or(s.To, "postmaster") + ">",
		"DATA",
		"From: " + probeUser + "@" + domain,
		"To: " + probeUser + "@" + probeDomain,
		"Date: " + time.Now().Format(time.RFC1123Z),
		"Message-ID: <" + newProbeSender().String() + ">",
		"Subject: Readiness probe",
		"",
		"This message tests the relay, and is not delivered.",
		".",
	}, "\n")
}

// isThrottling reports whether a reply means greylisting or a rate limit.
func isThrottling(replies *providers.Table, line string) bool {
	reply, ok := providers.ParseReply(line)
	if !ok {
		return false
	}
	class := replies.Classify(providers.Source{Relay: true}, reply)
	return slices.Contains([]providers.Meaning{
		"greylisted", providers.TooFast, providers.Quota, providers.TooManyConnections, providers.TooManyMessages,
	}, class.Meaning)
}

// newProbeSender returns an address that no service has seen, so that greylisting treats it alike on all nodes.
func newProbeSender() mail.Address {
	return mail.Address{Local: probeUser + "-" + strings.ToLower(rand.Text()), Domain: probeDomain}
}

// anonymizeClient makes the filters and policy services of p see the probe's identity. Rules still see the client.
func anonymizeClient(p *smtp.Policy) {
	chain := slices.Clone(p.Inspection.Filters)
	for i := range chain {
		chain[i].Filter = anonymousFilter{chain[i].Filter}
	}
	p.Inspection.Filters = chain
	query := p.Sources.PolicyService
	p.Sources.PolicyService = func(ctx context.Context, address string, f *policy.Input) (string, error) {
		probe := policy.Input{
			ClientIP: netip.MustParseAddr(probeIP), ClientName: probeHost, Helo: probeHost, Sender: newProbeSender(), Recipients: f.Recipients,
			Queries: f.Queries,
			Content: f.Content,
		}
		if !f.Rcpt.IsNull() {
			probe.Rcpt = mail.Address{Local: probeUser, Domain: probeDomain}
		}
		return query(ctx, address, &probe)
	}
}

// anonymousFilter replaces the client and the envelope with the probe's identity.
type anonymousFilter struct{ next filter.Filter }

// Begin implements filter.Filter.
func (f anonymousFilter) Begin(ctx context.Context, m *filter.Mail) (filter.Scan, error) {
	to := mail.Recipient{Address: mail.Address{Local: probeUser, Domain: probeDomain}}
	return f.next.Begin(ctx, &filter.Mail{
		Client:   filter.Client{IP: netip.MustParseAddr(probeIP), Name: probeHost, Helo: probeHost, Listener: m.Client.Listener, Hostname: m.Client.Hostname},
		Envelope: mail.Envelope{From: newProbeSender(), Recipients: []mail.Recipient{to}},
		ID:       m.ID,
		Size:     m.Size,
	})
}
