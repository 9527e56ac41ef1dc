package auth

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

// Key is a session signing key, as exchanged between nodes. The private key never leaves the memory of the
// node that generated it, so a removed node cannot sign as another.
type Key struct {
	ID string `json:"id"`
	// Node is the key's owner, or "" for the node that sends it.
	Node   string    `json:"node,omitempty"`
	Public []byte    `json:"public"`
	Until  time.Time `json:"until"`
	// Revoked maps the revoked sessions and used tokens signed with this key to their expiry times. It also holds the
	// grants that the key's node has lost. The map is replaced, never modified.
	Revoked map[string]time.Time `json:"ended,omitempty"`

	private ed25519.PrivateKey // nil for other nodes' keys
}

const (
	// sessionLifetime is the lifetime of a session, and uncheckedSessionLifetime that of one whose credentials cannot be
	// checked again. rotationInterval is how long a key signs new sessions.
	sessionLifetime          = 12 * time.Hour
	uncheckedSessionLifetime = time.Hour
	rotationInterval         = 24 * time.Hour
	// maxKeys limits the keys accepted from other nodes. A key is rotated once it has maxRevoked revoked
	// sessions.
	maxKeys    = 1000
	maxRevoked = 1000
	// exchangeInterval is how often nodes exchange keys. A session survives the failure of its node if that
	// comes at least this long after the login.
	exchangeInterval = 5 * time.Second
	// fetchInterval is the minimum time between exchanges triggered by unknown keys, and the timeout of an
	// exchange.
	fetchInterval = 2 * time.Second
)

// Keys holds the signing keys of all nodes, as far as this node knows them. It is safe for concurrent use.
type Keys struct {
	// syncPeers exchanges keys with the other nodes.
	syncPeers func(context.Context, []Key) []Key

	mu        sync.Mutex // guards the fields below
	own       Key
	known     map[string]Key
	lastFetch time.Time
}

// NewKeys returns this node's key set. syncPeers must send the given keys to all other nodes and return the valid
// keys of all members, including unresponsive ones. It must return when its context is done.
func NewKeys(syncPeers func(context.Context, []Key) []Key) *Keys {
	return &Keys{syncPeers: syncPeers, known: map[string]Key{}}
}

// Run periodically exchanges keys with the other nodes until ctx is done.
func (k *Keys) Run(ctx context.Context) {
	tick := time.NewTicker(exchangeInterval)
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

// Merge adds the keys received from another node, and returns all unexpired keys that are known here.
func (k *Keys) Merge(remote []Key) []Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	k.signingKeyLocked(now)
	for _, key := range remote {
		k.addKeyLocked(key, now)
	}
	maps.DeleteFunc(k.known, func(_ string, key Key) bool { return !key.Until.After(now) })
	all := make([]Key, 0, len(k.known))
	for _, key := range k.known {
		all = append(all, key)
	}
	return all
}

// addKeyLocked adds a new key if it is valid, or merges the revocations of a known one.
func (k *Keys) addKeyLocked(remoteKey Key, now time.Time) {
	known, ok := k.known[remoteKey.ID]
	if !ok {
		// Ignore a key that exceeds the limit, is malformed, has expired, or claims twice the lifetime that a node
		// gives its keys.
		if len(k.known) >= maxKeys || len(remoteKey.Public) != ed25519.PublicKeySize ||
			!remoteKey.Until.After(now) || !remoteKey.Until.Before(now.Add(2*(rotationInterval+sessionLifetime))) {
			return
		}
		remoteKey.private = nil
		k.known[remoteKey.ID] = remoteKey
		return
	}
	if bytes.Equal(known.Public, remoteKey.Public) {
		k.revokeLocked(known, remoteKey.Revoked, now)
	}
}

// revokeLocked adds revoked sessions to a key, and drops the expired ones.
func (k *Keys) revokeLocked(key Key, more map[string]time.Time, now time.Time) {
	ended := map[string]time.Time{}
	maps.Copy(ended, key.Revoked)
	for id, until := range more {
		if until.After(ended[id]) {
			ended[id] = until
		}
	}
	maps.DeleteFunc(ended, func(_ string, until time.Time) bool { return !until.After(now) })
	key.Revoked = ended
	k.known[key.ID] = key
}

// exchange sends the known keys to the other nodes and merges theirs. It drops the keys of nodes that are no
// longer members.
func (k *Keys) exchange(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, fetchInterval)
	defer cancel()
	local := k.Merge(nil)
	remote := k.syncPeers(ctx, local)
	count := map[string]bool{}
	for _, key := range remote {
		count[key.ID] = true
	}
	k.mu.Lock()
	for _, key := range local {
		if key.private == nil && !count[key.ID] {
			delete(k.known, key.ID)
		}
	}
	k.mu.Unlock()
	k.Merge(remote)
}

// signingKeyLocked returns this node's current signing key, generating a new one when rotation is due.
func (k *Keys) signingKeyLocked(now time.Time) Key {
	// The key must outlive a session that starts now, and its revocation list must have space.
	if k.own.Until.Before(now.Add(sessionLifetime)) || len(k.known[k.own.ID].Revoked) >= maxRevoked {
		public, private, _ := ed25519.GenerateKey(nil) // cannot fail
		id := sha256.Sum256(append([]byte("id"), public...))
		k.own = Key{ID: base64.RawURLEncoding.EncodeToString(id[:6]), Public: public, Until: now.Add(rotationInterval + sessionLifetime), private: private}
		k.known[k.own.ID] = k.own
	}
	return k.own
}

var errUnsigned = errors.New("the login token has expired or was not issued by this cluster; log in again")

// signToken returns v as a signed token that is valid only for the given purpose.
func (k *Keys) signToken(purpose string, v any) string {
	k.mu.Lock()
	key := k.signingKeyLocked(time.Now())
	k.mu.Unlock()
	text, _ := json.Marshal(v) // strings and times always encode
	body := key.ID + "." + base64.RawURLEncoding.EncodeToString(text)
	return body + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key.private, signedBytes(purpose, body)))
}

// signedBytes returns the bytes that a token's signature covers.
func signedBytes(purpose, body string) []byte { return []byte(purpose + "\x00" + body) }

// verifyToken verifies a token sealed by any node and decodes it into v. If its key is unknown, it tries one exchange
// with the other nodes.
func (k *Keys) verifyToken(ctx context.Context, purpose, sealed string, v any) error {
	// A token has the form KEYID.PAYLOAD.SIGNATURE.
	i := strings.LastIndexByte(sealed, '.')
	id, _, ok := strings.Cut(sealed, ".")
	if i < 0 || !ok || i <= len(id) {
		return errUnsigned
	}
	key, known := k.find(id)
	if !known && k.allowFetch() {
		k.exchange(ctx)
		key, known = k.find(id)
	}
	body := sealed[:i]
	signature, err := base64.RawURLEncoding.DecodeString(sealed[i+1:])
	if err != nil || !known || !ed25519.Verify(key.Public, signedBytes(purpose, body), signature) {
		return errUnsigned
	}
	if _, isRevoked := key.Revoked[fingerprint(body)]; isRevoked {
		return errUnsigned
	}
	text, err := base64.RawURLEncoding.DecodeString(body[len(id)+1:])
	if err != nil {
		return errUnsigned
	}
	return json.Unmarshal(text, v)
}

// fingerprint returns a short hash that identifies a token's body.
func fingerprint(body string) string {
	sum := sha256.Sum256([]byte(body))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// tokenReference identifies a token without being usable as one.
type tokenReference struct {
	Key         string `json:"k"`
	Fingerprint string `json:"f"`
}

// referenceTo returns the reference to a sealed token.
func referenceTo(sealed string) tokenReference {
	id, _, _ := strings.Cut(sealed, ".")
	return tokenReference{Key: id, Fingerprint: fingerprint(sealed[:max(0, strings.LastIndexByte(sealed, '.'))])}
}

// isValid reports whether the key of a token is known, and the token has not been revoked.
func (k *Keys) isValid(token tokenReference) bool {
	key, known := k.find(token.Key)
	_, isRevoked := key.Revoked[token.Fingerprint]
	return known && !isRevoked
}

// revoke invalidates a token on all nodes, and reports whether it was still valid here. Nodes that do not respond now
// learn of it in a later exchange.
func (k *Keys) revoke(ctx context.Context, token tokenReference, until time.Time) bool {
	k.mu.Lock()
	key, known := k.known[token.Key]
	_, isRevoked := key.Revoked[token.Fingerprint]
	if known {
		k.revokeLocked(key, map[string]time.Time{token.Fingerprint: until}, time.Now())
	}
	k.mu.Unlock()
	k.exchange(ctx)
	return known && !isRevoked
}

// find returns the key with the given ID, and whether it is known and unexpired.
func (k *Keys) find(id string) (Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	key, ok := k.known[id]
	return key, ok && key.Until.After(time.Now())
}

// allowFetch rate-limits the exchanges triggered by unknown keys to one per fetchInterval.
func (k *Keys) allowFetch() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	if now.Sub(k.lastFetch) < fetchInterval {
		return false
	}
	k.lastFetch = now
	return true
}
