package smtp

import (
	"quorumta/queue/intake"
)

// deduplicateOff is the value of ListenerOptions.Deduplicate that disables deduplication.
const deduplicateOff = "off"

// fingerprint starts the fingerprint that identifies a message if the client resubmits it after losing our
// reply. id is its Message-ID. It returns nil if the client's mail is not deduplicated. Authenticated clients
// are keyed by login, since they may reconnect from another address.
func (s *session) fingerprint(t *transaction, id string) *intake.Fingerprint {
	network := s.endpoint.Options.Deduplicate
	switch token := s.conn.ExtraMailOptions().RetryToken; {
	case s.state.app != nil:
		return s.state.app.Fingerprint
	case token != "":
		return intake.RetryFingerprint(token, t.recorded.givenRecipients)
	case network == deduplicateOff || !s.endpoint.isInNetwork(s.state.addr, network):
		return nil
	case s.client.Login != "":
		return intake.NewFingerprint("login "+s.client.Login, &t.envelope, id)
	}
	return intake.NewFingerprint("client "+clientPrefix(s.state.addr).String(), &t.envelope, id)
}
