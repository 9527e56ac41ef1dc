package node

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"quorumta/delivery/egress"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/internal/system/textfile"
)

// passwordFileKey matches the keys of files that hold a secret on their first line.
var passwordFileKey = regexp.MustCompile(`(password|token|secret)_file$`)

// passwordWarnings warns about passwords for other servers that were probably damaged on their way into a file or
// an environment variable. Other checks report those that cannot be read.
func passwordWarnings(f *config.File) (out []string) {
	warn := func(key, password string) {
		if text := value.PasswordWarning(password); text != "" {
			out = append(out, f.ErrorAt(key, key+": "+text).Error())
		}
	}
	for _, n := range f.Needs() {
		if (passwordFileKey.MatchString(n.Key) || strings.HasSuffix(n.Key, ".url_file")) && hasSeveralLines(n.Path) {
			out = append(out, f.ErrorAt(n.Key, n.Key+": "+n.Written+" has more than one line, but must have only the secret, on its first line; remove comments, old values and line breaks").Error())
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
			if password, err := template.Eval(&policy.Facts{}); err == nil {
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
