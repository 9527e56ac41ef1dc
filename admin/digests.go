package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"sync"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/queue/state"
)

// A configuration's digest covers its inline passwords, and a viewer can read the rest of its text. Only admins
// therefore get the digest itself. Other callers get a keyed hash of it, which can be compared but confirms no guess.

// processKey keys the digests on a node that has no active encryption key.
type processKey struct {
	once sync.Once
	ring *encryption.Ring
}

// get returns the key, which the first call generates.
func (k *processKey) get() *encryption.Key {
	k.once.Do(func() { k.ring, _ = encryption.ParseRing([]byte(encryption.GenerateKey())) }) // a generated key is valid
	return k.ring.Newest()
}

// digestKey is the key for the digests in one response. The zero value leaves them unchanged.
type digestKey struct{ key *encryption.Key }

// digestKeys chooses the key for the digests in a response.
type digestKeys struct {
	node       *cluster.Node
	processKey processKey
}

// newDigestKey returns the active encryption key, with which all nodes give the same results, or else processKey.
func (s *digestKeys) newDigestKey() digestKey {
	if active, _ := s.node.Keys().Active(); active != nil {
		return digestKey{active}
	}
	return digestKey{s.processKey.get()}
}

// digestKeyFor returns the digestKey for the caller of a request.
func (s *digestKeys) digestKeyFor(ctx context.Context) digestKey {
	if callerOf(ctx).HasRole(string(control.RoleAdmin)) {
		return digestKey{}
	}
	return s.newDigestKey()
}

// apply replaces a digest, unless it is empty.
func (k digestKey) apply(digest *string) {
	if k.key != nil && *digest != "" {
		*digest = hex.EncodeToString(k.key.KeyedHash([]byte("admin digest " + *digest)))
	}
}

// applyToLocal replaces the digest in a node's status.
func (k digestKey) applyToLocal(local *api.LocalStatus) {
	if local.Configuration != nil {
		local.Configuration = new(*local.Configuration)
		k.apply(&local.Configuration.Digest)
	}
}

// localStatusFor returns this node's status as the named member may see it.
func (s *StatusReporter) localStatusFor(member string) api.LocalStatus {
	local := s.localStatus()
	if s.node.Map().Restricted(member) {
		s.digestKeys.newDigestKey().applyToLocal(&local)
	}
	return local
}

// keyedStatus is status with the digests that the caller may see.
func (s *StatusReporter) keyedStatus(ctx context.Context, q *struct{}) (*api.Status, error) {
	status, err := s.status(ctx, q)
	if err != nil {
		return nil, err
	}
	fillUnreadableDigests(status)
	key := s.digestKeys.digestKeyFor(ctx)
	for i := range status.Nodes {
		key.applyToLocal(&status.Nodes[i].LocalStatus)
	}
	for i := range status.Configurations {
		key.apply(&status.Configurations[i].Digest)
	}
	return status, nil
}

// fillUnreadableDigests gives each stored configuration whose digest this node cannot decrypt, as on a witness, the
// same digest as the nodes that run it.
func fillUnreadableDigests(status *api.Status) {
	for i := range status.Configurations {
		stored := &status.Configurations[i]
		if stored.Digest != "" {
			continue
		}
		for _, n := range status.Nodes {
			if c := n.Configuration; c != nil && c.Number == stored.Number {
				stored.Digest = cmp.Or(stored.Digest, c.Digest)
				c.Digest = stored.Digest // a node without the active key has used another one
			}
		}
	}
}

// keyedConfiguration is showConfiguration with the digest that the caller may see.
func (s *ConfigurationManager) keyedConfiguration(ctx context.Context, q *api.ShowConfigurationRequest) (*api.ShownConfiguration, error) {
	shown, err := s.showConfiguration(ctx, q)
	if err != nil {
		return nil, err
	}
	s.digestKeys.digestKeyFor(ctx).apply(&shown.Pushed.Digest)
	return shown, nil
}

// keyedReplicaDigests is digest with the digests that the caller may see. They cover stored configurations and content.
func (s *StatusReporter) keyedReplicaDigests(ctx context.Context, q *api.DigestRequest) (*api.Digest, error) {
	all, err := s.replicaDigests(ctx, q)
	if err != nil {
		return nil, err
	}
	key := s.digestKeys.digestKeyFor(ctx)
	for _, shard := range all.Shards {
		for i := range shard.Replicas {
			key.apply(&shard.Replicas[i].Chain)
			key.apply(&shard.Replicas[i].SHA256)
		}
	}
	return all, nil
}

// visibleEvents is ToAPIEvents for the caller of a request. Only admins get the digest of the content, because it
// confirms a guess, such as the login code in a message whose other text is known.
func visibleEvents(ctx context.Context, r state.Record, to []string) []api.Event {
	events := ToAPIEvents(r, to)
	for i := range events {
		if a := events[i].Acceptance; a != nil && !callerOf(ctx).HasRole(string(control.RoleAdmin)) {
			a.Digest = ""
		}
	}
	return events
}
