package egress

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"quorumta/policy"
)

// LoginTemplates holds the expressions that yield a user and password for each recipient. It must not be copied.
type LoginTemplates struct {
	// User and Password are evaluated per recipient. Password is nil if the secret comes from elsewhere, such
	// as a file.
	User, Password *policy.Template

	mu sync.Mutex
	// key is a random HMAC key private to this process, so that a fingerprint reveals nothing about the
	// password.
	key []byte
	// firstPasswordMAC holds the HMAC of the first password seen for each user.
	firstPasswordMAC map[string][sha256.Size]byte
}

// maxUsers limits the size of LoginTemplates.firstPasswordMAC. Further users always get a password fingerprint in their
// destination key.
const maxUsers = 100_000

// errNoPassword omits the lookup key, which may be a secret.
var errNoPassword = errors.New("no password is configured")

// resolve evaluates Templates for a recipient and returns the resulting login, or nil if the user is empty. The
// second result is a suffix for the destination key that separates different passwords of the same user.
func (l *Login) resolve(f *policy.Input) (login *Login, keySuffix string, err error) {
	if l.Templates == nil {
		return l, "", nil
	}
	resolved := *l
	resolved.User, err = l.Templates.User.Eval(f)
	if err != nil {
		return nil, "", fmt.Errorf("SMTP AUTH user: %w", err)
	}
	resolved.User = strings.TrimSpace(resolved.User)
	if resolved.User == "" {
		return nil, "", nil
	}
	if l.Templates.Password == nil {
		return &resolved, "", nil
	}
	resolved.Password, err = l.Templates.Password.Eval(f)
	if err != nil {
		return nil, "", fmt.Errorf("SMTP AUTH password: %w", err)
	}
	if resolved.Password == "" {
		return nil, "", fmt.Errorf("SMTP AUTH user %s: %w", resolved.User, errNoPassword)
	}
	return &resolved, l.Templates.passwordSuffix(resolved.User, resolved.Password), nil
}

// passwordSuffix returns a fingerprint of password for the destination key. It returns "" for the first
// password seen for user, so that all nodes normally agree on the key.
func (t *LoginTemplates) passwordSuffix(user, password string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.key == nil {
		t.key = []byte(rand.Text())
		t.firstPasswordMAC = map[string][sha256.Size]byte{}
	}
	mac := hmac.New(sha256.New, t.key)
	mac.Write([]byte(password))
	sum := [sha256.Size]byte(mac.Sum(nil))
	first, known := t.firstPasswordMAC[user]
	switch {
	case known && first == sum:
		return ""
	case !known && len(t.firstPasswordMAC) < maxUsers:
		t.firstPasswordMAC[user] = sum
		return ""
	}
	return fmt.Sprintf("~%x", sum[:4])
}
