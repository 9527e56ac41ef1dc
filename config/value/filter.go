package value

import (
	"net"
	"strconv"
	"strings"

	"quorumta/config/schema"
	"quorumta/internal/lazyregexp"
)

// Filter configures an external content filter. Exactly one of Rspamd, Spamd, Clamd and Milter is set.
type Filter struct {
	Name    string   `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name of the filter. Policy rules read its result as ~filters.NAME.score~ and ~filters.NAME.found~"`
	Rspamd  Sockets  `yaml:"rspamd" type:"string" show:"url" doc:"URL of rspamd, such as ~http://127.0.0.1:11333~. For failover, list several URLs separated by spaces"`
	Spamd   Sockets  `yaml:"spamd" type:"string" path:"socket" show:"url" doc:"Address of SpamAssassin's spamd (host:port or a socket path). For failover, list several addresses separated by spaces"`
	Clamd   Sockets  `yaml:"clamd" type:"string" path:"socket" show:"url" doc:"Address of ClamAV's clamd (host:port or a socket path). For failover, list several addresses separated by spaces"`
	Milter  Sockets  `yaml:"milter" type:"string" path:"socket" show:"url" doc:"Address of a milter (host:port or a socket path). For failover, list several addresses separated by spaces"`
	If      string   `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the mail that is passed to this filter. Variables: ~client~, ~sender~, ~rcpt~"`
	OnError string   `yaml:"on_error" choices:"defer skip" default:"defer" zero:"unset" doc:"Action if the filter fails: ~defer~ replies 451, and ~skip~ continues without the filter"`
	Timeout Duration `yaml:"timeout" default:"30s" max:"5m" zero:"unset" doc:"Total time to wait for this filter per message" hint:"SMTP clients give up after waiting 10 minutes"`
	MaxSize Size     `yaml:"size" unset:"~500KB~ for ~spamd~, otherwise unlimited" preview:"evaluated" doc:"Largest message that is scanned. Larger messages bypass the filter and count as clean"`
}

// ResolvePaths makes the socket paths absolute, relative to dir.
func (f *Filter) ResolvePaths(dir string) { schema.ResolvePaths(f, dir) }

// IsPath tells package schema which server addresses are sockets.
func (*Filter) IsPath(_, value string) bool {
	return strings.Contains(value, "/") && !strings.Contains(value, ":")
}

// Kind returns "rspamd", "spamd", "clamd" or "milter", or "" unless exactly one is set.
func (f *Filter) Kind() string {
	kind := ""
	for name, s := range map[string]Sockets{"rspamd": f.Rspamd, "spamd": f.Spamd, "clamd": f.Clamd, "milter": f.Milter} {
		switch {
		case s != nil && kind != "":
			return ""
		case s != nil:
			kind = name
		}
	}
	return kind
}

// Servers returns the filter's server addresses, whatever its kind.
func (f *Filter) Servers() Sockets {
	for _, s := range []Sockets{f.Rspamd, f.Spamd, f.Clamd} {
		if s != nil {
			return s
		}
	}
	return f.Milter
}

// rspamdURL matches an HTTP or HTTPS URL without a path.
var rspamdURL = lazyregexp.New(`^https?://[^/?#@]+/?$`)

// Validate returns the first error in the filter's kind, addresses or timeout as a key suffix, message and hint.
// The message is "" if there is none. The caller must check for an empty socket list.
func (f *Filter) Validate() (key, message, hint string) {
	kind := f.Kind()
	if kind == "" {
		return "", "a filter requires exactly one of \"rspamd\", \"spamd\", \"clamd\" and \"milter\"",
			`for example: rspamd: "http://127.0.0.1:11333", or milter: "127.0.0.1:8891"`
	}
	for _, s := range f.Servers() {
		form, at, _ := strings.Cut(s, ":")
		switch {
		case kind != "rspamd" && (form == "inet" || form == "inet6" || form == "unix" || form == "local"):
			if port, host, ok := strings.Cut(at, "@"); ok {
				at = net.JoinHostPort(host, port)
			}
			return "." + kind, s + " uses Postfix or Sendmail socket syntax, which is not supported", "write " + at
		case kind == "rspamd" && !rspamdURL.MatchString(s):
			return ".rspamd", strconv.Quote(s) + " is not a valid rspamd URL", `use a URL without a path, such as "http://127.0.0.1:11333"`
		case kind == "rspamd" && strings.HasPrefix(s, "https:") != strings.HasPrefix(f.Rspamd[0], "https:"):
			return ".rspamd", "the rspamd URLs mix http:// and https://", "use the same scheme for all of them"
		}
	}
	if len(f.Servers()) == 0 && kind == "rspamd" {
		return ".rspamd", "the rspamd URL is missing", `for example: "http://127.0.0.1:11333"`
	}
	return "", "", ""
}
