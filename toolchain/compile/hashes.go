package compile

import (
	"crypto/fips140"
	"errors"
	"os"
	"slices"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/tlsutil"
	"quorumta/policy"
	"quorumta/policy/table"
	"quorumta/security/login"
	"quorumta/toolchain/lint"
)

// PasswordTable returns the name of the table in which a backend's password expression looks up the login, or "" if
// the expression does anything else.
func PasswordTable(expression string) string {
	if call, ok := policy.ParseLookupCall(expression); ok && call.Key == "login" && !call.HasDefault {
		return call.Table
	}
	return ""
}

// awaitsUsers reports whether a table without entries is a password table with only comments, as init writes it.
// An empty file is more likely to have been truncated.
func awaitsUsers(f *config.File, l *config.Lookup) bool {
	info, err := os.Stat(l.File)
	return l.Name != "" && err == nil && info.Size() > 0 &&
		slices.ContainsFunc(f.Logins, func(settings value.Login) bool { return PasswordTable(settings.Password) == l.Name })
}

// hashFindings returns warnings about entries in password tables that are not usable hashes. Locked accounts are not
// reported.
func (v *tableReview) hashFindings() (found []strict.Finding) {
	for _, settings := range v.file.Logins {
		file, ok := v.Lookup(PasswordTable(settings.Password)).(*table.File)
		if !ok {
			continue
		}
		type key struct {
			backend string
			plain   bool
		}
		find := func(t table.Table) []table.LineError { return findUnusableHashes(t, settings) }
		for path, problems := range table.Derive(file, key{settings.Name, settings.Plain}, find) {
			for _, p := range problems {
				found = append(found, lint.LineFinding(path, p.Line, p.Entry, p.Message, false))
			}
		}
	}
	return found
}

// findUnusableHashes returns the entries that a backend cannot use.
func findUnusableHashes(t table.Table, settings value.Login) (found []table.LineError) {
	for e := range table.Values(t) {
		if problem := hashProblem(e.Text, settings); problem != "" {
			found = append(found, table.LineError{Line: e.Line, Message: problem, Entry: e.Key})
		}
	}
	return found
}

// hashProblem explains why a backend cannot use a stored password, or returns "".
func hashProblem(text string, settings value.Login) string {
	switch stored, err := login.ParseHash(text, settings.Plain); {
	case errors.Is(err, login.ErrPlaintextPassword):
		return "the password is in plaintext; replace it with a hash (openssl passwd -6), or set plain: true on authentication backend " + settings.Name
	case errors.Is(err, login.ErrUnknownHash), errors.Is(err, login.ErrHashTooCostly), errors.As(err, new(*tlsutil.FIPSError)):
		return err.Error() + "; this user cannot log in through authentication backend " + settings.Name
	case err == nil && fips140.Enabled() && stored.FIPSViolation() != "":
		return "the hash needs " + stored.FIPSViolation() + ", which FIPS 140-3 mode does not approve; replace it with a SHA-2 hash (openssl passwd -6)"
	}
	return ""
}
