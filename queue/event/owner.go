package event

import "quorumta/mail"

// apiListener is the Client.Listener of mail that was submitted through the API.
const apiListener = "api"

// Owner returns the application that the message belongs to, which is never the zero value. It is the assigned
// application, or else the name of the API key, the login or the client's address. Mail without any of these
// belongs to the relay: journal reports, TLS reports, and DSNs that were created before format version 11.
func (a *Accepted) Owner() mail.Application {
	switch c := &a.Client; {
	case !a.AssignedApplication.IsZero():
		return a.AssignedApplication
	case a.Application.Name != "":
		return mail.NamedApplication(a.Application.Name)
	case a.Resent.OriginalID != "" && c.Listener == apiListener && mail.ValidApplicationName(c.Login):
		// Before format version 11, a resent message kept the name of its API key only as the login.
		return mail.NamedApplication(c.Login)
	}
	return a.Client.Owner()
}

// Originator returns the application under which statistics count the message. A DSN belongs to the application that
// it informs, but it is the relay that sends it, like a message that only blind copies receive.
func (a *Accepted) Originator() mail.Application {
	if a.Cause != "" || a.IsOnlyCopies() {
		return mail.RelayApplication()
	}
	return a.Owner()
}

// Owner returns the application of an SMTP client whose mail no rule has named.
func (c *Client) Owner() mail.Application {
	switch {
	case c.Login != "":
		return mail.LoginApplication(c.Login)
	case c.IP != "":
		return mail.Application{Kind: mail.KindClient, Name: c.IP}
	}
	return mail.RelayApplication()
}

// AssignedName returns the name that a policy rule gave to the message or to the original of a resent one, or "".
// DSNs only inherit their owner, and have none.
func (a *Accepted) AssignedName() string {
	if a.AssignedApplication.Kind != mail.KindNamed || a.Cause != "" || (a.Resent.OriginalID != "" && !a.Resent.HasAssignedName) {
		return ""
	}
	return a.AssignedApplication.Name
}

// IsVisibleTo reports whether the API keys with a name can see the message and its events: one of them submitted
// it, or a rule gave it that name.
func (a *Accepted) IsVisibleTo(name string) bool {
	return name != "" && (a.Application.Name == name || a.AssignedName() == name)
}
