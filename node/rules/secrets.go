package rules

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config"
	keys "quorumta/internal/config/egress"
)

var (
	// withPassword matches a password in a DSN or URL: scheme://user:password@host, user:password@tcp(host),
	// password=… or ?token=….
	withPassword = regexp.MustCompile(`^([a-z][a-z0-9+.-]*://)?[^/@:\s]*:[^/@\s]+@|(?i)\b(password|passwd|pwd|token|api_?key|secret)=[^\s&]`)
	// secretName matches names of headers and variables that carry a secret.
	secretName = regexp.MustCompile(`(?i)authorization|cookie|password|passwd|secret|token|api[-_]?key`)
)

// Secrets returns warnings about secrets in world-readable configuration files.
func Secrets(f *config.File) []string {
	s := secretScanner{f: f, worldReadable: map[string]fs.FileMode{}}
	for _, name := range f.Files() {
		if info, err := os.Stat(name); err == nil && info.Mode().Perm()&0o004 != 0 {
			s.worldReadable[name] = info.Mode().Perm()
		}
	}
	if len(s.worldReadable) == 0 {
		return nil
	}
	for i, l := range f.Lookups {
		if l.SQL != nil && hasPassword(l.SQL.DSN) {
			s.warn(fmt.Sprintf("lookups[%d].sql.dsn", i), "a password", " or move the password to a file named by dsn_file")
		}
	}
	for i, t := range f.Transports {
		path := fmt.Sprintf("transports[%d]", i)
		if t.SMTP != nil {
			s.scanLogins(path+".smtp.auth", t.SMTP.Auth)
		}
		if t.HTTP != nil {
			if hasPassword(t.HTTP.URL) {
				s.warn(path+".http.url", "a secret", "")
			}
			s.scanMap(path+".http.headers", t.HTTP.Headers)
		}
		if t.Pipe != nil {
			s.scanMap(path+".pipe.environment", t.Pipe.Environment)
		}
	}
	return s.out
}

// hasPassword reports whether a DSN or URL contains a literal password.
func hasPassword(text string) bool { return !usesEnvVariable(text) && withPassword.MatchString(text) }

// usesEnvVariable reports whether text refers to an environment variable.
func usesEnvVariable(text string) bool { return strings.Contains(text, "${env.") }

// secretScanner collects the warnings of Secrets.
type secretScanner struct {
	f *config.File
	// worldReadable maps the world-readable files to their modes.
	worldReadable map[string]fs.FileMode
	out           []string
}

// warn adds a warning about the secret at path if its file is world-readable.
func (s *secretScanner) warn(path, desc, alternative string) {
	mode, open := s.worldReadable[s.f.FileContaining(path)]
	if !open {
		return
	}
	s.out = append(s.out, s.f.ErrorAt(path, fmt.Sprintf("the configuration contains %s here but is readable by all local users (mode %o); restrict it with chmod 640%s", desc, mode, alternative)).Error())
}

// scanLogins warns about literal relay passwords.
func (s *secretScanner) scanLogins(path string, all keys.Logins) {
	for i, l := range all {
		if l.Password != "" && !strings.Contains(l.Password, "${") {
			s.warn(fmt.Sprintf("%s[%d].password", path, i), "a password", " or move the password to a file named by password_file")
		}
	}
}

// scanMap warns about literal values whose names suggest a secret.
func (s *secretScanner) scanMap(path string, values map[string]string) {
	var names []string
	for name, value := range values {
		if value != "" && !usesEnvVariable(value) && secretName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		s.warn(path+"."+name, "a secret", "")
	}
}
