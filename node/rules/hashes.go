package rules

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/lookups"
	"quorumta/internal/policy/table"
	"quorumta/internal/security/login/hash"
	"quorumta/internal/system/fips"
)

// directHashLookup matches an expression that returns a table's value for the login unchanged.
var directHashLookup = regexp.MustCompile("^\\s*lookups\\.(`[^`]+`|\\w+)\\.(?:get|find)\\(\\s*login\\s*\\)\\s*$")

// PasswordTable returns the name of the table in which a backend's password expression looks up the login, or "" if
// the expression does anything else.
func PasswordTable(expression string) string {
	if m := directHashLookup.FindStringSubmatch(expression); m != nil {
		return strings.Trim(m[1], "`")
	}
	return ""
}

// awaitsUsers reports whether a table without entries is a password table with only comments, as init writes it.
// An empty file is more likely to have been truncated.
func awaitsUsers(f *config.File, l *lookups.Lookup) bool {
	info, err := os.Stat(l.File)
	return l.Name != "" && err == nil && info.Size() > 0 && slices.ContainsFunc(f.Logins, func(row config.Login) bool { return PasswordTable(row.Password) == l.Name })
}

// maxHashWarnings limits the individual warnings per table.
const maxHashWarnings = 20

// PasswordHashWarnings returns warnings about entries in password tables that are not usable hashes. Locked
// accounts are not reported.
func PasswordHashWarnings(f *config.File) []string { return newTableReview(f, nil).hashWarnings() }

// hashWarnings implements PasswordHashWarnings.
func (v *tableReview) hashWarnings() (out []string) {
	for _, row := range v.file.Logins {
		if file, ok := v.Lookup(PasswordTable(row.Password)).(*table.File); ok {
			out = append(out, unusableHashes(file, row)...)
		}
	}
	return out
}

// unusableHashes returns the warnings of PasswordHashWarnings for one table.
func unusableHashes(file *table.File, row config.Login) (out []string) {
	more := 0
	file.Texts(func(line int, text string) bool {
		desc := ""
		switch stored, err := hash.Parse(text, row.Plain); {
		case errors.Is(err, hash.ErrPlain):
			desc = "the password is in plaintext; replace it with a hash (openssl passwd -6), or set plain: true on authentication backend " + row.Name
		case errors.Is(err, hash.ErrUnknown), errors.Is(err, hash.ErrCostly), errors.As(err, new(*fips.Error)):
			desc = err.Error() + "; this user cannot log in through authentication backend " + row.Name
		case err == nil && fips140.Enabled() && stored.Unapproved() != "":
			desc = "the hash needs " + stored.Unapproved() + ", which FIPS 140-3 mode does not approve; replace it with a SHA-2 hash (openssl passwd -6)"
		default:
			return true
		}
		if len(out) == maxHashWarnings {
			more++
			return true
		}
		out = append(out, fmt.Sprintf("%s:%d: %s", file.Path(), line, desc))
		return true
	})
	if more > 0 {
		out = append(out, fmt.Sprintf("%s: %d more lines have errors", file.Path(), more))
	}
	return out
}
