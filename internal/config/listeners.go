package config

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"

	"quorumta/internal/config/egress"
	"quorumta/internal/textfile"
)

// BySystemd begins the address of a listener whose socket systemd opens; its name follows.
const BySystemd = "systemd:"

// socketMode is how the mode of a socket is written.
var socketMode = regexp.MustCompile(`^0?[0-7]{3}$`)

// port checks where a listener listens, and how it speaks with its clients.
func (c *checker) port(path string, l *Listener) {
	if name, ok := strings.CutPrefix(l.Address, BySystemd); ok {
		if name == "" {
			c.faultAt(path+".address", "which of systemd's sockets?", "write systemd:NAME, with FileDescriptorName=NAME in the socket's unit")
		}
	} else if l.Local() {
		c.local(path, l)
	} else {
		c.address(path+".address", l.Address, true)
	}
	if l.Mode != "" && (!l.Local() || !socketMode.MatchString(l.Mode)) {
		c.faultAt(path+".mode", "mode says who may use a socket that is a path, in three octal digits", "write address: /run/quorumta/smtp, mode: 0660")
	}
	c.listenerTLS(path, l)
	c.loginsOf(path, l)
	if l.BareLF != "" {
		c.net(path+".bare_lf", l.BareLF, "bare_lf names one of nets: whose clients may end lines with LF alone")
	}
	if l.Once != "" && l.Once != "off" {
		c.net(path+".deduplicate", l.Once, "once names one of nets: whose messages are taken once, though they are sent again; off is for nobody")
	}
	if strings.Contains(strings.ReplaceAll(l.Banner, "${hostname}", ""), "${") {
		c.faultAt(path+".banner", "a banner knows ${hostname} alone", `write banner: "${hostname} ESMTP ready"`)
	}
	if len(l.Banner) > 3 && strings.HasPrefix(l.Banner, "220") && (l.Banner[3] == ' ' || l.Banner[3] == '-') {
		c.faultAt(path+".banner", "the code 220 is put before a banner", "write banner: \""+strings.TrimSpace(l.Banner[4:])+"\"")
	}
	if greeting := l.Greeting(c.file.Hostname); len(greeting) > longestBanner || strings.ContainsFunc(greeting, func(r rune) bool { return r < ' ' || r > '~' }) {
		c.faultAt(path+".banner", "a banner is one line of ASCII, of at most "+strconv.Itoa(longestBanner)+" characters", "")
	}
	for key, n := range map[string]int{"message": int(l.Limits.Message), "recipients": l.Limits.Recipients, "per_client": l.Limits.PerClient} {
		if n < 0 {
			c.faultAt(path+".limits."+key, "a limit is at least 1", "leave it out for that of limits:")
		}
	}
	if n := l.Limits.Recipients; n > 0 && n < 100 {
		c.faultAt(path+".limits.recipients", "fewer than 100 recipients are not allowed", "RFC 5321, section 4.5.3.1.8")
	}
}

// longestBanner leaves room for the code in a line of 512 octets.
const longestBanner = 500

// local checks a listener at a Unix socket.
func (c *checker) local(path string, l *Listener) {
	if len(l.Address) > longestSocket {
		c.faultAt(path+".address", fmt.Sprintf("%s has %d bytes, and the path of a socket at most %d", l.Address, len(l.Address), longestSocket), "choose a folder with a shorter name, as /run/quorumta")
	}
	for key, set := range map[string]bool{"tls": l.Security() != "off", "proxy": l.Proxy != "", "logins": len(l.Logins) > 0} {
		if set {
			c.faultAt(path+"."+key, key+" is not possible at a socket of this machine", "who comes by it is known by its account: leave "+key+" out")
		}
	}
}

// listenerTLS checks what a listener says of TLS.
func (c *checker) listenerTLS(path string, l *Listener) {
	mode := l.Security()
	c.choice(path+".tls.mode", mode, "off", "offer", "require", "implicit")
	if mode != "off" && c.file.TLS.Cert == "" && !c.file.shows(l.Certificate) {
		c.faultAt(path+".tls", "tls: "+mode+" needs a certificate", "add tls: {cert: …, key: …} to the file")
	}
	if l.TLS != nil {
		FloorOf(l).CheckServer(within{c, path})
	}
	if len(l.Logins) > 0 && mode == "off" {
		c.faultAt(path+".logins", "logins need TLS: passwords are not taken in the clear", "write tls: require")
	}
}

// FloorOf is the least of TLS that a listener takes.
func FloorOf(l *Listener) *egress.TLS {
	if l.TLS == nil {
		return &egress.TLS{}
	}
	return &egress.TLS{Min: l.TLS.Min, Ciphers: l.TLS.Ciphers}
}

// authorities checks the file of those who sign certificates of clients.
func (c *checker) authorities() {
	path := c.file.TLS.Clients
	if path == "" {
		return
	}
	if _, err := textfile.Roots(path); errors.Is(err, fs.ErrNotExist) {
		c.readable("tls.clients", path)
	} else if err != nil {
		c.faultAt("tls.clients", err.Error(), "it has the certificates of those who sign your clients', in PEM")
	}
}
