package node

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/delivery/egress"
	"quorumta/internal/textfile"
	"quorumta/policy"
)

// passwordFileKey matches the keys of files that hold a secret on their first line.
var passwordFileKey = regexp.MustCompile(`(password|token|secret)_file$`)

// passwordWarnings warns about passwords for other servers that were probably damaged on their way into a file or
// an environment variable. Other checks report those that cannot be read.
func passwordWarnings(f *config.File) (out []strict.Finding) {
	warn := func(key, password string) {
		if text := value.PasswordWarning(password); text != "" {
			out = append(out, f.FindingAt(key, key+": "+text))
		}
	}
	for _, n := range f.FileRefs() {
		if (passwordFileKey.MatchString(n.Key) || strings.HasSuffix(n.Key, ".url_file")) && hasSeveralLines(n.Path) {
			out = append(
				out, f.FindingAt(n.Key, n.Key+": "+n.ConfiguredPath+" has more than one line, but must have only the secret, on its first line; remove comments, old values and line breaks"),
			)
		}
		if !passwordFileKey.MatchString(n.Key) {
			continue
		}
		if password, err := egress.ReadSecret(n.Path); err == nil {
			warn(n.Key, password)
		}
	}
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		for j, login := range t.SMTP.Auth {
			template, err := f.Env().Template(login.Password)
			if err != nil || login.Password == "" || strings.Contains(login.Password, "lookups.") {
				continue // there is none, or it depends on the message
			}
			if password, err := template.Eval(&policy.Input{}); err == nil {
				warn(fmt.Sprintf("transports[%d].smtp.auth[%d].password", i, j), password)
			}
		}
	}
	return out
}

// hasSeveralLines reports whether a regular file has any text after its first line.
func hasSeveralLines(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	text, _ := textfile.Read(path) // other checks report the error
	_, rest, _ := strings.Cut(string(text), "\n")
	return strings.TrimSpace(rest) != ""
}

// nodeDependentRouters warns about routers whose result depends on which node of a cluster delivers the mail.
func nodeDependentRouters(f *config.File) (warnings []strict.Finding) {
	if !hasPeers(f) {
		return nil
	}
	z := f.Env().NewAnalyzer()
	for i := range f.Routers {
		r := &f.Routers[i]
		warn := func(key, problem string) {
			warnings = append(warnings, f.FindingAt(fmt.Sprintf("routers[%d].%s", i, key), "router "+r.Name+" "+problem))
		}
		if z.Analyze(r.If).Uses("hostname") {
			warn("if", `tests hostname, the name of whichever node delivers the message, so it misses mail for the other nodes; `+
				`use "rcpt.domain in hostnames", which covers every node and localhost`)
		}
		isSystemMailbox := func(t config.Transport) bool {
			return t.Name == r.Accept && t.Mbox != nil && strings.Contains(t.Mbox.Path, "/var/mail/")
		}
		if slices.ContainsFunc(f.Transports, isSystemMailbox) {
			warn("accept", "writes to /var/mail on whichever node delivers the message; unless the nodes share that directory "+
				"and their accounts, use redirect to forward this mail")
		}
	}
	return warnings
}

// hasPeers reports whether the node's cluster has other members. The file does not list those that joined later.
func hasPeers(f *config.File) bool {
	if text, err := identity.StoredMap(vfs.Default, f.DataDir); err == nil && text != nil {
		if m, err := control.DecodeMap(text); err == nil {
			return len(m.Members) > 1
		}
	}
	return len(f.Cluster.Members) > 1
}
