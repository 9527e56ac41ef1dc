package notify

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/limit"
	"quorumta/mail"
)

// sendTimeout limits one attempt to notify a destination, and connectTimeout the opening of a connection.
const (
	sendTimeout    = 45 * time.Second
	connectTimeout = 10 * time.Second
)

// channelFailsAlert is the name of the alert about a failing channel. Its subject is the channel's name.
const channelFailsAlert = "QuorumtaAlertChannelFails"

// Environment is what channels need from their node.
type Environment struct {
	// Dial opens a TCP connection. If it is nil, the operating system does.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// SendRouted delivers a message as the routers say, and returns the number of addresses that have accepted it.
	SendRouted func(ctx context.Context, from, to mail.Address, content []byte, why limit.Purpose) (int, error)
	// Submit delivers a message over a new connection to a channel's own host.
	Submit func(ctx context.Context, conn net.Conn, channel MailSettings, from, to mail.Address, content []byte, why limit.Purpose) error
	// MemberAt returns the member that accepts mail at an address.
	MemberAt func(netip.AddrPort) (string, bool)
	// Start starts a command as the node's user, in its own process group.
	Start func(*exec.Cmd) error
	// WebURL is the address of the node's web UI, or "".
	WebURL string
}

// dial opens a connection within connectTimeout.
func (e Environment) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if e.Dial != nil {
		return e.Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Settings are the channels and the heartbeat of one configuration. They are immutable.
type Settings struct {
	origin       origin
	witness      bool
	destinations []destination
	// heartbeat may be nil.
	heartbeat         *destination
	heartbeatInterval time.Duration
}

// NewSettings returns the settings of f. Files other than passwords are read for each notification, so they can change
// without a reload. A witness gets no channels, because it may lack the routers and the secrets.
func NewSettings(f *config.File, env Environment) Settings {
	if f.Cluster.Witness {
		return Settings{witness: true}
	}
	name := cmp.Or(sanitizeLine(f.Alerts.Name), strict.WithDefaults(config.Alerts{}).Name)
	s := Settings{origin: origin{Cluster: name, Node: f.Node, Host: f.Hostname, WebURL: env.WebURL}}
	for _, c := range f.Alerts.Channels {
		d := destination{channel: c.Name, criticalOnly: c.Severity == "critical"}
		switch {
		case c.Mail != nil:
			for _, to := range c.Mail.To {
				d.recipient = mail.Address(to).String()
				d.transmit = newMailChannel(f, env, *c.Mail, mail.Address(to)).send
				s.destinations = append(s.destinations, d)
			}
		case c.Webhook != nil:
			d.transmit = webhookChannel{env, *c.Webhook}.send
			s.destinations = append(s.destinations, d)
		default:
			d.transmit = commandChannel{env, c.Command}.send
			s.destinations = append(s.destinations, d)
		}
	}
	s.destinations = append(s.destinations, contactDestinations(f, env)...)
	if h := f.Alerts.Heartbeat; h != nil {
		w := webhookChannel{env, config.AlertWebhook{URL: h.URL, URLFile: h.URLFile, CA: h.CA}}
		s.heartbeatInterval = time.Duration(strict.WithDefaults(*h).Interval)
		s.heartbeat = &destination{
			channel:  config.HeartbeatName,
			transmit: func(ctx context.Context, _ *notification) error { return w.request(ctx, http.MethodGet, nil) },
		}
	}
	return s
}

// destination is a channel, one recipient of a mail channel, or one contact of an application. Recipients are separate
// so that retries for one send no duplicates to the others.
type destination struct {
	channel, recipient string
	criticalOnly       bool
	// application is set for a contact, who gets only the alerts about that application.
	application string
	transmit    func(context.Context, *notification) error
}

// id identifies the destination on all nodes.
func (d destination) id() string {
	if d.recipient == "" {
		return d.channel
	}
	return d.channel + " <" + d.recipient + ">"
}

// wants reports whether the destination is told of a. The news of its own failure could reach it only when outdated.
func (d destination) wants(a api.Alert) bool {
	if d.application != "" {
		return a.Application == d.application
	}
	if a.Name == channelFailsAlert {
		return a.Subject != d.channel && !d.criticalOnly
	}
	return a.Critical || !d.criticalOnly
}

// send makes one attempt to notify the destination.
func (d destination) send(ctx context.Context, m *notification) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return d.transmit(ctx, m)
}
