package value

import (
	"net"
	"os"
	"strings"

	"quorumta/internal/textfile"
)

// API configures the HTTP API through which applications send mail and track it.
type API struct {
	Listen      string       `yaml:"listen" type:"host:port or ~systemd:NAME~" show:"shown" doc:"Address of the [HTTP API](api.md) through which applications send mail. The API is disabled unless this is set"`
	TLS         *ListenerTLS `yaml:"tls" type:"keyword or section" default:"implicit" zero:"unset" show:"shown" doc:"~implicit~ serves the API over HTTPS. ~off~ serves plain HTTP, for use behind a proxy that terminates TLS"`
	Certificate string       `yaml:"certificate" type:"name" unset:"~tls.cert~" show:"shown" doc:"Name of the entry in ~certificates~ that the API presents"`
	Keys        string       `yaml:"keys" unset:"only credentials work" path:"file secret table" doc:"File with the hashes of API keys from ~quorumta api key~, which work besides the applications' [credentials](applications.md#credentials)"`
	Senders     string       `yaml:"senders" type:"expression" unset:"no restriction" doc:"Returns the names of the applications that may send from the address in the variable ~address~, like ~logins[].senders~"`
	Suppress    Duration     `yaml:"suppress" default:"0s" doc:"How long an application's mail to a recipient is suppressed after the remote server reports that recipient as unknown. ~0s~ disables suppression"`
	Webhooks    Webhooks     `yaml:"webhooks"`
}

// Webhooks configures the endpoints to which events may be posted.
type Webhooks struct {
	Allow string `yaml:"allow" type:"network name" show:"shown" doc:"Non-public addresses that webhooks may be sent to. By default, only public addresses are allowed"`
	CA    string `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify webhook servers"`
}

// Listener returns the API's address and TLS settings as a Listener, so that they can share the code for SMTP
// listeners.
func (a *API) Listener() *Listener {
	l := &Listener{Name: "api", Address: a.Listen, Certificate: a.Certificate, TLS: a.TLS}
	if a.TLS == nil || a.TLS.Mode == "" {
		l.TLS = &ListenerTLS{Mode: "implicit"}
		if a.TLS != nil {
			l.TLS.MinVersion = a.TLS.MinVersion
			l.TLS.Ciphers = a.TLS.Ciphers
		}
	}
	return l
}

// Checker collects validation errors.
type Checker interface {
	// AddError records an error at a path relative to the section.
	AddError(path, message, hint string)
	// CheckChoice checks that a value is one of those that are allowed.
	CheckChoice(path, value string, allowed ...string)
}

// Check validates the settings that do not depend on other sections. hasCertificate is true if a TLS certificate is
// available.
func (a *API) Check(c Checker, hasCertificate bool) {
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
	c.CheckChoice("tls.mode", mode, "implicit", "off")
	if mode == "implicit" && !hasCertificate {
		c.AddError("", "the HTTP API requires a TLS certificate", "add a top-level section tls: {cert: …, key: …}, set api.certificate, or set \"tls: off\" in the api section if it is behind a proxy that terminates TLS")
	}
	if _, err := os.Stat(a.Keys); err != nil && a.Keys != "" {
		c.AddError("keys", "cannot read "+a.Keys, "create it with quorumta api key NAME --add FILE")
	}
	if a.Webhooks.CA != "" {
		if _, err := textfile.LoadRoots(a.Webhooks.CA); err != nil {
			c.AddError("webhooks.ca", err.Error(), "webhooks.ca must be a PEM file with the CA certificates that sign your webhook servers' certificates")
		}
	}
}
