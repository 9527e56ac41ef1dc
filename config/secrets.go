package config

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/config/schema"
	"quorumta/internal/lazyregexp"
)

// InlineSecret is a secret that is written in the configuration itself.
type InlineSecret struct {
	// Key is the path of the value, and Description describes it, as in "a password".
	Key, Description string
	// FileKey is the key that takes the secret from a file instead, or "".
	FileKey string
	// Indirect is true if an expression or an inline table supplies the secret.
	Indirect bool
}

var (
	// embeddedPasswordPattern matches a password in a DSN or URL: scheme://user:password@host, user:password@tcp(host),
	// password=… or ?token=….
	embeddedPasswordPattern = lazyregexp.New(`^([a-z][a-z0-9+.-]*://)?[^/@:\s]*:[^/@\s]+@|(?i)\b(password|passwd|pwd|token|api_?key|secret)=[^\s&]`)
	// secretNamePattern matches names of headers and variables that carry a secret.
	secretNamePattern = lazyregexp.New(`(?i)authorization|cookie|password|passwd|secret|token|api[-_]?key`)
	// variableReference matches ${env.NAME}, with the quotes that a connection string may put around it.
	variableReference = lazyregexp.New(`'?\$\{env\.[^}]*\}'?`)
	// variableDefault matches ${env.NAME:-default}, whose default is literal text.
	variableDefault = lazyregexp.New(`\$\{env\.\w+:-[^}]`)
	// tableReference matches a lookup table in an expression, and captures its name.
	tableReference = lazyregexp.New("\\blookups\\.(`[^`]*`|\\w+)")
)

// HasPassword reports whether a DSN or URL contains a literal password.
func HasPassword(text string) bool {
	return embeddedPasswordPattern.MatchString(variableReference.ReplaceAllString(text, ""))
}

// NamesSecret reports whether text contains a word that suggests a secret.
func NamesSecret(text string) bool { return secretNamePattern.MatchString(text) }

// InlineSecrets returns the secrets that are written in the configuration, as opposed to coming from files or
// environment variables.
func (f *File) InlineSecrets() (all []InlineSecret) {
	secretTables := f.secretTables()
	schema.Visit(Schema(), f, func(v schema.Value) {
		s := InlineSecret{Key: v.Path, Description: "a password"}
		text := f.environment.OriginalText(v.Path, v.Text)
		isLiteral := text != "" && !strings.Contains(text, "${env.")
		var isInlineSecret bool
		switch v.Key.Secret {
		case schema.SecretPassword:
			isInlineSecret = isLiteral && !strings.Contains(text, "${")
		case schema.SecretWhole:
			isInlineSecret = isLiteral || variableDefault.MatchString(text)
			s.Description = "a secret"
		case schema.SecretInDSN:
			isInlineSecret = HasPassword(text)
		case schema.SecretInURL:
			isInlineSecret = HasPassword(text)
			s.Description = "a secret"
		case schema.SecretByName:
			isInlineSecret = isLiteral && yieldsSecret(v) && !tableReference.MatchString(text)
			s.Description = "a secret"
		case schema.SecretHash:
			isInlineSecret = isLiteral && !strings.Contains(text, "env.") && !tableReference.MatchString(text)
			s.Description = "a password hash"
			s.Indirect = true
		default:
			table, inline := strings.CutSuffix(v.Path, ".pairs")
			isInlineSecret = inline && isLiteral && slices.Contains(secretTables, table)
			s.Description = "a table of passwords"
			s.Indirect = true
		}
		if !isInlineSecret {
			return
		}
		if k := v.Key.Sibling(v.Key.Name + "_file"); k != nil {
			s.FileKey = k.Name
		}
		all = append(all, s)
	})
	return all
}

// yieldsSecret reports whether the whole result of a value is a secret.
func yieldsSecret(v schema.Value) bool {
	if v.Key.Secret == schema.SecretByName {
		_, name, _ := strings.Cut(v.Path, "."+v.Key.Name+".")
		return NamesSecret(name)
	}
	return v.Key.Secret == schema.SecretPassword || v.Key.Secret == schema.SecretHash
}

// secretTables returns the paths, such as "lookups[2]", of the tables from which secrets are looked up.
func (f *File) secretTables() (paths []string) {
	names := map[string]bool{}
	schema.Visit(Schema(), f, func(v schema.Value) {
		if yieldsSecret(v) {
			for _, m := range tableReference.FindAllStringSubmatch(v.Text, -1) {
				names[strings.Trim(m[1], "`")] = true
			}
		}
	})
	for i := range f.Lookups {
		if names[f.Lookups[i].Name] {
			paths = append(paths, "lookups["+strconv.Itoa(i)+"]")
		}
	}
	return paths
}
