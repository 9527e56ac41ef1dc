package config

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
)

// Transport is a delivery method that routers refer to. Exactly one of the kinds is set.
type Transport struct {
	Name    string         `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name by which routers refer to this transport. The transport named ~smtp~ is the default for routers that name none"`
	SMTP    *SMTPTransport `yaml:"smtp" doc:"Delivers to remote servers over SMTP. See [SMTP](transports.md#smtp)"`
	LMTP    *value.LMTP    `yaml:"lmtp" doc:"Delivers to a mailbox server such as Dovecot over LMTP (RFC 2033). See [LMTP](transports.md#lmtp)"`
	Maildir *value.Maildir `yaml:"maildir" doc:"Delivers to local Maildir mailboxes. See [Maildir](transports.md#maildir)"`
	Mbox    *value.Mbox    `yaml:"mbox" doc:"Delivers to local mbox files. See [mbox](transports.md#mbox)"`
	Pipe    *value.Pipe    `yaml:"pipe" doc:"Delivers by piping the message to a command. See [Pipe](transports.md#pipe)"`
	HTTP    *value.HTTP    `yaml:"http" doc:"Delivers by posting the message to an HTTP server. See [HTTP](transports.md#http)"`
	Discard *value.Discard `yaml:"discard" doc:"Discards the message and records it as dropped. Write ~discard: {}~"`
}

// NeedsHosts reports whether the transport delivers to next-hop hosts that a router supplies.
func (t *Transport) NeedsHosts() bool { return t.SMTP != nil || (t.LMTP != nil && t.LMTP.Socket == "") }

// MaxRecipients returns the maximum number of recipients per delivery, or 0 for no limit.
func (t *Transport) MaxRecipients() int {
	if t.Pipe != nil || t.HTTP != nil || t.Mbox != nil {
		return 1
	}
	return 0
}

// findTransport returns the transport with the given name.
func (f *File) findTransport(name string) (*Transport, bool) {
	i := slices.IndexFunc(f.Transports, func(t Transport) bool { return t.Name == name })
	if i < 0 {
		return nil, false
	}
	return &f.Transports[i], true
}

// kinds returns the sorted names of the delivery methods that are set.
func (t *Transport) kinds() []string {
	var set []string
	for name, is := range map[string]bool{
		"smtp": t.SMTP != nil, "lmtp": t.LMTP != nil, "maildir": t.Maildir != nil, "mbox": t.Mbox != nil,
		"pipe": t.Pipe != nil, "http": t.HTTP != nil, "discard": t.Discard != nil,
	} {
		if is {
			set = append(set, name)
		}
	}
	slices.Sort(set)
	return set
}

// transportExamples shows every kind of transport, for use in a hint.
const transportExamples = "smtp: {…}, lmtp: {socket: /run/dovecot/lmtp}, maildir: {path: …}, mbox: {path: …}, pipe: {command: […]}, http: {url: …} or discard: {}"

// checkTransports validates the transports section.
func (c *checker) checkTransports() {
	names := map[string]bool{}
	for i := range c.file.Transports {
		t := &c.file.Transports[i]
		path := "transports[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, t.Name, names)
		switch kinds := t.kinds(); {
		case t.Name == "smtp" && t.SMTP == nil:
			c.errorAt(path+".name", "the name \"smtp\" is reserved for the default SMTP transport",
				"choose another name, or use smtp: {…} to configure the default transport")
		case len(kinds) == 0:
			c.errorAt(path, "the transport has no delivery method", "add one of "+transportExamples)
		case len(kinds) > 1:
			c.errorAt(path, "a transport can have only one delivery method, but this one has "+strings.Join(kinds, ", "),
				"define a separate transport for each")
		}
		c.checkTransportSettings(path, t)
	}
}

// RouterVariableGroups returns the groups of policy variables available to the expressions of routers and transports.
func RouterVariableGroups() []string { return []string{"client", "sender", "rcpt", "message"} }

// RouterConditionGroups returns the groups of policy variables available to router conditions.
func RouterConditionGroups() []string { return append(RouterVariableGroups(), "header") }

// checkTransportSettings validates the settings of a transport's delivery method.
func (c *checker) checkTransportSettings(path string, t *Transport) {
	if t.SMTP != nil {
		t.SMTP.Check(sectionChecker{c, path + ".smtp"})
		for i, l := range t.SMTP.Auth {
			at := path + ".smtp.auth[" + strconv.Itoa(i) + "]"
			c.checkTemplate(at+".user", l.User)
			c.checkTemplate(at+".password", l.Password)
		}
	}
	if t.LMTP != nil && t.LMTP.Socket != "" && !strings.HasPrefix(t.LMTP.Socket, "/") {
		c.errorAt(path+".lmtp.socket", strconv.Quote(t.LMTP.Socket)+" is not a Unix socket path",
			"for LMTP over TCP, remove \"socket\" and give the router hosts: [dovecot.example:24], transport: "+t.Name)
	}
	if t.Pipe != nil {
		c.checkPipeTransport(path+".pipe", t.Pipe)
	}
	if t.HTTP != nil {
		c.checkHTTPTransport(path+".http", t.HTTP)
	}
	if t.Mbox != nil && t.Mbox.Path != "" {
		c.checkRouterExpression(path+".mbox.path", t.Mbox.Path)
	}
	if t.Maildir != nil && t.Maildir.Path != "" {
		c.checkRouterExpression(path+".maildir.path", t.Maildir.Path)
	}
}

// reservedHTTPHeaders matches the headers that the HTTP transport sets itself.
var reservedHTTPHeaders = lazyregexp.New(`(?i)^(content-|transfer-encoding$|host$|connection$|idempotency-key$|quorumta-)`)

// httpHeaderName matches a valid HTTP field name (RFC 9110, section 5.6.2).
var httpHeaderName = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

// checkHTTPTransport validates the URL and headers of an HTTP transport.
func (c *checker) checkHTTPTransport(path string, h *value.HTTP) {
	if !strings.HasPrefix(h.URL, "https://") && !strings.HasPrefix(h.URL, "http://") {
		quoted := strconv.Quote(h.URL)
		if strings.ContainsAny(h.URL, "@?") { // the URL may contain a password
			quoted = "the value"
		}
		c.errorAt(path+".url", quoted+" is not an http:// or https:// URL", "for example: https://hooks.example/mail/${rcpt.local}")
	}
	for name := range h.Headers {
		switch at := path + ".headers." + name; {
		case !httpHeaderName.MatchString(name):
			c.errorAt(at, strconv.Quote(name)+" is not a valid header name", "")
		case reservedHTTPHeaders.MatchString(name):
			c.errorAt(at, "the HTTP header "+name+" is reserved for the transport", "remove it or choose another name")
		}
	}
}

// checkPipeTransport validates the settings of a pipe transport.
func (c *checker) checkPipeTransport(path string, p *value.Pipe) {
	if len(p.Command) > 0 && !strings.HasPrefix(p.Command[0], "/") {
		c.errorAt(path+".command[0]", strconv.Quote(p.Command[0])+" is not an absolute path",
			"no shell is used, so give the program's full path and each argument as a separate list item")
	}
	if p.Account != "" {
		c.checkRouterExpression(path+".account", p.Account)
		if p.User != "" {
			c.errorAt(path+".account", "\"account\" and \"user\" cannot both be set",
				"use \"user\" for a fixed system account, or \"account\" to select one per recipient")
		}
	}
	for name := range p.Environment {
		if !envVariableName.MatchString(name) {
			c.errorAt(path+".environment."+name, strconv.Quote(name)+" is not a valid environment variable name", "use only letters, digits and underscores")
		}
	}
}

// envVariableName matches a valid environment variable name.
var envVariableName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]*$`)

// checkRouterExpression compiles a mandatory string expression of a router or transport and records any
// errors.
func (c *checker) checkRouterExpression(path, expr string) {
	if c.file.env == nil {
		return
	}
	_, err := c.file.env.Text(expr, RouterVariableGroups()...)
	c.reportCompileError(path, err)
}

// checkRouterTransport verifies that a router's transport exists and suits the router.
func (c *checker) checkRouterTransport(path string, r *Router) {
	switch {
	case r.Accept != "":
		c.checkAcceptRouter(path, r)
	case r.Transport != "" && r.Transport != "smtp":
		t, ok := c.file.findTransport(r.Transport)
		switch {
		case !ok:
			c.reportUnknownTransport(path+".transport", r.Transport)
		case !t.NeedsHosts():
			c.errorAt(path+".transport", "transport "+r.Transport+" does not deliver to next-hop hosts",
				"write accept: "+r.Transport+" instead of \"hosts\" or \"mx\"")
		case t.LMTP != nil && r.MX != nil:
			c.errorAt(path+".mx", "\"mx\" cannot be used with an LMTP transport", "name the LMTP server explicitly, as in hosts: [dovecot.example:24]")
		case t.LMTP != nil:
			c.checkLMTPPort(path, r)
		}
	}
}

// checkAcceptRouter validates a router whose "accept" key names a transport that needs no hosts.
func (c *checker) checkAcceptRouter(path string, r *Router) {
	t, ok := c.file.findTransport(r.Accept)
	switch {
	case !ok:
		c.reportUnknownTransport(path+".accept", r.Accept)
	case t.NeedsHosts():
		c.errorAt(path+".accept", "transport "+r.Accept+" requires next-hop hosts and cannot be used with \"accept\"", "write hosts: […], transport: "+r.Accept)
	}
	if r.Transport != "" {
		c.errorAt(path+".transport", "\"transport\" cannot be combined with \"accept\", which already names the transport", "remove \"transport\"")
	}
	if r.TLS != "" {
		c.errorAt(path+".tls", "\"tls\" has no effect with \"accept\", which does not connect to a next-hop host", "remove this key")
	}
}

// reportUnknownTransport records an error, with a suggestion, for a transport that is not defined.
func (c *checker) reportUnknownTransport(path, name string) {
	known := []string{"smtp"}
	for i := range c.file.Transports {
		known = append(known, c.file.Transports[i].Name)
	}
	c.errorAt(path, "unknown transport "+name, suggest(name, known))
}

// checkLMTPPort reports LMTP hosts on port 25, which RFC 2033, section 5, forbids.
func (c *checker) checkLMTPPort(path string, r *Router) {
	for j, group := range r.Hosts {
		for _, h := range group {
			if _, port, err := net.SplitHostPort(h); err == nil && port == "25" {
				c.errorAt(path+".hosts["+strconv.Itoa(j)+"]", "LMTP must not use port 25 (RFC 2033, section 5)",
					"use another port, or omit it for the default of 24")
			}
		}
	}
}
