package value

import (
	"io/fs"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
)

// Listener configures an SMTP listener.
type Listener struct {
	Name          string            `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name of the listener, shown in events and traces"`
	Address       string            `yaml:"address" type:"host:port, path or ~systemd:NAME~" required:"true" path:"output" doc:"TCP address, Unix socket or systemd-activated socket to listen on"`
	Nodes         []string          `yaml:"nodes" type:"list of names" unset:"all nodes" show:"shown" doc:"Nodes that open this listener"`
	Mode          string            `yaml:"mode" type:"octal" default:"0666" zero:"unset" show:"shown" doc:"File permissions of the socket, if ~address~ is a Unix socket"`
	Banner        string            `yaml:"banner" default:"${hostname} ESMTP quorumta" zero:"unset" show:"shown" doc:"Text of the 220 greeting. The host name and ~ESMTP~ are added if they are missing"`
	TLS           *ListenerTLS      `yaml:"tls" type:"keyword or section" default:"off" zero:"unset" show:"shown" doc:"TLS mode: ~off~, ~offer~ (optional STARTTLS), ~require~ (mandatory STARTTLS) or ~implicit~ (TLS from the first byte, as on port 465)"`
	Logins        []string          `yaml:"logins" type:"list of names" show:"shown" doc:"Enables SMTP AUTH with these authentication backends from ~logins~. AUTH is offered only over TLS, except to the clients in ~plaintext_logins~"`
	PlaintextAuth string            `yaml:"plaintext_logins" type:"network name" show:"shown" doc:"Clients that may [log in without TLS](devices.md#logins-without-tls). Anyone who can read their traffic learns their passwords"`
	BareLF        string            `yaml:"bare_lf" type:"network name" show:"shown" doc:"Clients that may end lines with a bare LF instead of CRLF, and send [malformed commands](devices.md#protocol-errors)"`
	Strict        string            `yaml:"strict" type:"network name" show:"shown" doc:"Clients to which ~bare_lf~ and ~submission~ never apply, such as [servers that forward internet mail](devices.md#servers-that-forward-internet-mail)"`
	FallbackQueue string            `yaml:"fallback_queue" type:"network name" show:"shown" doc:"Clients that never retry. While the cluster cannot commit, this node accepts their mail into its [fallback queue](devices.md#fallback-queue), where it depends on one disk"`
	NoWait        string            `yaml:"no_wait" type:"network name" show:"shown" doc:"Clients that have other servers to try. During an outage they get 421 or 451 immediately, instead of waiting for ~outage_wait~. See [Client failover](high-availability.md#client-failover)"`
	ReverseDNS    *bool             `yaml:"reverse_dns" default:"true" zero:"unset" doc:"Looks up a client's name if a rule or filter [needs it](devices.md#slow-reverse-dns). With ~false~, ~client.name~ is always empty"`
	Deduplicate   string            `yaml:"deduplicate" legacy:"once" type:"network name or ~off~" unset:"only retries of ~sendmail~" show:"shown" doc:"Clients whose messages are queued only once if they [resubmit](configuration.md#listeners) them after a lost reply. ~off~ also stops recognizing the retries of ~sendmail~"`
	Limits        ListenerLimits    `yaml:"limits"`
	Proxy         string            `yaml:"proxy" type:"network name" show:"shown" doc:"Trusted load balancers. Their connections must start with a PROXY protocol header, which supplies the real client address. TLS that a version 2 header reports counts as TLS"`
	OpenRelay     bool              `yaml:"open_relay" doc:"Declares that the policy is meant to let every client of this listener relay, which turns off the warning and the alert about an [open relay](security.md#open-relays). It grants no access"`
	Certificate   string            `yaml:"certificate" type:"name" unset:"~tls.cert~" show:"shown" doc:"Name of the entry in ~certificates~ or ~acme.certificates~ that this listener presents by default"`
	FutureRelease *FutureRelease    `yaml:"future_release" doc:"Enables the FUTURERELEASE extension (RFC 4865), which lets clients schedule a message for later delivery"`
	Priority      string            `yaml:"priority" type:"network name" show:"shown" doc:"Clients that may set a message's priority with the MT-PRIORITY extension (RFC 6710)"`
	DeliverBy     *DeliverBy        `yaml:"deliver_by" doc:"Enables the DELIVERBY extension (RFC 2852), which lets clients set a delivery deadline"`
	Extensions    map[string]string `yaml:"extensions" type:"network name or ~off~" unset:"offered to all clients" show:"shown" doc:"Offers the ESMTP extension NAME (~DSN~, ~CHUNKING~, ~PIPELINING~ or ~SMTPUTF8~) only to clients in this network. ~off~ disables the extension"`
	Submission    *Submission       `yaml:"submission" doc:"Treats mail as new submissions: adds missing headers and qualifies addresses that have no domain. See [Submission](configuration.md#submission)"`
}

// IsPath tells package schema which addresses are sockets.
func (*Listener) IsPath(key, value string) bool {
	return key != "address" || strings.Contains(value, "/")
}

// ListenerTLS holds a listener's TLS settings. The section may be abbreviated to its mode.
type ListenerTLS struct {
	Mode       string   `yaml:"mode" type:"~off~, ~offer~, ~require~, ~implicit~" default:"off" zero:"unset" show:"shown" doc:"TLS mode of the listener when ~tls~ is written as a section" api.type:"~implicit~, ~off~" api.default:"implicit" api.doc:"TLS mode of the API when ~api.tls~ is written as a section"`
	MinVersion string   `yaml:"min" type:"~1.0~, ~1.1~, ~1.2~, ~1.3~" default:"1.2" zero:"unset" show:"shown" doc:"Minimum TLS version that the listener accepts" api.type:"~1.2~, ~1.3~" api.doc:"Minimum TLS version that the API accepts"`
	Ciphers    []string `yaml:"ciphers" type:"list of names" unset:"all secure suites" show:"shown" doc:"Cipher suites accepted for TLS 1.2 and earlier, by IANA name. See [Legacy clients](security.md#legacy-clients)" api.doc:"TLS 1.2 cipher suites that the API accepts, by IANA name"`
}

var _ strict.Shorthand = (*ListenerTLS)(nil)

// Shorthand returns the field that package strict fills if the section is abbreviated to its mode.
func (t *ListenerTLS) Shorthand() any { return &t.Mode }

// ListenerLimits overrides the top-level limits for one listener. Zero keeps the top-level value.
type ListenerLimits struct {
	MessageSize Size `yaml:"message" unset:"~limits.message~" doc:"Maximum message size on this listener"`
	Recipients  int  `yaml:"recipients" unset:"~limits.recipients~" min:"100" subject:"the recipient limit" zero:"unset" doc:"Maximum number of recipients per message on this listener" hint:"this is the minimum required by RFC 5321, section 4.5.3.1.8"`
	PerClient   int  `yaml:"per_client" unset:"~limits.per_client~" min:"1" zero:"unset" doc:"Maximum number of concurrent connections from one client to this listener" hint:"remove it to use the value from the top-level limits section"`
}

// TLSMode returns the listener's TLS mode, which defaults to "off".
func (l *Listener) TLSMode() string {
	if l.TLS == nil || l.TLS.Mode == "" {
		return "off"
	}
	return l.TLS.Mode
}

// IsUnixSocket reports whether the listener is a Unix socket.
func (l *Listener) IsUnixSocket() bool { return strings.HasPrefix(l.Address, "/") }

// SocketMode returns the permission bits of the listener's Unix socket (default 0666).
func (l *Listener) SocketMode() fs.FileMode {
	// The open default is safe because each client is identified by its system account.
	mode, _ := strconv.ParseUint(strict.WithDefaults(*l).Mode, 8, 9) // the loader has validated it
	return fs.FileMode(mode)
}

// hostName matches a name that contains a dot.
var hostName = lazyregexp.New(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+$`)

// Greeting returns the text of the 220 greeting, or "" for the default. It ensures that the text starts with a
// host name (RFC 5321, section 4.2) and contains ESMTP, without which some clients do not send EHLO.
func (l *Listener) Greeting(hostname string) string {
	if l.Banner == "" {
		return ""
	}
	first, rest, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(l.Banner, "${hostname}", hostname)), " ")
	if first != hostname && !hostName.MatchString(first) {
		rest = first + " " + rest
		first = hostname
	}
	if !strings.Contains(rest, "ESMTP") {
		rest = "ESMTP " + rest
	}
	return strings.TrimSpace(first + " " + rest)
}

// DeliverBy configures the DELIVERBY extension (RFC 2852) on a listener.
type DeliverBy struct {
	From string   `yaml:"from" type:"network name" required:"true" show:"shown" doc:"Clients that are offered DELIVERBY"`
	Min  Duration `yaml:"min" doc:"Shortest deadline that a client may request in return mode (~BY=seconds;R~), in which a late message is bounced. Must be a whole number of seconds"`
}

// FutureRelease configures the FUTURERELEASE extension (RFC 4865) on a listener.
type FutureRelease struct {
	From string   `yaml:"from" type:"network name" required:"true" show:"shown" doc:"Clients that are offered FUTURERELEASE"`
	Max  Duration `yaml:"max" required:"true" min:"1s" doc:"Longest delay that a client may request" hint:"for example: max: 30d"`
}

// Limits holds the limits for SMTP clients.
type Limits struct {
	MessageSize     Size `yaml:"message" default:"50MB" min:"1" preview:"evaluated" doc:"Maximum message size"`
	Recipients      int  `yaml:"recipients" default:"1000" min:"100" subject:"the recipient limit" preview:"evaluated" doc:"Maximum number of recipients per message" hint:"this is the minimum required by RFC 5321, section 4.5.3.1.8"`
	Connections     int  `yaml:"connections" default:"2000" min:"1" doc:"Maximum number of concurrent inbound SMTP connections per node"`
	PerClient       int  `yaml:"per_client" default:"50" min:"1" doc:"Maximum concurrent connections from one client (an IPv4 address or IPv6 /64). If it is unset, [your own clients](policy.md#your-own-clients) may open half of ~limits.connections~"`
	ReceivedHeaders int  `yaml:"received" default:"50" min:"1" doc:"Maximum number of ~Received~ headers. A message above the limit is rejected as a mail loop"`
}
