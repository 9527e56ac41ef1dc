package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"
)

// wrongPasswords remembers wrong passwords, as digests under a key that never leaves this process.
type wrongPasswords struct {
	mu   sync.Mutex // guards the fields below
	key  []byte
	seen map[[sha256.Size]byte]struct{}
}

// RecordWrongPassword reports whether client has already given this wrong password for the account name. A
// repeated password teaches a guesser nothing, and is typical of an application whose password is out of date.
func (t *Lockout) RecordWrongPassword(client, name, password string) (repeated bool) {
	r := &t.wrongPasswords
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.key = []byte(rand.Text())
		r.seen = map[[sha256.Size]byte]struct{}{}
	}
	mac := hmac.New(sha256.New, r.key)
	fmt.Fprintf(mac, "%q %q %q", client, name, password)
	digest := [sha256.Size]byte(mac.Sum(nil))
	_, repeated = r.seen[digest]
	if repeated {
		return true
	}
	if len(r.seen) >= maxLockoutEntries {
		for old := range r.seen { // map order is random
			delete(r.seen, old)
			break
		}
	}
	r.seen[digest] = struct{}{}
	return false
}
