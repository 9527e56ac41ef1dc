package relaycheck

import (
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/table"
	"quorumta/smtp/rules"
)

// HoldWarnings returns a warning for each recipient rule whose hold is known to end in a refusal: for a client that may
// not relay, or for a recipient who has a router but whom no rule accepts. f and c are as for FindOpening.
func HoldWarnings(f *config.File, c *rules.Clients) (warnings []strict.Finding) {
	// Greylisting would record the mail.
	stage := slices.DeleteFunc(slices.Clone(c.Rcpt), func(r rules.Rule) bool { return r.DryRun || r.Greylist != nil })
	for _, r := range f.Policy.RCPT {
		if r.Action != "hold" && r.Verdict == "" {
			continue
		}
		p := holdProbe{file: f, clients: c, stage: stage, rule: r.Name}
		for _, key := range heldKeys(f, &r) {
			if refused := p.describeRefused(key); refused != "" {
				warnings = append(warnings, strict.Warningf(f.Path(), "policy rule %s holds %s, but that mail is refused instead, because a hold does not permit relaying; "+
					"if it is meant to be relayed, accept it in a later rule or with a broader RELAY entry", r.Name, refused))
				break
			}
		}
	}
	return warnings
}

// heldKeys returns some of the networks, addresses and domains whose mail a rule may hold.
func heldKeys(f *config.File, r *value.Rule) (keys []string) {
	add := func(key, _ string) {
		if len(keys) < maxSamples {
			keys = append(keys, key)
		}
	}
	// heldBy is the key under which summarize caches the result for a table.
	type heldBy struct{ everyEntry bool }
	held := heldBy{r.Action == "hold"}
	firstHeld := func(entries scanFunc) (first []string) {
		entries(func(key, value string) {
			if len(first) < maxSamples && (held.everyEntry || actionOf(value) == "HOLD") {
				first = append(first, key)
			}
		})
		return first
	}
	addHeld := func(s entrySource) {
		for _, key := range slices.Concat(firstHeld(s.scanInline), summarize(s, held, firstHeld)) {
			add(key, "")
		}
	}
	expr := r.If + "\n" + r.Verdict
	for _, m := range references(f, expr) {
		// A match is either a string literal (m[1] or m[2]), or the section (m[3]) and name (m[4]) of a table.
		if m[3] == "" {
			add(m[1]+m[2], "")
		} else {
			addHeld(entriesOf(f, m[3], strings.Trim(m[4], "`")))
		}
	}
	analyzer := f.Env().NewAnalyzer()
	for _, variable := range slices.Concat(analyzer.Analyze(r.If).Variables, analyzer.Analyze(r.Verdict).Variables) {
		name, isNetwork := strings.CutPrefix(variable, "nets.")
		if n, ok := f.Nets[name]; ok && isNetwork {
			for _, network := range n.List {
				add(netip.Prefix(network).String(), "")
			}
			table.Scan(n.File, table.Options{SingleLine: true}, add)
		}
	}
	return keys
}

// holdProbe tries the holds of one rule on hypothetical mail.
type holdProbe struct {
	file    *config.File
	clients *rules.Clients
	stage   []rules.Rule
	rule    string
}

// describeRefused describes the mail that is refused although the rule holds it because of key, or returns "".
func (p holdProbe) describeRefused(key string) string {
	untrusted := unknownClients[0]
	foreign := mail.Address{Local: "anybody", Domain: foreignDomain}
	if network, err := table.ParseNetwork(strings.TrimPrefix(strings.ToLower(key), "ipv6:")); err == nil {
		if p.isRefused(network.Addr(), foreign) {
			return "the mail that " + key + " sends to other domains without logging in"
		}
		return ""
	}
	if to, hasDomain := matchingAddress(key); hasDomain && hasOwnRouter(p.file, to.Domain) && p.isRefused(untrusted, to) && !p.isRefused(untrusted, foreign) {
		return "inbound mail for " + key
	}
	return ""
}

// isRefused reports whether the rule holds the client's mail to a recipient, and no listener accepts it from any of the
// sample senders. It returns false if that depends on a lookup in another server.
func (p holdProbe) isRefused(client netip.Addr, to mail.Address) bool {
	refused := false
	senders := append([]mail.Address{{Local: "somebody", Domain: untrustedDomain}}, p.clients.Samples...)
	for listener := range p.clients.Listeners {
		for _, sender := range senders {
			f := policy.Input{
				ClientIP: client, ClientName: "mail." + untrustedDomain, Helo: "mail." + untrustedDomain,
				TLS: true, Listener: listener, Sender: sender, Rcpt: to,
				Queries: policy.NewOfflineCache(),
			}
			held := false
			o, err := rules.Decide(p.stage, &f, func(s rules.Step) {
				held = held || (s.Rule == p.rule && s.Decision.Verdict == policy.Hold)
				refused = refused || (held && s.Rule == policy.HoldDeniesRelayNote)
			})
			if !held && !refused {
				break
			}
			if held && (err != nil || o.Verdict == policy.Hold || f.Queries.HasAssumedNoMatch()) {
				return false
			}
		}
	}
	return refused
}

// hasOwnRouter reports whether some router can match a domain, but not an unknown one.
func hasOwnRouter(f *config.File, domain string) bool {
	return slices.ContainsFunc(f.Routers, func(r config.Router) bool {
		return mayRoute(f, &r, domain) && !mayRoute(f, &r, foreignDomain)
	})
}
