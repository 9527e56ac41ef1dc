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
	// remembered is how long a password that was right need not be hashed again.
	remembered = 5 * time.Minute
	// mostRemembered is how many are.
	mostRemembered = 20_000
)

// digest stands for a login, its password and what was stored of it. A changed hash makes
// another one, so that what counted before it is forgotten at once.
type digest [sha256.Size]byte

// Recent remembers which passwords have just been right. It holds none: only digests with
// a key that this process has drawn. Safe for concurrent use.
type Recent struct {
	secret [32]byte
	now    func() time.Time

	mu    sync.Mutex
	until map[digest]time.Time
}

// NewRecent makes an empty memory. now is the clock.
func NewRecent(now func() time.Time) *Recent {
	r := &Recent{now: now, until: map[digest]time.Time{}}
	_, _ = rand.Read(r.secret[:]) // never fails
	return r
}

// key is the digest of texts, each with its length before it.
func (r *Recent) key(texts ...string) (d digest) {
	h := hmac.New(sha256.New, r.secret[:])
	for _, text := range texts {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(text))))
		h.Write([]byte(text))
	}
	h.Sum(d[:0])
	return d
}

func (r *Recent) has(d digest) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now().Before(r.until[d])
}

func (r *Recent) add(d digest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if len(r.until) >= mostRemembered {
		for old, until := range r.until {
			if !now.Before(until) {
				delete(r.until, old)
			}
		}
		for old := range r.until { // any: their order is random
			if len(r.until) < mostRemembered {
				break
			}
			delete(r.until, old)
		}
	}
	r.until[d] = now.Add(remembered)
}
