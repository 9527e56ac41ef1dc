package login

import (
	"errors"
	"regexp"
	"strings"
)

// Reasons why no password can match a stored value. The messages are meant for logs.
var (
	errNoPassword        = errors.New("no password is stored")
	errAccountLocked     = errors.New("the account is locked")
	ErrUnknownHash       = errors.New("the stored hash has an unknown format")
	ErrPlaintextPassword = errors.New("the stored password is plaintext; replace it with a hash, or set \"plain: true\" for this authentication backend")
	ErrHashTooCostly     = errors.New("the stored hash needs too much time or memory to verify; hash the password again with a lower cost")
)

// PasswordHash is a parsed password hash. The zero value matches no password.
type PasswordHash struct {
	match func(password string) bool
	// unapproved describes what FIPS 140-3 does not approve about the hash, or is "".
	unapproved string
	// memoryBytes is 0 unless the hash function is memory-hard.
	memoryBytes int64
}

// MemoryBytes returns the memory that Matches needs, or 0 if that is negligible.
func (s PasswordHash) MemoryBytes() int64 { return s.memoryBytes }

// Matches reports whether password matches the hash, computing the full hash either way. The empty password
// never matches.
func (s PasswordHash) Matches(password string) bool {
	return s.match != nil && password != "" && s.match(password)
}

var (
	// schemePattern matches the {SCHEME} or {SCHEME.ENCODING} prefix of Dovecot and LDAP.
	schemePattern = regexp.MustCompile(`^\{([A-Za-z0-9-]+)(?:\.([A-Za-z0-9]+))?\}`)
	// modularCryptPattern matches the "$id$" prefix of crypt(3).
	modularCryptPattern = regexp.MustCompile(`^\$[a-z0-9-]+\$`)
	// passwdSuffixPattern matches what follows the password in a passwd-file: UID, GID and further fields.
	passwdSuffixPattern = regexp.MustCompile(`:[0-9]*:[0-9]*(:.*)?$`)
)

// ParseHash parses a stored password, ignoring any passwd-style fields after it. Plaintext is accepted only if
// allowPlaintext is set.
func ParseHash(text string, allowPlaintext bool) (PasswordHash, error) {
	text = strings.TrimSpace(text)
	if err := checkLocked(text); err != nil {
		return PasswordHash{}, err
	}
	form := schemePattern.FindStringSubmatch(text)
	switch {
	case form != nil:
		return parseScheme(strings.ToUpper(form[1]), strings.ToUpper(form[2]), text[len(form[0]):], allowPlaintext)
	case modularCryptPattern.MatchString(text):
		return parseCrypt(firstField(text))
	case allowPlaintext:
		return parsePlaintext(text), nil
	case strings.ContainsAny(text[:1], "${"):
		return PasswordHash{}, ErrUnknownHash
	}
	return PasswordHash{}, ErrPlaintextPassword
}

// firstField returns text up to the first colon. No hash contains one.
func firstField(text string) string {
	text, _, _ = strings.Cut(text, ":")
	return text
}

// checkLocked returns errNoPassword or errAccountLocked if text is empty or marks a locked account. That includes the "!"
// that passwd -l puts before a hash, which must not be taken for a plaintext password.
func checkLocked(text string) error {
	first := firstField(text)
	if first == "" {
		return errNoPassword
	}
	rest := strings.TrimLeft(first, "!*")
	// In a passwd file, "x" means that the hash is stored elsewhere.
	if rest == "" || first == "x" || (len(rest) < len(first) && (modularCryptPattern.MatchString(rest) || schemePattern.MatchString(rest))) {
		return errAccountLocked
	}
	return nil
}

// parsePlaintext parses a plaintext password. It may contain colons, so it ends only where the UID and GID
// fields of a passwd-file begin.
func parsePlaintext(text string) PasswordHash {
	if at := passwdSuffixPattern.FindStringIndex(text); at != nil {
		text = text[:at[0]]
	}
	if text == "" {
		return PasswordHash{}
	}
	return PasswordHash{match: func(password string) bool { return constantTimeEqual([]byte(password), []byte(text)) }}
}
