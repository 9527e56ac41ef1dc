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
	// Mode is that of a Unix socket, octal; "" means 0666.
	Mode string `yaml:"mode"`
	// Banner is what clients hear first, with ${hostname} in it; "" for the usual one.
	Banner string `yaml:"banner"`
	// TLS is what it does about TLS; nil means off.
	TLS *ListenerTLS `yaml:"tls"`
	// Logins are who may log in, by their names among logins.
	Logins []string `yaml:"logins"`
	// BareLF names the net whose clients may end lines with LF alone.
	BareLF string `yaml:"bare_lf"`
	// Once names the net whose clients' messages are taken once, though they are sent
	// again; "off" for nobody, "" for logins alone.
	Once string `yaml:"deduplicate"`
	// Limits are its own, over those of all listeners.
	Limits ListenerLimits `yaml:"limits"`
	// Proxy names the net whose PROXY headers are believed and demanded.
	Proxy string `yaml:"proxy"`
	// Certificate names the one that is shown to who asks for no name that is
	// known; "" means that of TLS.
	Certificate string `yaml:"certificate"`
	// FutureRelease is who may have messages held back, and for how long.
	FutureRelease *FutureRelease `yaml:"future_release"`
	// Priority names the net whose clients may say how urgent a message is (RFC
	// 6710).
	Priority string `yaml:"priority"`
	// DeliverBy is who may say by when a message is to be delivered.
	DeliverBy *DeliverBy `yaml:"deliver_by"`
	// Extensions name the net whose clients are offered an extension of SMTP, by its
	// keyword; who is not in it has a server that does not know it. "off" is for nobody.
	Extensions map[string]string `yaml:"extensions"`
	// Submission completes mail that is written by the clients; nil: all is relayed.
	Submission *Submission `yaml:"submission"`
}

// ListenerTLS holds a listener's TLS settings. The section may be abbreviated to its mode.
type ListenerTLS struct {
	// Mode is off, offer, require or implicit.
	Mode string `yaml:"mode"`
	// Min is 1.2 or 1.3; "" means 1.2.
	Min string `yaml:"min"`
	// Ciphers are suites of TLS 1.2 by IANA's names; none means all good ones.
	Ciphers []string `yaml:"ciphers"`
}

// Written returns the field that package strict fills if the section is abbreviated to its mode.
func (t *ListenerTLS) Written() any { return &t.Mode }

// ListenerLimits overrides the top-level limits for one listener. Zero keeps the top-level value.
type ListenerLimits struct {
	Message    Size `yaml:"message"`
	Recipients int  `yaml:"recipients"`
	PerClient  int  `yaml:"per_client"`
}

// TLSMode returns the listener's TLS mode, which defaults to "off".
func (l *Listener) Security() string {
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
	// From names the net of those who are offered it.
	From string `yaml:"from"`
	// Min is the shortest time that they may give for a message that is to go back.
	Min Duration `yaml:"min"`
}

// FutureRelease configures the FUTURERELEASE extension (RFC 4865) on a listener.
type FutureRelease struct {
	// From names the net of those who are offered it.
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
