package egress

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"quorumta/internal/policy"
)

// Texts say who logs in with which password, for each recipient. They are not to be
// copied.
type Texts struct {
	// User and Password are evaluated; a nil Password is in a file.
	User, Password *policy.Template

	mu sync.Mutex
	// key is this process's own, so that nothing of a password can be told from what
	// tells two apart.
	key []byte
	// first is the first password of each user, under that key.
	first map[string][sha256.Size]byte
}

// mostUsers bounds those whose passwords are told apart without a mark in the site's name.
const mostUsers = 100_000

// errNoPassword leaves out what was asked: it may be a secret.
var errNoPassword = errors.New("no password is configured")

// resolve is the login as its texts have it for a recipient; nil where they name nobody.
// Mail with another password of the same user goes apart.
func (l *Login) resolve(f *policy.Facts) (who *Login, apart string, err error) {
	if l.Texts == nil {
		return l, "", nil
	}
	made := *l
	if made.User, err = l.Texts.User.Eval(f); err != nil {
		return nil, "", fmt.Errorf("user: %w", err)
	}
	if made.User = strings.TrimSpace(made.User); made.User == "" {
		return nil, "", nil
	}
	if l.Texts.Password == nil {
		return &made, "", nil
	}
	if made.password, err = l.Texts.Password.Eval(f); err != nil {
		return nil, "", fmt.Errorf("password: %w", err)
	}
	if made.password == "" {
		return nil, "", fmt.Errorf("user %s: %w", made.User, errNoPassword)
	}
	return &made, l.Texts.apart(made.User, made.password), nil
}

// apart marks a password that is not the first one of its user. The first has no mark, so
// that nodes have one name for a site.
func (t *Texts) apart(user, password string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.key == nil {
		t.key = []byte(rand.Text())
		t.first = map[string][sha256.Size]byte{}
	}
	mac := hmac.New(sha256.New, t.key)
	mac.Write([]byte(password))
	sum := [sha256.Size]byte(mac.Sum(nil))
	first, known := t.first[user]
	switch {
	case known && first == sum:
		return ""
	case !known && len(t.first) < mostUsers:
		t.first[user] = sum
		return ""
	}
	return fmt.Sprintf("~%x", sum[:4])
}
