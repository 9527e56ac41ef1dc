package access

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"
)

// Key is what the nodes tell each other, so that each can read the sessions of all. What signs
// stays in the memory of the node that has drawn it: a node that was removed from the cluster
// cannot sign in the name of another.
type Key struct {
	ID string `json:"id"`
	// Node is whose it is; "" for the node that tells it.
	Node   string    `json:"node,omitempty"`
	Public []byte    `json:"public"`
	Until  time.Time `json:"until"`
	// Ended are sessions that it has signed and that somebody has logged out of, with the time at
	// which they would end by themselves. The map is replaced, and never changed.
	Ended map[string]time.Time `json:"ended,omitempty"`

	private ed25519.PrivateKey // nil for those of others
}

const (
	// session is how long one lasts, unproven that of somebody whose password cannot be looked at
	// again, and renewal how long a key signs new ones.
	session  = 12 * time.Hour
	unproven = time.Hour
	renewal  = 24 * time.Hour
	// mostKeys bounds what other nodes can tell, mostEnded what one key has to remember before
	// another takes its place.
	mostKeys  = 1000
	mostEnded = 1000
	// telling is how often nodes tell each other their keys: who dies later than that after it
	// has let somebody in leaves a session that holds.
	telling = 5 * time.Second
	// pause is how long nobody is asked again for a key that no node knows.
	pause = 2 * time.Second
)

// Keys are those of all nodes, as far as they are known here; safe for concurrent use.
type Keys struct {
	// others asks the other nodes for theirs and tells them ours.
	others func(context.Context, []Key) []Key

	mu    sync.Mutex // guards all below
	own   Key
	known map[string]Key
	asked time.Time
}

// NewKeys makes keys of this node. others tells all other nodes what is known here, and
// returns the keys that count: those of all members, also of members that do not answer. It
// ends with its context.
func NewKeys(others func(context.Context, []Key) []Key) *Keys {
	return &Keys{others: others, known: map[string]Key{}}
}

// Run tells the other nodes each new key, until ctx ends.
func (k *Keys) Run(ctx context.Context) {
	tick := time.NewTicker(telling)
	defer tick.Stop()
	for {
		k.exchange(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Hear takes what another node knows, and returns what is known here.
func (k *Keys) Hear(theirs []Key) []Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	k.ownLocked(now)
	for _, one := range theirs {
		k.learnLocked(one, now)
	}
	maps.DeleteFunc(k.known, func(_ string, one Key) bool { return !one.Until.After(now) })
	all := make([]Key, 0, len(k.known))
	for _, one := range k.known {
		all = append(all, one)
	}
	return all
}

// learnLocked takes one key, or what is new about one that is known.
func (k *Keys) learnLocked(one Key, now time.Time) {
	known, ok := k.known[one.ID]
	if !ok {
		if len(k.known) >= mostKeys || len(one.Public) != ed25519.PublicKeySize || !one.Until.After(now) || !one.Until.Before(now.Add(2*(renewal+session))) {
			return
		}
		one.private = nil
		k.known[one.ID] = one
		return
	}
	if bytes.Equal(known.Public, one.Public) {
		k.endLocked(known, one.Ended, now)
	}
}

// endLocked adds sessions that have ended to a key.
func (k *Keys) endLocked(key Key, more map[string]time.Time, now time.Time) {
	ended := map[string]time.Time{}
	for _, some := range []map[string]time.Time{key.Ended, more} {
		maps.Copy(ended, some)
	}
	maps.DeleteFunc(ended, func(_ string, until time.Time) bool { return !until.After(now) })
	key.Ended = ended
	k.known[key.ID] = key
}

// exchange tells the others what is known here, and takes what they know. A key that does not
// count any more is forgotten: its node is no member.
func (k *Keys) exchange(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	ours := k.Hear(nil)
	theirs := k.others(ctx, ours)
	count := map[string]bool{}
	for _, one := range theirs {
		count[one.ID] = true
	}
	k.mu.Lock()
	for _, one := range ours {
		if one.private == nil && !count[one.ID] {
			delete(k.known, one.ID)
		}
	}
	k.mu.Unlock()
	k.Hear(theirs)
}

// ownLocked is the key that signs now.
func (k *Keys) ownLocked(now time.Time) Key {
	if k.own.Until.Before(now.Add(session)) || len(k.known[k.own.ID].Ended) >= mostEnded {
		public, private, _ := ed25519.GenerateKey(nil) // it does not fail
		id := sha256.Sum256(append([]byte("id"), public...))
		k.own = Key{ID: base64.RawURLEncoding.EncodeToString(id[:6]), Public: public, Until: now.Add(renewal + session), private: private}
		k.known[k.own.ID] = k.own
	}
	return k.own
}

var errUnsigned = errors.New("the token has expired or was not signed by a node of this cluster")

// seal signs a value for a purpose; it cannot be opened for another one.
func (k *Keys) seal(purpose string, v any) string {
	k.mu.Lock()
	key := k.ownLocked(time.Now())
	k.mu.Unlock()
	text, _ := json.Marshal(v) // of texts and times
	body := key.ID + "." + base64.RawURLEncoding.EncodeToString(text)
	return body + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key.private, signed(purpose, body)))
}

// signed is what a signature is about.
func signed(purpose, body string) []byte { return []byte(purpose + "\x00" + body) }

// open reads what some node has sealed. It asks the others once for a key that is not known.
func (k *Keys) open(ctx context.Context, purpose, sealed string, v any) error {
	i := strings.LastIndexByte(sealed, '.')
	id, _, ok := strings.Cut(sealed, ".")
	if i < 0 || !ok || i <= len(id) {
		return errUnsigned
	}
	key, known := k.find(id)
	if !known && k.mayAsk() {
		k.exchange(ctx)
		key, known = k.find(id)
	}
	body := sealed[:i]
	signature, err := base64.RawURLEncoding.DecodeString(sealed[i+1:])
	if err != nil || !known || !ed25519.Verify(key.Public, signed(purpose, body), signature) {
		return errUnsigned
	}
	if _, ended := key.Ended[mark(body)]; ended {
		return errUnsigned
	}
	text, err := base64.RawURLEncoding.DecodeString(body[len(id)+1:])
	if err != nil {
		return errUnsigned
	}
	return json.Unmarshal(text, v)
}

// mark is a short name for what was signed.
func mark(body string) string {
	sum := sha256.Sum256([]byte(body))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// end has what was sealed count nowhere any more. The other nodes hear it at once, and those that
// do not answer now when they do.
func (k *Keys) end(ctx context.Context, sealed string, until time.Time) {
	id, _, _ := strings.Cut(sealed, ".")
	body := sealed[:max(0, strings.LastIndexByte(sealed, '.'))]
	k.mu.Lock()
	if key, known := k.known[id]; known {
		k.endLocked(key, map[string]time.Time{mark(body): until}, time.Now())
	}
	k.mu.Unlock()
	k.exchange(ctx)
}

func (k *Keys) find(id string) (Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	key, ok := k.known[id]
	return key, ok && key.Until.After(time.Now())
}

func (k *Keys) mayAsk() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	if now.Sub(k.asked) < pause {
		return false
	}
	k.asked = now
	return true
}
