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
	// successTTL is how long a correct password is accepted without hashing it again.
	successTTL = 5 * time.Minute
	// maxCachedSuccesses limits the number of cached checks.
	maxCachedSuccesses = 20_000
)

// successKey identifies a login, its password and the stored hash. Changing the hash changes the digest, which
// invalidates the cached check at once.
type successKey [sha256.Size]byte

// SuccessCache caches successful password checks. It stores no passwords, only HMACs under a random per-process key.
// It is safe for concurrent use.
type SuccessCache struct {
	secret [32]byte
	now    func() time.Time

	mu    sync.Mutex
	until map[successKey]time.Time
}

// NewSuccessCache returns an empty cache that uses the clock now.
func NewSuccessCache(now func() time.Time) *SuccessCache {
	r := &SuccessCache{now: now, until: map[successKey]time.Time{}}
	_, _ = rand.Read(r.secret[:]) // never fails
	return r
}

// key returns the HMAC of the length-prefixed strings.
func (c *SuccessCache) key(texts ...string) (d successKey) {
	h := hmac.New(sha256.New, c.secret[:])
	for _, text := range texts {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(text))))
		h.Write([]byte(text))
	}
	h.Sum(d[:0])
	return d
}

// has reports whether d is cached and has not expired.
func (c *SuccessCache) has(d successKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now().Before(c.until[d])
}

// add caches d for successTTL. A full cache first evicts expired entries, then arbitrary ones.
func (c *SuccessCache) add(d successKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	if len(c.until) >= maxCachedSuccesses {
		for old, until := range c.until {
			if !now.Before(until) {
				delete(c.until, old)
			}
		}
		for old := range c.until { // map order is random
			if len(c.until) < maxCachedSuccesses {
				break
			}
			delete(c.until, old)
		}
	}
	c.until[d] = now.Add(successTTL)
}
