package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"time"

	"connectrpc.com/connect"

	"quorumta/cluster"
	"quorumta/internal/admin/api"
	"quorumta/internal/admin/token"
)

// Bounds of a token's life.
const (
	defaultTokenLife = 24 * time.Hour
	longestTokenLife = 30 * 24 * time.Hour
)

// token draws a token that lets one node join.
func (s *Server) token(ctx context.Context, q *api.TokenRequest) (*api.Token, error) {
	life := time.Duration(q.LifeSeconds) * time.Second
	switch {
	case q.LifeSeconds == 0:
		life = defaultTokenLife
	case q.LifeSeconds < 0 || life > longestTokenLife:
		return nil, invalid("the token's validity period must be between 1s and %v", longestTokenLife)
	}
	ca := s.ca
	if all := s.node.Authorities(); len(all) > 0 {
		ca = sha256.Sum256(all[0])
	}
	if ca == ([32]byte{}) {
		return nil, connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf("cannot create a token because this node does not have the cluster's CA certificate; send the request to another node"))
	}
	expires := time.Now().Add(life)
	secret, err := s.node.NewToken(ctx, life)
	if err != nil {
		return nil, fmt.Errorf("cannot create a token: %w", err)
	}
	t := token.Token{CA: ca}
	if copy(t.Secret[:], secret) != len(t.Secret) {
		return nil, fmt.Errorf("cannot create a token: the generated secret has an unexpected length (%d bytes)", len(secret))
	}
	return &api.Token{Token: t.String(), Expires: api.Time{Time: expires}}, nil
}

// remove has a member leave. One that is alive ends its sessions by itself, and
// is a member until then: no client is refused because a member left.
func (s *Server) remove(ctx context.Context, q *api.RemoveRequest) (*api.Done, error) {
	if !slices.ContainsFunc(s.node.Nodes(), func(n cluster.NodeStatus) bool { return n.Name == q.Node }) {
		return nil, invalid("%q is not a member of the cluster; run quorumta cluster status to list the nodes", q.Node)
	}
	if err := s.node.Remove(ctx, q.Node, q.Force); err != nil {
		return nil, err
	}
	return &api.Done{}, nil
}

func (s *Server) shards(ctx context.Context, q *api.ShardsRequest) (*api.Done, error) {
	if err := s.node.SetShards(ctx, q.Count); err != nil {
		return nil, fmt.Errorf("cannot set the number of shards: %w", err)
	}
	return &api.Done{Count: q.Count}, nil
}

// upgrade is how far the cluster's upgrade is.
func (s *Server) upgrade(context.Context, *struct{}) (*api.Upgrade, error) {
	m := s.node.Map()
	out := &api.Upgrade{Level: m.Level, Members: []api.Release{}}
	for i, x := range m.Members {
		out.Members = append(out.Members, api.Release{Node: x.Name, Version: x.Version, Level: x.Level})
		if i == 0 || x.Level < out.Ready {
			out.Ready = x.Level
		}
		out.Newest = max(out.Newest, x.Level)
	}
	return out, nil
}

func (s *Server) finishUpgrade(ctx context.Context, q *struct{}) (*api.Upgrade, error) {
	before, err := s.upgrade(ctx, q)
	if err != nil {
		return nil, err
	}
	if err := s.node.FinishUpgrade(ctx); err != nil {
		return nil, fmt.Errorf("cannot finish the upgrade: %w", err)
	}
	// The map that says so comes to this node a little later.
	waiting, cancel := context.WithTimeout(ctx, mapBound)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for s.node.Map().Level < before.Ready && waiting.Err() == nil {
		select {
		case <-tick.C:
		case <-waiting.Done():
		}
	}
	return s.upgrade(ctx, q)
}

// mapBound is how long a change of the map may take to come here.
const mapBound = 5 * time.Second

func (s *Server) skip(ctx context.Context, q *api.SkipRequest) (*api.Done, error) {
	if !slices.Contains(s.node.Shards(), q.Shard) {
		return nil, invalid("shard %d does not exist; run quorumta cluster status to list the shards", q.Shard)
	}
	if q.Index == 0 {
		return nil, invalid("specify the index of the entry to skip; it is in the log of the node whose replica stopped")
	}
	if err := s.node.Skip(ctx, q.Shard, q.Index, q.Force); err != nil {
		return nil, fmt.Errorf("cannot skip entry %d of shard %d: %w", q.Index, q.Shard, err)
	}
	return &api.Done{}, nil
}

// Backup writes a backup of the cluster's queue. rate bounds it, bytes a
// second; 0 does not. told is called when a shard is begun and has been
// written; an error of w ends it.
type Backup func(ctx context.Context, w io.Writer, rate int64, told func(api.Progress)) error

// Offer gives the server what it cannot make itself; it is called before Serve.
// ca is the SHA-256 of the certificate of the cluster's CA.
func (s *Server) Offer(ca [32]byte, backup Backup) { s.ca, s.backup = ca, backup }

// backUp streams a backup.
func (s *Server) backUp(ctx context.Context, q *connect.Request[api.BackupRequest], out *connect.ServerStream[api.BackupPart]) error {
	switch {
	case s.backup == nil:
		return connect.NewError(connect.CodeUnimplemented, fmt.Errorf("this node cannot create backups; send the request to another node"))
	case q.Msg.Rate < 0:
		return invalid("the backup rate must not be negative")
	}
	w := parts{out}
	s.record(ctx, "ClusterBackup", q.Msg, nil, nil)
	err := s.backup(ctx, w, q.Msg.Rate, func(p api.Progress) { _ = out.Send(&api.BackupPart{Progress: &p}) })
	if err != nil {
		return coded(fmt.Errorf("cannot back up the queue: %w", err))
	}
	return nil
}

// parts is a stream of parts as a writer.
type parts struct {
	stream *connect.ServerStream[api.BackupPart]
}

// longestPart is the longest part, bytes.
const longestPart = 1 << 20

// Write implements io.Writer.
func (p parts) Write(b []byte) (int, error) {
	n := 0
	for part := range slices.Chunk(b, longestPart) {
		if err := p.stream.Send(&api.BackupPart{Data: part}); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
