package policy

import (
	"net/netip"
	"strings"

	"quorumta/mail"
)

// MailClass describes all mail that has some properties in common.
type MailClass struct {
	// Network, if it is valid, holds the client. NamedNetwork, unless it is "", is an entry of nets that does.
	Network      netip.Prefix
	NamedNetwork string
	// Values maps the variables that are known, such as "sender.domain", to their normalized values.
	Values map[string]string
}

// EvalClass returns the result of a condition for a class of mail. It reads no table.
func (a *Analysis) EvalClass(c *MailClass) Truth { return a.Eval(c.decide) }

// decide returns the result of a test.
func (c *MailClass) decide(test *Analysis) Truth {
	if c.NamedNetwork != "" && test.Text == "client.ip in nets."+c.NamedNetwork {
		return Always
	}
	if name, known := c.Values["message.application"]; known && test.Uses("message.application") && test.UsesOnly("message.application", "applications") {
		return test.evalApplication(name)
	}
	set := test.set
	if set == nil {
		return Unknown
	}
	if set.variable == "client.ip" && c.Network.IsValid() {
		return set.has(setMember{network: c.Network}, false)
	}
	text, known := c.Values[set.variable]
	if !known {
		return Unknown
	}
	result := set.has(setMember{text: text}, isPlainName(text))
	if set.variable == "client.login" && text != "" && result == Never && set.mayHaveAlias(text) {
		return Unknown
	}
	return result
}

// mayHaveAlias reports whether a set of logins may hold another name of an account: with or without a domain.
func (s *valueSet) mayHaveAlias(login string) bool {
	for _, m := range s.members {
		if m.isSuffix || (m.text != "" && (strings.Contains(m.text, login) || strings.Contains(login, m.text))) {
			return true
		}
	}
	return false
}

// evalApplication evaluates a test that depends only on the application, for the one with a name.
func (a *Analysis) evalApplication(name string) Truth {
	if a.set != nil {
		return a.set.has(setMember{text: name}, isPlainName(name))
	}
	if a.applicationTest == nil {
		compiled, err := a.env.Condition(a.Text)
		if err != nil {
			return Unknown
		}
		a.applicationTest = compiled
	}
	matches, err := a.applicationTest.Eval(&Input{Application: mail.NamedApplication(name), Queries: NewOfflineCache()})
	if err != nil {
		return Unknown
	}
	return truthOf(matches)
}
