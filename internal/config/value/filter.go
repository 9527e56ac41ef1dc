package value

import (
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Filter is a program that looks at messages: Rspamd, Spamd, Clamd or Milter is set, with
// where it answers.
type Filter struct {
	Name string `yaml:"name"`
	// Rspamd are URLs without a path, the others sockets.
	Rspamd Sockets `yaml:"rspamd"`
	Spamd  Sockets `yaml:"spamd"`
	Clamd  Sockets `yaml:"clamd"`
	Milter Sockets `yaml:"milter"`
	// If says whose mail it sees.
	If string `yaml:"if"`
	// OnError is defer, or skip: mail goes on without it.
	OnError string `yaml:"on_error"`
	// Timeout is what all waiting for a message may take; 0 means 30 s.
	Timeout Duration `yaml:"timeout"`
	// Size is that of the largest message that it sees; 0 means what its kind usually has.
	Size Size `yaml:"size"`
}

// mostFilterTime is the longest that a client waits for a filter: it gives up after ten
// minutes, and there may be several (RFC 5321, section 4.5.3.2.6).
const mostFilterTime = 5 * time.Minute

// Resolve makes the paths of sockets absolute: they are relative to the file.
func (f *Filter) Resolve(dir string) {
	for i, s := range f.Servers() {
		if strings.Contains(s, "/") && !strings.Contains(s, ":") && !filepath.IsAbs(s) {
			f.Servers()[i] = filepath.Join(dir, s)
		}
	}
}

// Kind is the key that says what it is; "" where none or several are set.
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

// Servers are where it answers, whatever it is.
func (f *Filter) Servers() Sockets {
	for _, s := range []Sockets{f.Rspamd, f.Spamd, f.Clamd} {
		if s != nil {
			return s
		}
	}
	return f.Milter
}

// rspamdURL is one without anything behind the port.
var rspamdURL = regexp.MustCompile(`^https?://[^/?#@]+/?$`)

// Fault finds what is wrong in how it is said which program looks, and where that answers:
// behind which key, what, and what to write. "" is nothing. Sockets may still be none.
func (f *Filter) Fault() (key, what, hint string) {
	kind := f.Kind()
	if kind == "" {
		return "", "a filter requires exactly one of rspamd, spamd, clamd and milter",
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
	if time.Duration(f.Timeout) > mostFilterTime {
		return ".timeout", "a filter's timeout must be at most 5m", "SMTP clients give up after waiting 10 minutes"
	}
	return "", "", ""
}
