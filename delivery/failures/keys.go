package failures

import (
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/queue/state"
)

// Hosts returns the key of each host.
func Hosts(hosts []route.Host) []Key {
	keys := make([]Key, 0, len(hosts))
	for _, h := range hosts {
		keys = append(keys, Host(h.Name, route.HostAddrPort(h).String()))
	}
	return keys
}

// Recipient returns the key of recipient n of m. It includes the sender unless the retry options set
// AnySender.
func Recipient(r *retry.Rules, m *state.Message, n uint32) Key {
	sender := ""
	if !r.Options().AnySender {
		sender = m.Accepted.Envelope.From.String()
	}
	return Address(m.Recipients[n].Address.String(), sender)
}
