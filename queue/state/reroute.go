package state

import (
	"slices"

	"quorumta/queue/event"
)

// A routing override is stored in the status row if it applies to the whole message, and otherwise in each recipient.

// reroute applies a ReroutedRecipients event to the message or some of its recipients.
func (d *draft) reroute(e *event.Rerouted) Result {
	if len(e.Recipients) == 0 {
		if d.status.reroutes > 0 {
			d.status.reroutes++
			d.status.recipients.Each(func(_ uint32, r *Recipient) { r.Reroute = nil })
		}
		d.status.hosts = e.Hosts
		return Applied
	}
	if shared := newReroute(d.status.hosts); shared != nil {
		d.status.hosts = nil
		d.status.recipients.Each(func(_ uint32, r *Recipient) { r.Reroute = shared })
	}
	d.status.reroutes++
	route := newReroute(e.Hosts)
	return d.updateRecipients(e.Recipients, isQueued, func(_ uint32, r *Recipient) { r.Reroute = route })
}

// newReroute returns the override for a list of hosts, or nil if it is empty.
func newReroute(hosts []string) *Reroute {
	if len(hosts) == 0 {
		return nil
	}
	return &Reroute{Hosts: hosts}
}

// HostsOf returns the routing override that applies to recipient n, or nil.
func (m *Message) HostsOf(n uint32) []string { return hostsOf(&m.Recipients[n], m.Hosts) }

// hostsOf returns a recipient's own override, or else shared.
func hostsOf(r *Recipient, shared []string) []string {
	if r.Reroute != nil {
		return r.Reroute.Hosts
	}
	return shared
}

// hasRoutesOf reports whether the recipients have the same routing overrides as in m, which was loaded earlier.
func (s *messageStatus) hasRoutesOf(m *Message, recipients []uint32) bool {
	if s.reroutes == m.Reroutes {
		return slices.Equal(s.hosts, m.Hosts)
	}
	return !slices.ContainsFunc(recipients, func(n uint32) bool {
		r, ok := s.recipients.At(n)
		return !ok || int(n) >= len(m.Recipients) || !slices.Equal(hostsOf(r, s.hosts), m.HostsOf(n))
	})
}
