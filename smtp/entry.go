package smtp

import (
	"quorumta/policy/applications"
)

// apiKey returns the name of the client's API key, or "".
func (s *session) apiKey() string {
	if s.state.app != nil {
		return s.state.app.Name
	}
	if s.endpoint.IsAPI { // a replay has only the login
		return s.client.Login
	}
	return ""
}

// identify returns the declared application that the client belongs to, or nil.
func (s *session) identify(p *Policy) *applications.Entry {
	return p.Applications.Identify(applications.Client{APIKey: s.apiKey(), Login: s.client.Login, Aliases: s.logins, Addr: s.state.addr})
}

// entry returns the declared application that the message belongs to, or nil. Its client has been identified as that
// application, or a rule has assigned the name.
func (t *transaction) entry() *applications.Entry {
	if t.identified != nil || t.application == "" {
		return t.identified
	}
	return t.policy.Applications.ByName(t.application)
}

// sandbox returns the sandbox that applies to the transaction's message, or nil.
func (s *session) sandbox(t *transaction) *applications.Sandbox {
	return t.policy.Applications.SandboxOf(t.entry(), s.state.addr)
}
