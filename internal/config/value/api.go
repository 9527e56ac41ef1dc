package value

import (
	"net"
	"os"
	"strings"

	"quorumta/internal/system/textfile"
)

// API configures the HTTP API through which applications send mail and track it.
type API struct {
	// Listen is host:port or systemd:NAME; "" disables the API.
	Listen string `yaml:"listen"`
	// TLS is implicit or off; nil means implicit.
	TLS *ListenerTLS `yaml:"tls"`
	// Certificate names the certificate to present.
	Certificate string `yaml:"certificate"`
	// Keys is a file with the hashes of the applications' keys.
	Keys string `yaml:"keys"`
	// Senders is an expression for the applications that may send from an address; "" allows all.
	Senders string `yaml:"senders"`
	// Suppress is how long an application's mail to a recipient is suppressed after the remote server reports
	// the recipient as unknown; 0 disables this.
	Suppress Duration `yaml:"suppress"`
	Webhooks Webhooks `yaml:"webhooks"`
}

// Webhooks configures the endpoints to which events may be posted.
type Webhooks struct {
	// Allow names a network of non-public addresses that webhooks may be sent to.
	Allow string `yaml:"allow"`
	// CA is a file of CA certificates that verify webhook servers; "" means the system's.
	CA string `yaml:"ca"`
}

// Listener returns the API's address and TLS settings as a Listener, so that they can share the code for SMTP
// listeners.
func (a *API) Listener() *Listener {
	l := &Listener{Name: "api", Address: a.Listen, Certificate: a.Certificate, TLS: a.TLS}
	if a.TLS == nil || a.TLS.Mode == "" {
		l.TLS = &ListenerTLS{Mode: "implicit"}
		if a.TLS != nil {
			l.TLS.Min, l.TLS.Ciphers = a.TLS.Min, a.TLS.Ciphers
		}
	}
	return l
}

// Checker collects validation errors.
type Checker interface {
	// AddError records an error at a path relative to the section.
	AddError(path, message, hint string)
	// Choice checks that a value is one of those that are allowed.
	Choice(path, value string, allowed ...string)
}

// Check validates the settings that do not depend on other sections. certified is true if a TLS certificate is
// available.
func (a *API) Check(c Checker, certified bool) {
	if a.Listen == "" {
		if *a != (API{}) {
			c.AddError("", "api.listen is missing", `add listen: ":8443", or remove the api section`)
		}
		return
	}
	if _, _, err := net.SplitHostPort(a.Listen); err != nil && !strings.HasPrefix(a.Listen, "systemd:") {
		c.AddError("listen", a.Listen+" is not a valid host:port address", `for example, ":8443" listens on all addresses`)
	}
	mode := a.Listener().TLSMode()
	c.Choice("tls.mode", mode, "implicit", "off")
	if mode == "implicit" && !certified {
		c.AddError("", "the HTTP API requires a TLS certificate", "add a top-level section tls: {cert: …, key: …}, set api.certificate, or set \"tls: off\" in the api section if it is behind a proxy that terminates TLS")
	}
	if a.Keys == "" {
		c.AddError("", "api.keys is missing", "set it to the API key file, which you can create with quorumta api key NAME --add FILE")
	} else if _, err := os.Stat(a.Keys); err != nil {
		c.AddError("keys", "cannot read "+a.Keys, "create it with quorumta api key NAME --add FILE")
	}
	if a.Webhooks.CA != "" {
		if _, err := textfile.Roots(a.Webhooks.CA); err != nil {
			c.AddError("webhooks.ca", err.Error(), "webhooks.ca must be a PEM file with the CA certificates that sign your webhook servers' certificates")
		}
	}
}
