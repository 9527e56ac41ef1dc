package preview

import (
	"slices"
	"strings"

	"quorumta/config/value"
)

// followRenamedListener gives m the present name of its listener, if that has been renamed and only one can be meant.
// Otherwise a new name would make all earlier mail unpredictable. The self-check still applies.
func (s *configReplayer) followRenamedListener(m *recordedMail) {
	f := s.config.File
	_, isKnown := s.backends[m.Client.Listener]
	if isKnown || m.Client.IP == "" || m.apiKey() != "" || (m.Node != f.Node && !f.SharesSection("listeners")) {
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(s.config.Listeners.Configured), func(l value.Listener) bool {
		return strings.HasPrefix(l.Address, "/")
	})
	if len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(l value.Listener) bool { return (len(l.Logins) > 0) != (m.Client.Login != "") })
	}
	if len(candidates) == 1 {
		m.Client.Listener = candidates[0].Name
	}
}
