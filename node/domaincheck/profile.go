package domaincheck

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"strings"

	"quorumta/delivery/outgoing"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/toolchain/compile"
)

// profileRequest asks for a node's profile for Domain, with its certificates for the MX hosts in Hosts.
type profileRequest struct {
	Domain string   `json:"domain"`
	Hosts  []string `json:"hosts"`
}

// profile describes how one node sends and receives the mail of a domain. It has no secrets.
type profile struct {
	Node     string            `json:"node"`
	Hostname string            `json:"hostname"`
	Flows    []flow            `json:"flows"`
	Inbound  []inboundListener `json:"inbound"`
	// KeepsKeys is always set. Without it, release 28b0bacb warns that ACME renewals replace the key.
	KeepsKeys bool `json:"keeps_keys"`
	// Findings holds what the node has found out by itself.
	Findings []finding `json:"findings"`
}

// flow is the domain's mail, or the node's bounces, on one route to other domains.
type flow struct {
	Bounce bool `json:"bounce"`
	// Sender is the domain of the reverse-path, or "" for the null sender. Author is that of the From header.
	Sender string                `json:"sender"`
	Author string                `json:"author"`
	Keys   []outgoing.SigningKey `json:"keys"`
	// Uncertain is set if the mail may have another reverse-path or further signatures.
	Uncertain bool     `json:"uncertain"`
	Sources   []source `json:"sources"`
}

// source is a client as the recipient's server sees it.
type source struct {
	// Addr is the zero Addr, and Helo "", if it is unknown.
	Addr netip.Addr `json:"addr"`
	Helo string     `json:"helo"`
	// Pool names the pool member, if the address is from a pool.
	Pool string `json:"pool"`
	// Smarthost is set if the client is not ours, and may change and sign the message.
	Smarthost bool `json:"smarthost"`
}

// inboundListener is a listener that may receive mail from other domains.
type inboundListener struct {
	Name string `json:"name"`
	// Addrs lists the addresses at which it is reached, and Public those that can be published.
	Addrs  []netip.Addr `json:"addrs"`
	Public []netip.Addr `json:"public"`
	// Accepts is set if it accepts mail for the domain from anyone.
	Accepts bool `json:"accepts"`
	// Refuses is set if it is known to reject every recipient in the domain from an untrusted client.
	Refuses bool `json:"refuses"`
	// Translated lists those of Addrs that belong to a NAT gateway, which may forward port 25 to another server.
	Translated []netip.Addr `json:"translated"`
	// Chains maps each MX host to the certificate chains, in DER, that clients get for it.
	Chains map[string][][][]byte `json:"chains"`
}

// profiler builds a node's profile.
type profiler struct {
	*Settings
	profile
	host   host
	domain string
	// usedPools holds the names of the pools that the flows use.
	usedPools map[string]bool
}

// profile serves methodProfile. It describes how this node sends a domain's mail, and how its MX listeners receive it.
func (m *Monitor) profile(ctx context.Context, q profileRequest) (profile, error) {
	p := &profiler{Settings: m.settings.Load(), host: m.host, domain: q.Domain, usedPools: map[string]bool{}}
	p.Hostname = dns.Canonical(m.o.Hostname)
	p.KeepsKeys = true
	p.Outgoing.RecheckStaged()
	p.addFlows(ctx)
	for _, pool := range p.File.Pools {
		if !p.usedPools[pool.Name] {
			p.addFinding(passedFinding(checkSetup, "Pool %s was not checked, because it does not deliver this domain's mail to MX hosts.", pool.Name))
		}
	}
	rcpt, err := compile.Stage(p.File, p.File.Policy.RCPT)
	if err != nil {
		return profile{}, err
	}
	for _, l := range mxListeners(m.o.Listeners()) {
		in := inboundListener{Name: l.Settings.Name, Chains: map[string][][][]byte{}}
		_, in.Accepts = compile.AcceptsUntrusted(p.File, rcpt, l.Settings.Name, q.Domain)
		in.Refuses = !in.Accepts && p.refusesDomain(in.Name)
		p.addAddresses(&in, l.Settings.Address)
		for _, name := range q.Hosts {
			in.Chains[name] = presentedChains(l, name)
		}
		p.Inbound = append(p.Inbound, in)
	}
	return p.profile, nil
}

// refusesDomain reports whether no rule can accept a recipient in the domain from an untrusted client of a listener.
func (p *profiler) refusesDomain(listener string) bool {
	// The address is from a documentation network (RFC 5737), and stands for an untrusted client.
	s := policy.PartialEvaluator{
		Env: p.File.Env(), KnownVariables: []string{"rcpt.domain", "client.ip", "client.login", "client.listener", "client.certificate"},
		Input: &policy.Input{ClientIP: netip.MustParseAddr("203.0.113.77"), Listener: listener, Rcpt: mail.Address{Local: "anybody", Domain: p.domain}},
	}
	for _, r := range p.File.Policy.RCPT {
		canMatch, canBeFalse := s.EvalCondition(r.If)
		// The verdict rcpt.refusal can only reject.
		if !canMatch || r.DryRun || r.Verdict == "rcpt.refusal" {
			continue
		}
		switch {
		case r.Verdict != "" || r.Action == "accept" || r.Action == "hold" || r.Action == "discard":
			return false
		case !canBeFalse && (r.Action == "reject" || r.Action == "defer"):
			return true
		}
	}
	return true
}

// addFinding adds a finding to the profile.
func (p *profiler) addFinding(f finding) { p.Findings = append(p.Findings, f) }

// mxListeners returns the listeners on port 25. If there are none, it returns those that port 25 may be forwarded to.
func mxListeners(all []Listener) []Listener {
	var standard, forwarded []Listener
	for _, l := range all {
		s := &l.Settings
		if s.IsUnixSocket() || s.TLSMode() == "implicit" {
			continue
		}
		switch {
		case strings.HasSuffix(s.Address, ":25"):
			standard = append(standard, l)
		case len(s.Logins) == 0 && (s.Submission == nil || s.Submission.From != "") && !strings.HasSuffix(s.Address, ":587"):
			// A listener that is only for submission does not serve as an MX host.
			forwarded = append(forwarded, l)
		}
	}
	if len(standard) > 0 {
		return standard
	}
	return forwarded
}

// addAddresses adds the addresses at which a listener is reached.
func (p *profiler) addAddresses(in *inboundListener, address string) {
	name, _, _ := net.SplitHostPort(address)
	local := []netip.Addr{parseAddr(name)}
	if !local[0].IsValid() || local[0].IsUnspecified() {
		local = slices.DeleteFunc(p.host.addresses(), netip.Addr.IsLoopback)
	}
	for _, addr := range local {
		outside, ok := publicAddress(p.File, addr)
		in.Addrs = append(in.Addrs, addr, outside)
		if ok && !outside.IsLoopback() {
			in.Public = append(in.Public, outside)
		}
		if outside != addr {
			in.Translated = append(in.Translated, outside)
		}
	}
}

// presentedChains returns the certificate chains that a listener presents for a name: to a modern client, and to
// one that supports only RSA.
func presentedChains(l Listener, name string) (chains [][][]byte) {
	if l.TLS == nil || l.Settings.TLSMode() == "off" {
		return nil
	}
	rsa := []tls.SignatureScheme{tls.PSSWithSHA256}
	modern := append([]tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519}, rsa...)
	for _, schemes := range [][]tls.SignatureScheme{modern, rsa} {
		cert, err := l.TLS.GetCertificate(&tls.ClientHelloInfo{ServerName: name, SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: schemes})
		if err == nil && cert != nil && (len(chains) == 0 || !bytes.Equal(chains[0][0], cert.Certificate[0])) {
			chains = append(chains, cert.Certificate)
		}
	}
	return chains
}
