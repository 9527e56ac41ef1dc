package migrate

import (
	"os"
	"strings"

	"quorumta/internal/textfile"
)

// RemoveUnusableTLS removes and reports TLS settings whose files do not exist, and client keys that other
// users can read, so that the configuration loads on this machine.
func (r *Result) RemoveUnusableTLS() {
	tls, _ := r.Sections.Get("tls").(Mapping)
	if path := firstMissingFile(tls); path != "" {
		r.AddEntry(ReportEntry{
			File: path, Option: "tls", Outcome: Stricter, Reason: "file not found; the listeners offer neither TLS nor SMTP AUTH until you set tls, listeners[].tls and listeners[].logins",
		})
		r.Sections = r.Sections.without("tls")
		for i, l := range r.Listeners {
			r.Listeners[i] = l.without("tls", "logins")
		}
	}
	for i, t := range r.Transports {
		smtp, _ := t.Get("smtp").(Mapping)
		tls, _ := smtp.Get("tls").(Mapping)
		if path := firstMissingFile(tls); path != "" {
			r.AddEntry(ReportEntry{
				File: path, Option: "transports[].smtp.tls",
				Outcome: Changed, Reason: "file not found; outbound TLS uses the system CA certificates and no client certificate until you set transports[].smtp.tls",
			})
			r.Transports[i] = t.without("smtp").With("smtp", smtp.without("tls"))
		} else if path := exposedKeyFile(tls); path != "" {
			r.AddEntry(ReportEntry{
				File: path, Option: "transports[].smtp.tls.key",
				Outcome: Changed, Reason: "other users can read this private key, so no client certificate is presented to next hops; run chmod 600 on the file, then set transports[].smtp.tls.cert and transports[].smtp.tls.key",
			})
			r.Transports[i] = t.without("smtp").With("smtp", smtp.without("tls").With("tls", tls.without("cert", "key")))
		}
	}
}

// firstMissingFile returns the first absolute path in files that does not exist, or "".
func firstMissingFile(files Mapping) string {
	for _, k := range files {
		if path, ok := k.Value.(string); ok && strings.HasPrefix(path, "/") && !FileMayExist(path) {
			return path
		}
	}
	return ""
}

// exposedKeyFile returns the path of the private key in files if other users can read it, or "". Nodes refuse
// to use such a key.
func exposedKeyFile(files Mapping) string {
	path, _ := files.Get("key").(string)
	if info, err := os.Stat(path); err == nil && textfile.IsExposed(info) {
		return path
	}
	return ""
}

// without returns a copy of the row that lacks the named keys.
func (m Mapping) without(names ...string) Mapping {
	remaining := Mapping{}
next:
	for _, k := range m {
		for _, name := range names {
			if k.Name == name {
				continue next
			}
		}
		remaining = append(remaining, k)
	}
	return remaining
}
