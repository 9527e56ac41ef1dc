package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// The default validity period of all tokens, and the maximum for join tokens.
const (
	defaultTokenLifetime = 24 * time.Hour
	maxTokenLifetime     = 30 * 24 * time.Hour
)

// membershipManager changes the cluster map: its members, shards, placement, format version and encryption keys.
type membershipManager struct {
	*clusterView
	authority Authority
	caHash    [sha256.Size]byte
}

// createJoinToken generates a token that lets one node join the cluster.
func (s *membershipManager) createJoinToken(ctx context.Context, q *api.TokenRequest) (*api.TokenResponse, error) {
	lifetime := time.Duration(q.LifetimeSeconds) * time.Second
	switch {
	case q.LifetimeSeconds == 0:
		lifetime = defaultTokenLifetime
	case q.LifetimeSeconds < 0 || lifetime > maxTokenLifetime:
		return nil, invalidArgumentf("the token's validity period must be between 1s and %v", maxTokenLifetime)
	}
	ca := s.caHash
	if all := s.node.Authorities(); len(all) > 0 {
		ca = sha256.Sum256(all[0])
	}
	expires := s.node.Now().Add(lifetime)
	secret, err := s.node.NewToken(ctx, lifetime)
	if err != nil {
		return nil, fmt.Errorf("cannot create a token: %w", err)
	}
	t := api.JoinToken{CA: ca}
	if copy(t.Secret[:], secret) != len(t.Secret) {
		return nil, fmt.Errorf("cannot create a token: internal error: the generated secret has an unexpected length (%d bytes)", len(secret))
	}
	noSigner := len(s.authority.Signers(ctx)) == 0
	return &api.TokenResponse{Token: t.String(), Expires: api.Time{Time: expires}, NoSigner: noSigner}, nil
}

// removeMember starts the removal of a member. A live node remains a member until it has finished its
// sessions, so the removal causes no client to be rejected.
func (s *membershipManager) removeMember(ctx context.Context, q *api.RemoveRequest) (*api.Result, error) {
	if q.Ensure {
		if err := s.syncMap(ctx); err != nil {
			return nil, err
		}
	}
	member, listed := s.node.Map().Member(q.Node)
	if q.Ensure && !listed {
		return api.UnchangedResult("not a member of the cluster"), nil
	}
	if err := s.checkMember(q.Node); err != nil {
		return nil, err
	}
	if err := s.node.Remove(ctx, q.Node, q.Force); err != nil {
		return nil, err
	}
	if member.Leaving {
		return api.UnchangedResult("already leaving"), nil
	}
	return api.ChangedResult(1), nil
}

// setShards sets the number of shards that accept new mail.
func (s *membershipManager) setShards(ctx context.Context, q *api.ShardsRequest) (*api.Result, error) {
	unchanged := s.hasCurrentMap(ctx) && s.node.Map().WantShards == q.Count
	if err := s.node.SetShards(ctx, q.Count); err != nil {
		return nil, fmt.Errorf("cannot set the number of shards: %w", err)
	}
	done := api.ChangedResult(1)
	if unchanged {
		done = api.UnchangedResult("already set to this number")
	}
	done.ShardCount = q.Count
	return done, nil
}

// upgradeStatus returns the cluster's format version and the version that each member supports.
func (s *membershipManager) upgradeStatus(context.Context, *struct{}) (*api.Upgrade, error) {
	return describeUpgrade(s.node.Map()), nil
}

// describeUpgrade returns the format versions of a cluster map and its members.
func describeUpgrade(m control.Map) *api.Upgrade {
	out := &api.Upgrade{FormatVersion: m.FormatVersion, Members: []api.MemberVersion{}}
	for i, x := range m.Members {
		out.Members = append(out.Members, api.MemberVersion{Node: x.Name, Version: x.Version, FormatVersion: x.MaxFormatVersion})
		if i == 0 || x.MaxFormatVersion < out.CommonFormatVersion {
			out.CommonFormatVersion = x.MaxFormatVersion
		}
		out.NewestFormatVersion = max(out.NewestFormatVersion, x.MaxFormatVersion)
	}
	return out
}

// finishUpgrade enables the newest format version that all members support, and returns the resulting upgrade
// status.
func (s *membershipManager) finishUpgrade(ctx context.Context, q *api.FinishUpgradeRequest) (*api.FinishUpgradeResponse, error) {
	mapWasCurrent := s.hasCurrentMap(ctx)
	before := describeUpgrade(s.node.Map())
	if len(q.Without) > 0 { // a running node waits for no member
		return &api.FinishUpgradeResponse{Upgrade: *before}, nil
	}
	if err := s.node.FinishUpgrade(ctx); err != nil {
		return nil, fmt.Errorf("cannot finish the upgrade: %w", err)
	}
	// The updated cluster map reaches this node a little later.
	waitCtx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for s.node.Map().FormatVersion < before.CommonFormatVersion && waitCtx.Err() == nil {
		select {
		case <-tick.C:
		case <-waitCtx.Done():
		}
	}
	after := describeUpgrade(s.node.Map())
	out := &api.FinishUpgradeResponse{Upgrade: *after, Changed: 1}
	// Report no change only if the map was known to be current and had no newer version to enable.
	if mapWasCurrent && before.CommonFormatVersion <= before.FormatVersion && after.FormatVersion == before.FormatVersion {
		out.Changed = 0
	}
	return out, nil
}

// mapTimeout is how long to wait for a change of the cluster map to reach this node.
const mapTimeout = 5 * time.Second

// skipEntry makes all replicas of a shard skip one log entry instead of applying it.
func (s *membershipManager) skipEntry(ctx context.Context, q *api.SkipRequest) (*api.Result, error) {
	if !slices.Contains(s.node.Shards(), q.Shard) {
		return nil, invalidArgumentf("shard %d does not exist; run quorumta cluster status to list the shards", q.Shard)
	}
	if q.Index == 0 {
		return nil, invalidArgumentf("specify the index of the Raft log entry to skip; you can find it in the log of the node where the replica stopped")
	}
	skipped := s.node.Map().Skipped(q.Shard, q.Index)
	if err := s.node.Skip(ctx, q.Shard, q.Index, q.Force); err != nil {
		return nil, fmt.Errorf("cannot skip entry %d of shard %d: %w", q.Index, q.Shard, err)
	}
	if skipped {
		return api.UnchangedResult("already skipped"), nil
	}
	return api.ChangedResult(1), nil
}

// BackupFunc writes a backup of the cluster's queue to w, and returns what it leaves out.
// It reports progress when it starts and finishes a shard, and stops if a write fails.
type BackupFunc func(ctx context.Context, w io.Writer, q api.BackupRequest, progress func(api.BackupProgress)) (omitted []string, err error)

// streamBackup streams a backup of the queue to the client, with progress reports.
func (s *Server) streamBackup(ctx context.Context, q *api.BackupRequest, send func(*api.BackupPart) error) error {
	if q.BytesPerSecond < 0 {
		return invalidArgumentf("the backup rate must not be negative")
	}
	w := backupWriter{send}
	omitted, err := s.backup(ctx, w, *q, func(p api.BackupProgress) { _ = send(&api.BackupPart{Progress: &p}) })
	if err != nil {
		return withConnectCode(fmt.Errorf("cannot back up the queue: %w", err))
	}
	return send(&api.BackupPart{Omitted: new(append([]string{}, omitted...))})
}

// backupWriter adapts a stream of backup parts to io.Writer.
type backupWriter struct {
	send func(*api.BackupPart) error
}

// maxPartBytes is the maximum size of one backup part.
const maxPartBytes = 1 << 20

// Write implements io.Writer.
func (w backupWriter) Write(b []byte) (int, error) {
	n := 0
	for part := range slices.Chunk(b, maxPartBytes) {
		if err := w.send(&api.BackupPart{Data: part}); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
