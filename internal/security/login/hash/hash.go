package hash

import (
	"errors"
	"regexp"
	"strings"
)

// Why nothing fits what is stored. The texts are for logs.
var (
	ErrNone    = errors.New("no password is stored")
	ErrLocked  = errors.New("the account is locked")
	ErrUnknown = errors.New("the stored hash has an unknown format")
	ErrPlain   = errors.New("the stored password is plaintext; hash it or set plain: true")
	ErrCostly  = errors.New("the stored hash exceeds the time or memory limit for a login; rehash it with a lower cost")
)

// Stored is what is stored of a password. The zero value fits none.
type Stored struct {
	fits func(password string) bool
}

// Fits reports whether the password is the one. It takes as long as the hash wants,
// whether it is or not. The empty password never is.
func (s Stored) Fits(password string) bool {
	return s.fits != nil && password != "" && s.fits(password)
}

var (
	// scheme is how Dovecot and LDAP begin: the name may have the encoding with it.
	scheme = regexp.MustCompile(`^\{([A-Za-z0-9-]+)(?:\.([A-Za-z0-9]+))?\}`)
	// modular is how crypt(3) begins.
	modular = regexp.MustCompile(`^\$[a-z0-9-]+\$`)
	// passwd is what stands behind the password in a passwd-file: user and group,
	// and whatever follows.
	passwd = regexp.MustCompile(`:[0-9]*:[0-9]*(:.*)?$`)
)

// Parse reads what is stored, up to a colon: files like passwd have more behind it. The
// clear text of a password counts only where plain is set.
func Parse(text string, plain bool) (Stored, error) {
	text = strings.TrimSpace(text)
	if err := locked(text); err != nil {
		return Stored{}, err
	}
	form := scheme.FindStringSubmatch(text)
	switch {
	case form != nil:
		return parseScheme(strings.ToUpper(form[1]), strings.ToUpper(form[2]), text[len(form[0]):], plain)
	case modular.MatchString(text):
		return parseCrypt(hashed(text))
	case plain:
		return clear(text), nil
	case strings.ContainsAny(text[:1], "${"):
		return Stored{}, ErrUnknown
	}
	return Stored{}, ErrPlain
}

// hashed is the text without what follows a colon, which no hash has.
func hashed(text string) string {
	text, _, _ = strings.Cut(text, ":")
	return text
}

// locked tells of what stands in the place of a hash where nobody may log in. passwd -l
// writes "!" before the hash: that is no password in clear text.
func locked(text string) error {
	first := hashed(text)
	if first == "" {
		return ErrNone
	}
	rest := strings.TrimLeft(first, "!*")
	if rest == "" || first == "x" || len(rest) < len(first) && (modular.MatchString(rest) || scheme.MatchString(rest)) {
		return ErrLocked
	}
	return nil
}

// clear is a password in clear text. It may have colons of its own, so that it ends only
// where the fields of a passwd-file begin.
func clear(text string) Stored {
	if at := passwd.FindStringIndex(text); at != nil {
		text = text[:at[0]]
	}
	if text == "" {
		return Stored{}
	}
	return Stored{func(password string) bool { return same([]byte(password), []byte(text)) }}
}
