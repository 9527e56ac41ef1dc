package config

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/strict"
)

// sources records where a configuration was read from.
type sources struct {
	files []string
	// includeWarnings holds warnings about include patterns that are probably misspelled.
	includeWarnings []string
	// ignored explains, by key path, which values were read only in part.
	ignored map[string]string
	// digest is the hash of the cluster-wide part.
	digest      string
	environment *strict.Environment
}

// Files returns the absolute paths of all files that were read, starting with the main file. Paths in the
// values of any of them are relative to the main file, so an entry means the same in every file.
func (f *File) Files() []string {
	files := slices.Clone(f.files)
	for i, name := range files {
		if full, err := filepath.Abs(name); err == nil {
			files[i] = full
		}
	}
	return files
}

// FileContaining returns the file that contains the value at a key path, or "" if the value came from an
// environment variable.
func (f *File) FileContaining(path string) string {
	_, d, err := parse(f.path)
	if err != nil {
		return f.path
	}
	p, ok := d.Positions[path]
	switch {
	case ok && d.Environment.IsSubstituted(p):
		return ""
	case p.File == "":
		return f.path
	}
	return p.File
}

// forms lists the keys whose values are expressions or templates, by path without list indexes. Keys named
// "if" are always expressions. In these values an environment variable is referenced by name and is never
// substituted into the source.
var forms = map[string]strict.Form{
	"policy.connect.verdict":           strict.Expression,
	"policy.connect.reply":             strict.Template,
	"policy.connect.set.NAME":          strict.Template,
	"policy.connect.journal":           strict.Template,
	"policy.connect.delay":             strict.Template,
	"policy.connect.headers_add":       strict.Template,
	"policy.rcpt.verdict":              strict.Expression,
	"policy.rcpt.reply":                strict.Template,
	"policy.rcpt.set.NAME":             strict.Template,
	"policy.rcpt.delay":                strict.Template,
	"policy.rcpt.headers_add":          strict.Template,
	"policy.authentication_results":    strict.Expression,
	"policy.rcpt.redirect":             strict.Template,
	"policy.rcpt.journal":              strict.Template,
	"policy.rcpt.copy":                 strict.Template,
	"policy.content.verdict":           strict.Expression,
	"policy.content.reply":             strict.Template,
	"policy.content.set.NAME":          strict.Template,
	"policy.content.delay":             strict.Template,
	"policy.content.headers_add":       strict.Template,
	"policy.content.redirect":          strict.Template,
	"policy.content.journal":           strict.Template,
	"policy.content.copy":              strict.Template,
	"rates.per":                        strict.Expression,
	"rates.messages":                   strict.Template,
	"rates.recipients":                 strict.Template,
	"rates.bytes":                      strict.Template,
	"rates.connections":                strict.Template,
	"rates.failed_logins":              strict.Template,
	"rates.failures":                   strict.Template,
	"rates.reply":                      strict.Template,
	"logins.password":                  strict.Expression,
	"logins.senders":                   strict.Expression,
	"api.senders":                      strict.Expression,
	"transports.smtp.helo":             strict.Expression,
	"transports.smtp.source":           strict.Expression,
	"transports.smtp.pool":             strict.Expression,
	"transports.smtp.auth.user":        strict.Template,
	"transports.smtp.auth.password":    strict.Template,
	"transports.maildir.path":          strict.Expression,
	"transports.mbox.path":             strict.Expression,
	"transports.pipe.account":          strict.Expression,
	"transports.pipe.command":          strict.Template,
	"transports.pipe.environment.NAME": strict.Template,
	"transports.http.url":              strict.Template,
	"transports.http.headers.NAME":     strict.Template,
	"routers.redirect.data":            strict.Expression,
	"routers.redirect.key":             strict.Expression,
	"routers.journal":                  strict.Template,
	"routers.copy":                     strict.Expression,
	"routers.errors_to":                strict.Expression,
	"routers.headers_add":              strict.Expression,
	"routers.address_data":             strict.Expression,
	"dsn.warn_if":                      strict.Expression,
	"rewrites.to":                      strict.Expression,
	"dkim.domain":                      strict.Expression,
	"dkim.selector":                    strict.Expression,
	"dkim.identity":                    strict.Expression,
	"dkim.key":                         strict.Expression,
	"arc.domain":                       strict.Expression,
	"arc.selector":                     strict.Expression,
	"arc.key":                          strict.Expression,
	"batv.check":                       strict.Expression,
}

// listIndex matches a list index in a key path.
var listIndex = regexp.MustCompile(`\[\d*\]`)

// formOf returns whether the value at a key path is plain text, a template or an expression.
func formOf(path string) strict.Form {
	path = listIndex.ReplaceAllString(path, "")
	if strings.HasSuffix(path, ".if") {
		return strict.Expression
	}
	if form, ok := forms[path]; ok {
		return form
	}
	return forms[path[:strings.LastIndexByte(path, '.')+1]+"NAME"]
}

// unknownVariable matches the compiler's error for an unset environment variable. Only variables that are set
// are declared to it.
var unknownVariable = regexp.MustCompile(`^unknown name env\.(\w+)`)

// explainUnsetVariable rewords the compiler's error for an unset environment variable and adds a hint. Other
// errors are returned unchanged.
func explainUnsetVariable(message string) (text, hint string) {
	m := unknownVariable.FindStringSubmatch(message)
	if m == nil {
		return message, ""
	}
	return "the environment variable " + m[1] + " is not set", "set it in the node's environment"
}
