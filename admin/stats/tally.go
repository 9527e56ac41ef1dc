package stats

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// The limits on the clients of a ClientTally, and on the senders of all of them.
const (
	maxClients = 50_000
	maxSenders = 200_000
)

// ClientTally counts messages by client.
type ClientTally struct {
	// Examine, if not nil, adds what the rules do with a message to the findings about its client. It returns the
	// addresses to count as the message's senders.
	Examine func(a *event.Accepted, found *api.ClientRelay) (senders []string)

	sendersPerDomain int
	clients          map[clientIdentity]*clientCounts
	// senders is the number of addresses and domains that are stored for all clients.
	senders int
}

// clientIdentity distinguishes clients.
type clientIdentity struct {
	address, login, certificate, apiKey string
	owner                               mail.Application
}

// clientCounts holds the counts of one client. Its senders are in domains, by normalized domain.
type clientCounts struct {
	api.MailClient
	domains map[string]*domainSenders
}

// domainSenders holds a client's senders in one domain.
type domainSenders struct {
	api.ClientSender
	// senders is keyed by normalized address. It is nil once there have been too many.
	senders map[string]*api.ClientSender
}

// NewClientTally returns a ClientTally that replaces a client's senders with their domain if it has more than sendersPerDomain.
func NewClientTally(sendersPerDomain int) *ClientTally {
	return &ClientTally{sendersPerDomain: sendersPerDomain, clients: map[clientIdentity]*clientCounts{}}
}

// IsSubmitted reports whether a client sent the message, as opposed to the relay or an operator who resent it.
func IsSubmitted(a *event.Accepted) bool {
	return a.Cause == "" && a.Resent.OriginalID == "" && (a.Client.IP != "" || a.Client.Login != "" || a.Client.Listener != "")
}

// IsFull reports whether the ClientTally has reached its size limit, after which Add must not be called.
func (t *ClientTally) IsFull() bool { return len(t.clients) >= maxClients || t.senders >= maxSenders }

// Add counts a message that was accepted at the given time.
func (t *ClientTally) Add(a *event.Accepted, at time.Time) {
	certificate, _ := policy.RecordedInput(a.Inputs).Get(policy.InputCertificate)
	id := clientIdentity{a.Client.IP, a.Client.Login, certificate, a.Application.Name, a.Owner()}
	c := t.clients[id]
	if c == nil {
		c = &clientCounts{domains: map[string]*domainSenders{}}
		c.Address = id.address
		c.Login = id.login
		c.Certificate = id.certificate
		c.First.Time = at
		c.Application = id.apiKey
		c.Owner = id.owner.String()
		t.clients[id] = c
	}
	c.Messages++
	c.Recipients += uint64(len(a.Envelope.Recipients))
	c.Bytes += uint64(a.Size)
	if at.Before(c.First.Time) {
		c.First.Time = at
	}
	if !at.Before(c.Last.Time) {
		c.Last.Time = at
		c.Helo = a.Client.Helo
		c.Name = cmp.Or(a.Client.Name, c.Name)
	}
	if a.Client.TLS != "" {
		c.TLSMessages++
		c.TLS = a.Client.TLS
	}
	if !slices.Contains(c.Listeners, a.Client.Listener) {
		c.Listeners = append(c.Listeners, a.Client.Listener)
	}
	if t.Examine == nil {
		t.addSender(c, CheckedSender(a))
		return
	}
	if c.Relay == nil {
		c.Relay = &api.ClientRelay{}
	}
	for _, sender := range t.Examine(a, c.Relay) {
		t.addSender(c, sender)
	}
}

// CheckedSender returns the envelope sender that the recipient rules saw, or "" for the null sender.
func CheckedSender(a *event.Accepted) string {
	for _, name := range []string{policy.InputCheckedSender, policy.InputGivenSender} {
		if sender, recorded := policy.RecordedInput(a.Inputs).Get(name); recorded {
			return sender
		}
	}
	return a.Envelope.From.String()
}

// addSender counts a message from sender. It keeps the first spelling of each address and domain.
func (t *ClientTally) addSender(c *clientCounts, sender string) {
	name := sender[strings.LastIndexByte(sender, '@')+1:]
	d := c.domains[mail.Fold(name)]
	if d == nil {
		d = &domainSenders{api.ClientSender{Domain: name}, map[string]*api.ClientSender{}}
		c.domains[mail.Fold(name)] = d
	}
	d.Messages++
	key := mail.Fold(sender)
	if d.senders == nil {
		return
	}
	switch {
	case d.senders[key] != nil:
		d.senders[key].Messages++
	case len(d.senders) < t.sendersPerDomain:
		d.senders[key] = &api.ClientSender{Address: cmp.Or(sender, "<>"), Messages: 1}
		t.senders++
	default:
		t.senders = t.senders - len(d.senders) + 1
		d.senders = nil
	}
}

// Clients returns the clients, busiest first.
func (t *ClientTally) Clients() []api.MailClient {
	list := make([]api.MailClient, 0, len(t.clients))
	for _, c := range t.clients {
		summary := c.MailClient
		summary.Listeners = slices.Sorted(slices.Values(c.Listeners))
		for _, d := range c.domains {
			if d.senders == nil {
				summary.Senders = append(summary.Senders, d.ClientSender)
			}
			for _, s := range d.senders {
				summary.Senders = append(summary.Senders, *s)
			}
		}
		slices.SortFunc(summary.Senders, func(a, b api.ClientSender) int {
			return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.String(), b.String()))
		})
		list = append(list, summary)
	}
	slices.SortFunc(list, func(a, b api.MailClient) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Login, b.Login),
			cmp.Compare(a.Certificate, b.Certificate), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Application, b.Application))
	})
	return list
}
