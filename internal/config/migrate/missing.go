package migrate

import (
	"os"
	"strings"

	"quorumta/internal/system/textfile"
)

// Missing takes out certificates and keys whose files are not here, so that the configuration works
// on this machine, and tells of them.
func (r *Result) Missing() {
	tls, _ := r.Sections.Get("tls").(Row)
	if path := absent(tls); path != "" {
		r.Note(Line{File: path, Line: 1, What: "tls", Fate: Stricter, Why: "file not found; the listeners offer neither TLS nor SMTP AUTH until you set tls, listeners[].tls and listeners[].logins"})
		r.Sections = r.Sections.without("tls")
		for i, l := range r.Listeners {
			r.Listeners[i] = l.without("tls", "logins")
		}
	}
	for i, t := range r.Transports {
		smtp, _ := t.Get("smtp").(Row)
		tls, _ := smtp.Get("tls").(Row)
		if path := absent(tls); path != "" {
			r.Note(Line{File: path, Line: 1, What: "transports[].smtp.tls", Fate: LeftOut, Why: "file not found; outbound TLS uses the system CA certificates and no client certificate until you set transports[].smtp.tls"})
			r.Transports[i] = t.without("smtp").With("smtp", smtp.without("tls"))
		} else if path := exposed(tls); path != "" {
			r.Note(Line{File: path, Line: 1, What: "transports[].smtp.tls.key", Fate: LeftOut, Why: "other users can read this private key, so no client certificate is presented to next hops; run chmod 600 on the file, then set transports[].smtp.tls.cert and transports[].smtp.tls.key"})
			r.Transports[i] = t.without("smtp").With("smtp", smtp.without("tls").With("tls", tls.without("cert", "key")))
		}
	}
}

// absent is the first file of a section that is not there.
func absent(files Row) string {
	for _, k := range files {
		if path, ok := k.Value.(string); ok && strings.HasPrefix(path, "/") && !There(path) {
			return path
		}
	}
	return ""
}

// exposed is the key of a section, if others may read it: no node uses such a one.
func exposed(files Row) string {
	path, _ := files.Get("key").(string)
	if info, err := os.Stat(path); err == nil && textfile.Shared(info) {
		return path
	}
	return ""
}

// without is the row without some keys.
func (r Row) without(names ...string) Row {
	left := Row{}
next:
	for _, k := range r {
		for _, name := range names {
			if k.Name == name {
				continue next
			}
		}
		left = append(left, k)
	}
	return left
}
