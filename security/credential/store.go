package credential

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/queue/kv"
	"quorumta/queue/state"
)

const (
	// MaxPerApplication limits the unexpired credentials of an application.
	MaxPerApplication = 10
	// maxCacheAge is how long ago this node may have compared its entries with the leaders' when it confirms a credential.
	maxCacheAge = 2 * time.Second
	// tombstoneRetention is how long a revocation is stored after the credential itself has been deleted.
	tombstoneRetention = 7 * 24 * time.Hour
)

// The results of a verification.
var (
	// ErrInvalid means that the credential certainly does not work.
	ErrInvalid = errors.New("the credential is invalid")
	// ErrUnknown means that the credential may have been added without this node.
	ErrUnknown = errors.New("this node cannot verify the credential, because it cannot reach the leader of its shard")
	// ErrUnconfirmed means that the credential is valid as far as this node knows, but may have been revoked without it.
	// That suffices only for the fallback queue.
	ErrUnconfirmed = fmt.Errorf("%w to rule out a revocation", ErrUnknown)

	errRevoked = fmt.Errorf("%w: it is unknown or has been revoked", ErrInvalid)
	errExpired = fmt.Errorf("%w: it has expired", ErrInvalid)
)

// Reasons why Add refuses.
var (
	ErrTooMany = fmt.Errorf("an application can have at most %d credentials; revoke one first", MaxPerApplication)
	ErrTooNew  = errors.New("the cluster's format version does not support credentials yet; upgrade every node, then run quorumta cluster upgrade finish")
)

// Options configures a Store. All fields are required, and the functions are called concurrently.
type Options struct {
	Entries       *kv.Store
	Now           func() time.Time
	FormatVersion func() int
	// HasEntry reports whether this node's configuration has an entry for an application.
	HasEntry func(application string) bool
	// Peers returns the other full members that respond, and whether all do. Call sends an RPC to one of them.
	Peers func() (responsive []string, complete bool)
	Call  rpc.Transport
	// IsCoordinator reports whether this node is the one that revokes credentials automatically.
	IsCoordinator func() bool
	// OnRevoked is told about each such revocation. With an error, it may have taken effect only on this node so far.
	OnRevoked func(ctx context.Context, ref Ref, reason string, err error)
	Log       *slog.Logger
}

// Store is a node's view of the credentials. It is safe for concurrent use.
type Store struct {
	o Options

	mu sync.Mutex // guards the fields below
	// uses holds the last use of each credential on this node, by ID.
	uses map[string]Use
	// expiring is the result of Expiring.
	expiring []Credential
}

// New returns a Store, and registers its RPC handler with r.
func New(r rpc.Registry, o Options) *Store {
	s := &Store{o: o, uses: map[string]Use{}}
	callReport.Handle(r, s.serveReport)
	return s
}

// Add stores a new credential, and returns its secret once every node that responds has it. A lifetime of 0 means that it
// does not expire. After an error, nobody has the secret.
func (s *Store) Add(ctx context.Context, application, creator string, lifetime time.Duration) (c Credential, secret string, err error) {
	if err := s.CheckAdd(application); err != nil {
		return Credential{}, "", err
	}
	c = Credential{Creator: creator, Created: s.o.Now().UTC().Truncate(time.Millisecond)}
	c.Ref, secret = newSecret(application)
	if lifetime > 0 {
		c.Expires = c.Created.Add(lifetime)
	}
	// Without an operator's name, the entry stays out of the log and the history.
	err = s.o.Entries.Set(ctx, state.Entry{Key: c.key(), Value: encode(grant{c, hashSecret(secret)})})
	if err == nil && s.countUnexpired(application) > MaxPerApplication { // others were added at the same time
		err = ErrTooMany
	}
	if err != nil {
		_ = s.o.Entries.Delete(ctx, c.key(), "", "") // the store retries it
		return Credential{}, "", err
	}
	return c, secret, nil
}

// CheckAdd returns the error with which Add would refuse a credential for an application, or nil.
func (s *Store) CheckAdd(application string) error {
	if s.o.FormatVersion() < formatversion.Credentials {
		return ErrTooNew
	}
	if s.countUnexpired(application) >= MaxPerApplication {
		return ErrTooMany
	}
	return nil
}

// countUnexpired returns the number of an application's credentials that have not expired.
func (s *Store) countUnexpired(application string) (count int) {
	for _, c := range s.readInventory(application).credentials {
		if !c.IsExpired(s.o.Now()) {
			count++
		}
	}
	return count
}

// readInventory reads the entries of an application, or of all if that is "".
func (s *Store) readInventory(application string) inventory {
	if application == "" {
		return parseEntries(s.o.Entries.List(keyPrefix))
	}
	return parseEntries(s.o.Entries.List(keyPrefix + application + "/"))
}

// CountUsable returns the number of unexpired credentials of each application that has any, and has an entry.
func (s *Store) CountUsable() map[string]int {
	counts := map[string]int{}
	for _, c := range s.readInventory("").credentials {
		if !c.IsExpired(s.o.Now()) && s.o.HasEntry(c.Application) {
			counts[c.Application]++
		}
	}
	return counts
}

// Revoke ends a credential, and returns once every node that responds has saved that. After kv.ErrLocalOnly, the
// revocation may be in effect only on this node, which keeps trying to commit it.
func (s *Store) Revoke(ctx context.Context, ref Ref) error {
	err := s.o.Entries.Set(ctx, state.Entry{Key: ref.key() + revokedSuffix, Until: s.o.Now().Add(tombstoneRetention)})
	if errors.Is(err, kv.ErrFull) { // a budget must not prevent a revocation
		err = nil
	}
	return cmp.Or(err, s.o.Entries.Delete(ctx, ref.key(), "", ""))
}

// Verify checks a secret. It returns nil or ErrUnconfirmed if the secret is right, and otherwise ErrInvalid or ErrUnknown.
// It blocks only if it cannot find the credential, or this node's entries are not current.
func (s *Store) Verify(ctx context.Context, secret string) error {
	ref, ok := ParseSecret(secret)
	if !ok {
		return errRevoked
	}
	g, err := s.find(ctx, ref)
	if err != nil {
		return err
	}
	if subtle.ConstantTimeCompare(g.Hash, hashSecret(secret)) != 1 {
		return errRevoked
	}
	return s.confirm(ctx, &g.Credential)
}

// Recheck is Verify for a credential whose secret has been verified earlier in a session.
func (s *Store) Recheck(ctx context.Context, ref Ref) error {
	g, err := s.find(ctx, ref)
	if err != nil {
		return err
	}
	return s.confirm(ctx, &g.Credential)
}

// find returns a stored credential. It denies that one exists only after it has asked the leader.
func (s *Store) find(ctx context.Context, ref Ref) (*grant, error) {
	entry, exists := s.o.Entries.Get(ref.key())
	if !exists {
		isCertain := s.hasTombstone(ref) || s.o.Entries.AwaitCurrent(ctx, 0, ref.key())
		entry, exists = s.o.Entries.Get(ref.key())
		if !exists && !isCertain {
			return nil, ErrUnknown
		}
	}
	g := new(grant)
	if !exists || !decode(entry.Value, g) {
		return nil, errRevoked
	}
	return g, nil
}

// confirm returns nil if a credential that find has returned has neither expired nor been revoked (PROTOCOL 80).
func (s *Store) confirm(ctx context.Context, c *Credential) error {
	if c.IsExpired(s.o.Now()) {
		return errExpired
	}
	isCurrent := s.o.Entries.AwaitCurrent(ctx, maxCacheAge, c.key(), c.key()+revokedSuffix)
	switch _, exists := s.o.Entries.Get(c.key()); {
	case !exists || s.hasTombstone(c.Ref):
		return errRevoked
	case !isCurrent:
		return ErrUnconfirmed
	}
	return nil
}

// hasTombstone reports whether this node knows that a credential has been revoked.
func (s *Store) hasTombstone(ref Ref) bool {
	_, exists := s.o.Entries.Get(ref.key() + revokedSuffix)
	return exists
}

// RecordUse notes in memory that a client has used a credential.
func (s *Store) RecordUse(ref Ref, client netip.Addr) {
	now := s.o.Now().UTC().Truncate(time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uses[ref.ID] = Use{now, client}
}
