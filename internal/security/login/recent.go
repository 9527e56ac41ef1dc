package login

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"time"
)

const (
	// recentTTL is how long a correct password is accepted without hashing it again.
	recentTTL = 5 * time.Minute
	// maxRecent limits the number of cached checks.
	maxRecent = 20_000
)

// digest identifies a login, its password and the stored hash. Changing the hash changes the digest, which
// invalidates the cached check at once.
type digest [sha256.Size]byte

// Recent caches successful password checks. It stores no passwords, only HMACs under a random per-process key.
// It is safe for concurrent use.
type Recent struct {
	secret [32]byte
	now    func() time.Time

	mu    sync.Mutex
	until map[digest]time.Time
}

// NewRecent returns an empty cache that uses the clock now.
func NewRecent(now func() time.Time) *Recent {
	r := &Recent{now: now, until: map[digest]time.Time{}}
	_, _ = rand.Read(r.secret[:]) // never fails
	return r
}

// key returns the HMAC of the length-prefixed strings.
func (r *Recent) key(texts ...string) (d digest) {
	h := hmac.New(sha256.New, r.secret[:])
	for _, text := range texts {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(text))))
		h.Write([]byte(text))
	}
	h.Sum(d[:0])
	return d
}

// has reports whether d is cached and has not expired.
func (r *Recent) has(d digest) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now().Before(r.until[d])
}

// add caches d for recentTTL. A full cache first evicts expired entries, then arbitrary ones.
func (r *Recent) add(d digest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if len(r.until) >= maxRecent {
		for old, until := range r.until {
			if !now.Before(until) {
				delete(r.until, old)
			}
		}
		for old := range r.until { // map order is random
			if len(r.until) < maxRecent {
				break
			}
			delete(r.until, old)
		}
	}
	r.until[d] = now.Add(recentTTL)
}
