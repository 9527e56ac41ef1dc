package rules

import (
	"net/netip"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// Clients tells our own clients from the others. A client is ours if
//
//   - it has logged in,
//   - it is a client of a declared application,
//   - the policy lets it relay, to any domain or to a recipient that an unknown client cannot reach, or
//   - a rule gives its application a name that an unknown client would not get for the same mail.
//
// The answers come from evaluating the rules on hypothetical mail, so it does not matter how a rule is written or what a
// network is called. That has no side effects, and does no I/O unless the caller passes a policy.NewLiveLookupCache.
// Clients is safe for concurrent use.
type Clients struct {
	Connect, Rcpt, Content []Rule
	// Applications holds the declared applications. It may be nil.
	Applications *applications.Set
	// Listeners maps the name of each network listener to whether it is an open relay on purpose.
	Listeners map[string]bool
	// Samples are addresses that the rules mention. They stand in for senders and recipients that are not known.
	Samples []mail.Address
	// Fingerprint, if not nil, identifies the rules and the current content of their tables, so that callers can cache results.
	// It reports false if it cannot.
	Fingerprint func() (string, bool)

	// keepsHeldEntries keeps decidePermission from looking past the entries of tables that say HOLD.
	keepsHeldEntries bool
}

// maxSamples limits the samples that are tried for a connection.
const maxSamples = 8

// unknownHost is the name of a hypothetical client.
const unknownHost = "mail.stranger.invalid"

// unknownRecipient returns an address in a domain that no configuration knows.
func unknownRecipient() mail.Address {
	return mail.Address{Local: "anybody", Domain: "elsewhere.invalid"}
}

// unknownClients has scattered public addresses of each family, which are only compared and never contacted.
// Documentation addresses would not do, because examples trust them and lists of bogons reject them.
var unknownClients = [][]netip.Addr{
	{
		netip.MustParseAddr("28.77.3.77"), netip.MustParseAddr("215.77.3.77"), netip.MustParseAddr("55.77.3.77"),
		netip.MustParseAddr("133.77.3.77"), netip.MustParseAddr("196.77.3.77"),
	},
	{netip.MustParseAddr("2477:77::77"), netip.MustParseAddr("2877:77::77"), netip.MustParseAddr("2c77:77::77")},
}

// IsOwn reports whether the client in input has logged in, belongs to an application, or is trusted by the rules. It
// tries sample mail, so the result does not depend on what the client sends. input.Queries supplies the results of slow
// lookups.
func (c *Clients) IsOwn(input *policy.Input) bool {
	if input.Login != "" || c.Applications.ByAddress(input.ClientIP) != nil {
		return true
	}
	x := hypotheticalMail(input.ClientIP, input.Listener, input.Queries)
	x.ClientName = input.ClientName
	x.Certificate = input.Certificate
	return c.mayRelayAnywhere(x) || c.isPrivilegedForSamples(x)
}

// IsOwnMail reports whether the mail in f shows that its client is ours. It finds the rights that depend on a sender,
// a recipient or a lookup which IsOwn could not know.
func (c *Clients) IsOwnMail(input *policy.Input) bool {
	x := *input
	x.Vars = nil // the rules set them again
	return c.mayRelayAnywhere(x) || c.isPrivileged(x)
}

// IsOwnAddress is like IsOwn for a client of which only the address is known. A listener that is open to everyone
// counts only if all are.
func (c *Clients) IsOwnAddress(addr netip.Addr) bool {
	if c.Applications.ByAddress(addr) != nil {
		return true
	}
	everywhere := len(c.Listeners) > 0
	for listener := range c.Listeners {
		x := hypotheticalMail(addr, listener, nil)
		if c.isPrivilegedForSamples(x) {
			return true
		}
		everywhere = everywhere && c.mayRelayAnywhere(x)
	}
	return everywhere
}

// hypotheticalMail returns the variables for a message between unknown addresses.
func hypotheticalMail(client netip.Addr, listener string, queries *policy.QueryCache) policy.Input {
	return policy.Input{
		ClientIP: client, Listener: listener, Helo: unknownHost, TLS: true,
		Sender: mail.Address{Local: "somebody", Domain: "stranger.invalid"}, Rcpt: unknownRecipient(),
		Queries: queries,
	}
}

// mayRelayAnywhere reports whether the client may send the mail in f to an unknown domain. An acceptance that rests on
// a guess counts only if that guess does not let everyone relay.
func (c *Clients) mayRelayAnywhere(input policy.Input) bool {
	input.Rcpt = unknownRecipient()
	s := c.simulate(input)
	return s.accepted && (!s.guessed || c.Listeners[input.Listener] || c.isPrivileged(input))
}

// isPrivilegedForSamples is like isPrivileged, and also tries the samples as sender and recipient.
func (c *Clients) isPrivilegedForSamples(input policy.Input) bool {
	return c.isPrivileged(input) || slices.ContainsFunc(c.Samples[:min(len(c.Samples), maxSamples)], func(sample mail.Address) bool {
		outbound := input
		outbound.Sender = sample
		inbound := input
		inbound.Rcpt = sample
		return c.isPrivileged(outbound) || c.isPrivileged(inbound)
	})
}

// isPrivileged reports whether the rules accept the mail in input, or name its application, because of who its client
// is. It compares the result with that for unknown clients.
func (c *Clients) isPrivileged(input policy.Input) bool {
	own := c.simulate(input)
	if !own.accepted && own.application == "" {
		return false
	}
	for _, addr := range unknownClients[0][:2] { // one of them might be blocked
		other := c.simulate(fromUnknownClient(input, addr))
		if (other.accepted || !own.accepted) && (own.application == "" || own.application == other.application) {
			return false
		}
	}
	return true
}

// fromUnknownClient returns the mail in input as a client at addr would send it, without any credentials.
func fromUnknownClient(input policy.Input, addr netip.Addr) policy.Input {
	input.ClientIP = addr
	input.ClientName = unknownHost
	input.Certificate = ""
	input.Login = ""
	input.Logins = nil
	input.EntryRule = ""
	return input
}

// simulation is what the rules do with hypothetical mail.
type simulation struct {
	accepted bool
	// rule has decided, and application is the name that the rules have assigned.
	rule, application string
	// guessed is the result of policy.QueryCache.HasAssumedAnswer.
	guessed bool
}

// simulate evaluates the rules offline. Content rules only name the application, and only if input has content.
func (c *Clients) simulate(input policy.Input) simulation {
	input.Queries = policy.NewOfflineCache(input.Queries)
	input.AssumeClientName(unknownHost)
	c.resetApplication(&input)
	o, err := decideHypothetically(c.Connect, &input)
	if err != nil || (o.Verdict != "" && !o.accepts()) {
		return simulation{}
	}
	o, err = c.decidePermission(&input)
	s := simulation{accepted: err == nil && o.accepts(), rule: o.Rule, guessed: input.Queries.HasAssumedAnswer()}
	if input.Content != nil {
		_, _ = decideHypothetically(c.Content, &input) // a rule that fails assigns no name
	}
	if input.ApplicationAssigned {
		s.application = input.Application.Name
	}
	return s
}

// resetApplication removes the name that a rule has assigned, and identifies the client if that has not been done.
func (c *Clients) resetApplication(input *policy.Input) {
	if input.EntryRule != "" {
		return
	}
	if input.ApplicationAssigned {
		input.ApplicationAssigned = false
		input.Application = mail.Application{}
	}
	if e := c.Applications.Identify(applications.Client{Login: input.Login, Aliases: input.Logins, Addr: input.ClientIP}); e != nil {
		input.IdentifyAs(e.Name, e.RuleName())
	}
}

// decideHypothetically evaluates rules for mail that is not being sent, as if it had passed greylisting.
func decideHypothetically(rules []Rule, input *policy.Input) (Outcome, error) {
	return (&evaluator{rules: rules, hypothetical: true}).decide(input)
}
