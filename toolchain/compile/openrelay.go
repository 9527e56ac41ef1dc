package compile

import (
	"quorumta/config"
	"quorumta/smtp/rules"
	"quorumta/toolchain/relaycheck"
)

// OpenRelayWarnings returns a warning for each listener that is an open relay and does not set open_relay, naming the rule. The
// tables of f must be bound.
func OpenRelayWarnings(f *config.File, rcpt []rules.Rule) (found []string) {
	clients := newClientClassifier(f, rcpt)
	for _, l := range f.Listeners {
		if warning := relaycheck.OpenRelayWarning(f, clients, &l); warning != "" {
			found = append(found, warning)
		}
	}
	return found
}

// AcceptsUntrusted reports whether a listener accepts mail for a domain from an untrusted client, and by which
// rule. It assumes that DNS, routers and callouts all favor the client.
func AcceptsUntrusted(f *config.File, rcpt []rules.Rule, listener, domain string) (rule string, ok bool) {
	opening, open := newClientClassifier(f, rcpt).FindOpening(rules.RelayProbe{Listener: listener, Domain: domain})
	return opening.Rule, open && opening.Claim == ""
}

// newClientClassifier returns the classifier for f, given its recipient rules.
func newClientClassifier(f *config.File, rcpt []rules.Rule) *rules.Clients {
	connect, _ := Stage(f, f.Policy.Connect, config.ConnectVariableGroups()...) // invalid rules keep nobody out
	return relaycheck.NewClients(f, connect, rcpt, nil)
}
