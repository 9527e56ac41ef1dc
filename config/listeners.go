package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// SystemdPrefix is the address prefix of a listener whose socket systemd opens. The socket's name follows it.
const SystemdPrefix = "systemd:"

// socketModePattern matches the octal permission bits of a Unix socket.
var socketModePattern = lazyregexp.New(`^0?[0-7]{3}$`)

// checkListener validates a listener's address, TLS, authentication, banner and limits.
func (c *checker) checkListener(path string, l *value.Listener) {
	if name, ok := strings.CutPrefix(l.Address, SystemdPrefix); ok {
		if name == "" {
			c.errorAt(path+".address", "the name of the systemd socket is missing", "use systemd:NAME, and set FileDescriptorName=NAME in the socket unit")
		}
	} else if l.IsUnixSocket() {
		c.checkUnixListener(path, l)
	} else {
		c.checkHostPort(path+".address", l.Address, true)
	}
	if l.Mode != "" && (!l.IsUnixSocket() || !socketModePattern.MatchString(l.Mode)) {
		c.errorAt(path+".mode", "\"mode\" must be three octal digits and applies only to Unix sockets", "for example: address: /run/quorumta/smtp, mode: 0660")
	}
	c.checkListenerTLS(path, l)
	c.checkListenerLogins(path, l)
	if l.BareLF != "" {
		c.checkNetName(path+".bare_lf", l.BareLF, "set bare_lf to the name of a network defined under \"nets\"")
	}
	if l.Strict != "" {
		c.checkNetName(path+".strict", l.Strict, "set strict to the name of a network defined under \"nets\"")
	}
	c.checkPlaintextLogins(path+".plaintext_logins", l)
	c.checkFallbackQueue(path+".fallback_queue", l)
	if l.NoWait != "" {
		c.checkNetName(path+".no_wait", l.NoWait, "set no_wait to the name of a network defined under \"nets\"")
	}
	if l.Deduplicate != "" && l.Deduplicate != "off" {
		c.checkNetName(path+".deduplicate", l.Deduplicate, "use \"off\" or the name of a network defined under \"nets\"")
	}
	if strings.Contains(strings.ReplaceAll(l.Banner, "${hostname}", ""), "${") {
		c.errorAt(path+".banner", "the only variable allowed in a banner is ${hostname}", `for example: banner: "${hostname} ESMTP ready"`)
	}
	if len(l.Banner) > 3 && strings.HasPrefix(l.Banner, "220") && (l.Banner[3] == ' ' || l.Banner[3] == '-') {
		c.errorAt(path+".banner", "the banner must not start with 220, which is added automatically", "write banner: \""+strings.TrimSpace(l.Banner[4:])+"\"")
	}
	if greeting := l.Greeting(c.file.Hostname); len(greeting) > maxBannerLength ||
		strings.ContainsFunc(greeting, func(r rune) bool { return r < ' ' || r > '~' }) {
		c.errorAt(path+".banner", "the banner must be a single line of printable ASCII with at most "+strconv.Itoa(maxBannerLength)+" characters", "")
	}
}

// maxBannerLength leaves room for the reply code in a line of 512 octets.
const maxBannerLength = 500

// checkUnixListener validates a listener on a Unix socket.
func (c *checker) checkUnixListener(path string, l *value.Listener) {
	if len(l.Address) > maxSocketPathBytes {
		c.errorAt(path+".address", fmt.Sprintf("socket path %s is too long (%d bytes, maximum %d)", l.Address, len(l.Address), maxSocketPathBytes),
			"use a shorter directory, such as /run/quorumta")
	}
	for key, set := range map[string]bool{"tls": l.TLSMode() != "off", "proxy": l.Proxy != "", "logins": len(l.Logins) > 0, "no_wait": l.NoWait != ""} {
		if set {
			c.errorAt(path+"."+key, strconv.Quote(key)+" cannot be used on a Unix socket listener",
				"local clients are identified by their system account, so remove this key")
		}
	}
}

// checkListenerTLS validates a listener's TLS settings.
func (c *checker) checkListenerTLS(path string, l *value.Listener) {
	mode := l.TLSMode()
	c.checkChoice(path+".tls.mode", mode, "off", "offer", "require", "implicit")
	if mode != "off" && c.file.TLS.Cert == "" && !c.file.hasCertificate(l.Certificate) {
		c.errorAt(path+".tls", "TLS mode "+strconv.Quote(mode)+" needs a certificate", "set tls.cert and tls.key at the top level of the file")
	}
	if l.TLS != nil {
		ListenerTLSMinimum(l).CheckServer(sectionChecker{c, path})
	}
	if len(l.Logins) > 0 && mode == "off" && l.Proxy == "" && l.PlaintextAuth == "" { // a load balancer may terminate TLS
		c.errorAt(path+".logins", "\"logins\" requires TLS, which protects the passwords",
			"set \"tls: require\" on this listener; for devices that have no TLS, see plaintext_logins")
	}
}

// checkPlaintextLogins validates the network whose clients may log in without TLS.
func (c *checker) checkPlaintextLogins(path string, l *value.Listener) {
	mode := l.TLSMode()
	if l.PlaintextAuth == "" {
		return
	}
	switch {
	case len(l.Logins) == 0:
		c.errorAt(path, `"plaintext_logins" has no effect without "logins"`, "name the listener's authentication backends in logins")
	case mode == "require" || mode == "implicit":
		c.errorAt(path, `"plaintext_logins" contradicts the TLS mode `+strconv.Quote(mode), `give the devices a listener with "tls: offer"`)
	default:
		c.checkNetName(path, l.PlaintextAuth, `set plaintext_logins to the name of a network defined under "nets"`)
	}
}

// plaintextLoginWarnings warns about listeners that accept passwords without TLS.
func (f *File) plaintextLoginWarnings() (out []strict.Finding) {
	for i, l := range f.Listeners {
		if l.PlaintextAuth == "" {
			continue
		}
		message := fmt.Sprintf("listener %s accepts passwords without TLS from nets.%s, so anyone on the network path can read them; "+
			"list only devices that have no TLS, and give them passwords that work nowhere else", l.Name, l.PlaintextAuth)
		out = append(out, f.FindingAt(fmt.Sprintf("listeners[%d].plaintext_logins", i), message))
	}
	return out
}

// ListenerTLSMinimum returns the minimum TLS version and the cipher suites that a listener accepts.
func ListenerTLSMinimum(l *value.Listener) *TLSSettings {
	if l.TLS == nil {
		return &TLSSettings{}
	}
	return &TLSSettings{MinVersion: l.TLS.MinVersion, Ciphers: l.TLS.Ciphers}
}

// checkClientCAs validates tls.clients, the file of CAs that sign client certificates.
func (c *checker) checkClientCAs() {
	path := c.file.TLS.Clients
	if path == "" {
		return
	}
	if _, err := textfile.LoadRoots(path); errors.Is(err, fs.ErrNotExist) {
		c.checkFile("tls.clients", path)
	} else if err != nil {
		c.errorAt("tls.clients", err.Error(), "tls.clients must be a PEM file with the CA certificates that sign your client certificates")
	}
}
