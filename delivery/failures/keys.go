package failures

import (
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/queue/state"
)

// HostKeys returns the key of each host.
func HostKeys(hosts []route.Host) []Key {
	keys := make([]Key, 0, len(hosts))
	for _, h := range hosts {
		keys = append(keys, HostKey(h.Name, route.HostAddrPort(h).String()))
	}
	return keys
}

// RecipientKey returns the key of recipient n of m. It includes the sender unless the retry options set
// AnySender.
func RecipientKey(r *retry.Rules, m *state.Message, n uint32) Key {
	sender := ""
	if !r.Options().AnySender {
		sender = m.Accepted.Envelope.From.String()
	}
	return AddressKey(m.Recipients[n].Address.String(), sender)
}
