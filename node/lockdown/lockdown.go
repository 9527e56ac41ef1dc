// Package lockdown finds out which clients have relayed and which rules let them, so that entries of applications can
// replace those rules. It evaluates the running rules for past mail, and contacts no server.
package lockdown

import (
	"net/netip"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// maxDisallowed limits api.ClientRelay.Disallowed.
const maxDisallowed = 20

// Examiner implements admin.ClientExaminer. It must be used by one goroutine.
type Examiner struct {
	file      *config.File
	clients   *rules.Clients
	hostnames []string
	accounts  func() (keys, logins []string, err error)
	// connect and rcpt hold the rules that decide whether mail is permitted, and positions the indexes in rcpt by name.
	connect, rcpt []rules.Rule
	positions     map[string]int
}

// NewExaminer returns an Examiner for f, whose compiled rules are in clients. hostnames lists the names of the nodes, and
// accounts returns those of the API keys and logins.
func NewExaminer(f *config.File, clients *rules.Clients, hostnames []string, accounts func() (keys, logins []string, err error)) *Examiner {
	// Greylisting would record the mail, and a hold permits nothing.
	isIgnored := func(r rules.Rule) bool { return r.DryRun || r.Greylist != nil || r.Verdict == policy.Hold }
	x := &Examiner{file: f, clients: clients, hostnames: hostnames, accounts: accounts, positions: map[string]int{}}
	x.connect = slices.DeleteFunc(slices.Clone(clients.Connect), isIgnored)
	x.rcpt = slices.DeleteFunc(slices.Clone(clients.Rcpt), isIgnored)
	for i := range x.rcpt {
		x.positions[x.rcpt[i].Name] = i
	}
	return x
}

// Hostnames implements admin.ClientExaminer.
func (x *Examiner) Hostnames() []string { return x.hostnames }

// Policy implements admin.ClientExaminer.
func (x *Examiner) Policy() *api.RelayPolicy {
	keys, logins, err := x.accounts()
	p := &api.RelayPolicy{Keys: keys}
	p.Logins = slices.DeleteFunc(logins, func(name string) bool {
		return x.clients.Applications.Identify(applications.Client{Login: name}) != nil
	})
	p.Networks, p.Unexamined = x.trustedNetworks()
	if err != nil {
		p.Unexamined = append(p.Unexamined, "the logins and API keys ("+err.Error()+")")
	}
	for _, e := range x.clients.Applications.Entries() {
		p.Declared = append(p.Declared, e.Name)
	}
	analyzer := x.file.Env().NewAnalyzer()
	for i := range x.file.Policy.RCPT {
		r := &x.file.Policy.RCPT[i]
		p.Rules = append(p.Rules, describeRule(r, analyzer.Analyze(r.If)))
	}
	return p
}

// describeRule describes a recipient rule, given the analysis of its condition.
func describeRule(r *value.Rule, condition *policy.Analysis) api.RelayRule {
	stops := (r.Action != "" && r.Action != "accept") || r.Verdict != "" || r.Greylist > 0
	return api.RelayRule{
		Name: r.Name, MayRefuse: stops && !r.DryRun && !condition.IsFalse(), IsComputed: r.Verdict != "",
		HasEffects:    len(r.Set)+len(r.HeadersAdd)+len(r.HeadersRemove) > 0 || r.Delay+r.Journal+r.Application != "",
		IsRestrictive: condition.Uses("sender", "rcpt", "message.size", "message.recipients", "client.tls"),
	}
}

// Examine implements admin.ClientExaminer. It adds to found what an accepted message shows about its client: the entry
// that declares it, its recipients, and the senders that the entry forbids. It returns the envelope and header senders.
func (x *Examiner) Examine(a *event.Accepted, found *api.ClientRelay) (senders []string) {
	given := smtp.GivenAddressesOf(a)
	input := inputFor(a, given.Sender)
	entry := x.clients.Applications.Identify(applications.Client{APIKey: a.Application.Name, Login: a.Client.Login, Addr: input.ClientIP})
	if entry != nil {
		found.Declared = entry.Name
		input.IdentifyAs(entry.Name, entry.RuleName())
	}
	for _, to := range given.Recipients {
		input.Rcpt = to
		x.examineRecipient(input, found)
	}
	used := []mail.Address{given.Sender}
	for _, author := range given.Authors {
		switch {
		case author.Domain == "":
			found.HasMalformedAuthor = true
		case given.Sender.IsNull() && strings.EqualFold(author.Local, "mailer-daemon") && x.file.Env().IsHostname(author.Domain):
			// The node has added it, and every entry allows it.
		case author != given.Sender:
			used = append(used, author)
		}
	}
	for _, sender := range used {
		senders = append(senders, sender.String())
		isDisallowed := entry != nil && !entry.Senders.Allows(sender, x.file.Env().IsHostname)
		if isDisallowed && len(found.Disallowed) < maxDisallowed {
			found.Disallowed = addOnce(found.Disallowed, sender.String())
		}
	}
	return senders
}

// inputFor returns the variables of a message, except for its recipient. sender is the one that the client gave.
func inputFor(a *event.Accepted, sender mail.Address) policy.Input {
	c := &a.Client
	recorded := policy.RecordedInput(a.Inputs)
	if text, rewritten := recorded.Get(policy.InputCheckedSender); rewritten {
		sender, _ = mail.ParseAddress(text) // we formatted it
	}
	input := policy.Input{ClientName: c.Name, Helo: c.Helo, Login: c.Login, TLS: c.TLS != "", Listener: c.Listener, Sender: sender}
	input.ClientIP, _ = netip.ParseAddr(c.IP) // a local program has no address
	input.Certificate, _ = recorded.Get(policy.InputCertificate)
	if key := a.Application.Name; key != "" {
		input.Application = mail.NamedApplication(key)
	}
	return input
}

// examineRecipient adds to found which rules the mail in input depends on.
func (x *Examiner) examineRecipient(input policy.Input, found *api.ClientRelay) {
	if x.skipsRules(&input) {
		found.HasRelayed = found.HasRelayed || !x.isInbound(input)
		return
	}
	t := x.trace(input)
	if found.Assigned == "" && found.Declared == "" {
		found.Assigned = t.assigned
	}
	if t.isPermittedOtherwise && len(t.accepting) == 0 {
		return
	}
	if len(t.accepting) == 0 {
		found.IsUnexplained = true
		return
	}
	found.Accepting = addOnce(found.Accepting, t.accepting...)
	found.Rejecting = addOnce(found.Rejecting, t.rejecting...)
	if t.isPermittedOtherwise && len(t.rejecting) == 0 {
		return
	}
	if x.isInbound(input) {
		found.IsInbound = true
		return
	}
	found.HasRelayed = true
	if input.Certificate != "" && input.Login == "" {
		input.Certificate = ""
		found.NeedsCertificate = found.NeedsCertificate || !x.trace(input).isAccepted()
	}
}

// skipsRules reports whether the mail in input comes from a local program through the implicit listener of the sendmail
// command, which accepts it without the recipient rules.
func (x *Examiner) skipsRules(input *policy.Input) bool {
	return !input.ClientIP.IsValid() && !slices.ContainsFunc(x.file.Listeners, func(l value.Listener) bool { return l.Name == input.Listener })
}

// unknownClient is the address of a client that no configuration knows. It is never contacted.
var unknownClient = netip.MustParseAddr("28.77.3.77")

// unknownRecipient returns an address in a domain that no configuration knows.
func unknownRecipient() mail.Address {
	return mail.Address{Local: "anybody", Domain: "elsewhere.invalid"}
}

// isInbound reports whether an unknown client could send the mail in input, but could not relay.
func (x *Examiner) isInbound(input policy.Input) bool {
	other := policy.Input{ClientIP: unknownClient, ClientName: "mail.stranger.invalid", Helo: input.Helo, TLS: input.TLS, Listener: input.Listener}
	other.Sender = input.Sender
	other.Rcpt = input.Rcpt
	if !x.trace(other).isAccepted() {
		return false
	}
	other.Rcpt = unknownRecipient()
	return !x.trace(other).isAccepted()
}

// ruleTrace is the way of some mail through the recipient rules, if each rule that lets its client relay is skipped.
type ruleTrace struct {
	// accepting lists those rules, and rejecting the later ones that would then stop the mail.
	accepting, rejecting []string
	// isPermittedOtherwise is set if the mail ends at a rule that is about its recipient, or at its application's entry.
	isPermittedOtherwise bool
	// assigned is the application that a rule names.
	assigned string
}

// isAccepted reports whether the rules accept the mail as they are.
func (t ruleTrace) isAccepted() bool { return len(t.accepting) > 0 || t.isPermittedOtherwise }

// trace follows the mail in input through the rules.
func (x *Examiner) trace(input policy.Input) (t ruleTrace) {
	to := input.Rcpt
	input.Rcpt = mail.Address{}
	input.Queries = policy.NewOfflineCache()
	_, _ = rules.Decide(x.connect, &input, nil) // only its variables matter, since the client was admitted
	input.Rcpt = to
	for next := 0; ; {
		o, err := rules.Decide(x.rcpt[next:], &input, nil)
		if input.ApplicationAssigned && len(t.accepting) == 0 {
			t.assigned = input.Application.Name
		}
		name, _, _ := strings.Cut(o.Rule, " ") // a note may follow
		i, isRule := x.positions[name]
		switch {
		case err != nil, o.Verdict == "":
			return t
		case o.Verdict == policy.Reject, o.Verdict == policy.Defer:
			if len(t.accepting) == 0 || !isRule || i < next {
				return t
			}
			t.rejecting = append(t.rejecting, name)
		case isRule && i >= next && x.acceptsAnyRecipient(i, input):
			t.accepting = append(t.accepting, name)
		default:
			t.isPermittedOtherwise = true
			return t
		}
		next = i + 1
	}
}

// acceptsAnyRecipient reports whether rule i would also accept the mail in input for an unknown domain.
func (x *Examiner) acceptsAnyRecipient(i int, input policy.Input) bool {
	input.Rcpt = unknownRecipient()
	input.EntryRule = ""
	o, err := rules.Decide(x.rcpt[i:i+1], &input, nil)
	return err == nil && o.Verdict == policy.Accept
}

// addOnce appends the names that list lacks.
func addOnce(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
