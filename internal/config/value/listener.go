package value

import (
	"io/fs"
	"regexp"
	"strconv"
	"strings"
)

// Listener configures an SMTP listener.
type Listener struct {
	Name string `yaml:"name"`
	// Address is host:port, the path of a Unix socket, or systemd:NAME.
	Address string `yaml:"address"`
	// Mode holds the permissions of a Unix socket, in octal; "" means 0666.
	Mode string `yaml:"mode"`
	// Banner is the text of the 220 greeting and may contain ${hostname}; "" selects the default.
	Banner string `yaml:"banner"`
	// TLS holds the TLS settings; nil means off.
	TLS *ListenerTLS `yaml:"tls"`
	// Logins names the authentication backends for SMTP AUTH.
	Logins []string `yaml:"logins"`
	// BareLF names the net whose clients may end lines with LF alone.
	BareLF string `yaml:"bare_lf"`
	// Deduplicate names the network whose resubmitted messages are deduplicated, in addition to those of
	// authenticated clients. "off" disables deduplication.
	Deduplicate string `yaml:"deduplicate"`
	// Limits overrides the top-level limits.
	Limits ListenerLimits `yaml:"limits"`
	// Proxy names the network whose connections must start with a PROXY header, which is trusted.
	Proxy string `yaml:"proxy"`
	// Certificate names the certificate to present if SNI matches none; "" means tls.cert.
	Certificate string `yaml:"certificate"`
	// FutureRelease lets clients schedule messages for later delivery.
	FutureRelease *FutureRelease `yaml:"future_release"`
	// Priority names the network whose clients may set a message's priority (RFC 6710).
	Priority string `yaml:"priority"`
	// DeliverBy lets clients set a delivery deadline.
	DeliverBy *DeliverBy `yaml:"deliver_by"`
	// Extensions maps an ESMTP keyword to the only network that is offered the extension, or to "off". For
	// other clients, the server behaves as if it did not support it.
	Extensions map[string]string `yaml:"extensions"`
	// Submission treats mail as new submissions; nil relays it unchanged.
	Submission *Submission `yaml:"submission"`
}

// ListenerTLS holds a listener's TLS settings. The section may be abbreviated to its mode.
type ListenerTLS struct {
	// Mode is off, offer, require or implicit.
	Mode string `yaml:"mode"`
	// Min is 1.0, 1.1, 1.2 or 1.3; "" means 1.2.
	Min string `yaml:"min"`
	// Ciphers lists TLS 1.2 cipher suites by IANA name; empty means all secure suites.
	Ciphers []string `yaml:"ciphers"`
}

// Shorthand returns the field that package strict fills if the section is abbreviated to its mode.
func (t *ListenerTLS) Shorthand() any { return &t.Mode }

// ListenerLimits overrides the top-level limits for one listener. Zero keeps the top-level value.
type ListenerLimits struct {
	Message    Size `yaml:"message"`
	Recipients int  `yaml:"recipients"`
	PerClient  int  `yaml:"per_client"`
}

// TLSMode returns the listener's TLS mode, which defaults to "off".
func (l *Listener) TLSMode() string {
	if l.TLS == nil || l.TLS.Mode == "" {
		return "off"
	}
	return l.TLS.Mode
}

// Local reports whether the listener is a Unix socket.
func (l *Listener) Local() bool { return strings.HasPrefix(l.Address, "/") }

// SocketMode returns the permission bits of the listener's Unix socket (default 0666).
func (l *Listener) SocketMode() fs.FileMode {
	mode, err := strconv.ParseUint(l.Mode, 8, 9)
	if err != nil {
		mode = 0o666 // safe because each client is identified by its system account
	}
	return fs.FileMode(mode)
}

// hostName matches a name that contains a dot.
var hostName = regexp.MustCompile(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+$`)

// Greeting returns the text of the 220 greeting, or "" for the default. It ensures that the text starts with a
// host name (RFC 5321, section 4.2) and contains ESMTP, without which some clients do not send EHLO.
func (l *Listener) Greeting(hostname string) string {
	if l.Banner == "" {
		return ""
	}
	first, rest, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(l.Banner, "${hostname}", hostname)), " ")
	if first != hostname && !hostName.MatchString(first) {
		first, rest = hostname, first+" "+rest
	}
	if !strings.Contains(rest, "ESMTP") {
		rest = "ESMTP " + rest
	}
	return strings.TrimSpace(first + " " + rest)
}

// DeliverBy configures the DELIVERBY extension (RFC 2852) on a listener.
type DeliverBy struct {
	// From names the network that is offered the extension.
	From string `yaml:"from"`
	// Min is the shortest deadline allowed for a message that bounces when it passes.
	Min Duration `yaml:"min"`
}

// FutureRelease configures the FUTURERELEASE extension (RFC 4865) on a listener.
type FutureRelease struct {
	// From names the network that is offered the extension.
	From string   `yaml:"from"`
	Max  Duration `yaml:"max"`
}

// Limits holds the limits for SMTP clients.
type Limits struct {
	Message     Size `yaml:"message"`
	Recipients  int  `yaml:"recipients"`
	Connections int  `yaml:"connections"`
	PerClient   int  `yaml:"per_client"`
	Received    int  `yaml:"received"`
}
