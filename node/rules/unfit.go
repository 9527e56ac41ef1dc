package rules

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/policy/table"
	"quorumta/internal/security/login/hash"
)

// stored is an expression that takes hashes from a table as they are.
var stored = regexp.MustCompile("^\\s*lookups\\.(`[^`]+`|\\w+)\\.(?:get|find)\\(\\s*login\\s*\\)\\s*$")

// mostUnfit is how many lines of a table are told one by one.
const mostUnfit = 20

// Unfit tells of what tables in files have in the place of hashes, so that no password
// lets anybody in: file:line: what. Accounts that are locked are none of these.
func Unfit(f *config.File) []string {
	var out []string
	for _, row := range f.Logins {
		m := stored.FindStringSubmatch(row.Password)
		if m == nil {
			continue
		}
		for i := range f.Lookups {
			l := &f.Lookups[i]
			if l.Name != strings.Trim(m[1], "`") || l.File == "" {
				continue
			}
			t, err := openHere(l, false)
			if file, ok := t.(*table.File); ok && err == nil {
				out = append(out, unfit(file, row)...)
			}
		}
	}
	return out
}

func unfit(file *table.File, row config.Login) (out []string) {
	more := 0
	file.Texts(func(line int, text string) bool {
		what := ""
		switch _, err := hash.Parse(text, row.Plain); {
		case errors.Is(err, hash.ErrPlain):
			what = "the password is in plaintext; replace it with a hash (openssl passwd -6), or set plain: true on authentication backend " + row.Name
		case errors.Is(err, hash.ErrUnknown), errors.Is(err, hash.ErrCostly):
			what = err.Error() + "; this user cannot log in through authentication backend " + row.Name
		default:
			return true
		}
		if len(out) == mostUnfit {
			more++
			return true
		}
		out = append(out, fmt.Sprintf("%s:%d: %s", file.Path(), line, what))
		return true
	})
	if more > 0 {
		out = append(out, fmt.Sprintf("%s: %d more lines have errors", file.Path(), more))
	}
	return out
}
