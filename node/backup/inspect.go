package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/node/setup"
	"quorumta/policy"
	"quorumta/queue/content"
	"quorumta/queue/feed"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/summary"
	"quorumta/toolchain/compile"
)

// File is an open backup file. It is not safe for concurrent use.
type File struct {
	Header backup.Header
	Shards []*snapshot.Index
	// Keys decrypts content for WriteContent. It is nil unless the caller sets it.
	Keys *encryption.Ring

	file    *os.File
	querier *query.Client
	digests content.Digests
}

// Open opens a backup file. It and the methods return backup.ErrDamaged if the file is damaged.
func Open(path string) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	b := &File{file: f}
	info, err := f.Stat()
	if err == nil {
		b.Header, b.Shards, err = backup.Open(f, info.Size())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	createdAt := func() time.Time { return b.Header.CreatedAt }
	b.querier = query.New(query.Options{
		Members: noMembers{}, Leaders: localLeader{b}, Replicas: backupReplicas{b}, Now: createdAt,
		CompileFilter: compile.MessageFilter(func() *policy.Env { return env }, createdAt),
		Spawn:         func(f func(context.Context)) bool { go f(context.Background()); return true },
	})
	return b, nil
}

// Close closes the file.
func (b *File) Close() { _ = b.file.Close() }

// List lists queued messages, as the admin API does.
func (b *File) List(ctx context.Context, q api.ListRequest) (*api.ListResponse, error) {
	selected, err := admin.ParseSelection(q.Selection, time.Now())
	if err != nil {
		return nil, err
	}
	page, err := b.querier.List(ctx, selected, q.Cursor, q.Limit)
	if err != nil {
		return nil, err
	}
	out := &api.ListResponse{Messages: []api.Message{}, Cursor: page.Cursor}
	for _, m := range page.Messages {
		out.Messages = append(out.Messages, admin.ToAPIMessage(m, b.Header.CreatedAt))
	}
	return out, nil
}

// Count counts queued messages, as the admin API does.
func (b *File) Count(ctx context.Context, q api.CountRequest) (*api.QueueTotals, error) {
	selected, err := admin.ParseSelection(q.Selection, time.Now())
	if err != nil {
		return nil, err
	}
	c, err := b.querier.CountSelected(ctx, selected, q.GroupBy)
	if err != nil {
		return nil, err
	}
	return admin.ToAPITotals(&c, q.GroupBy, q.Limit), nil
}

// Show returns a message and its history, or leader.ErrNotFound.
func (b *File) Show(ctx context.Context, q api.ShowRequest) (*api.ShowResponse, error) {
	m, history, err := b.findMessage(ctx, q.ID)
	if err != nil {
		return nil, err
	}
	out := &api.ShowResponse{History: []api.Event{}, Recipients: admin.RecipientStates(history, m, b.Header.CreatedAt)}
	if m != nil {
		queued := admin.ToAPIMessage(m, b.Header.CreatedAt)
		out.Message = &queued
	}
	to := summary.Names(history)
	for _, r := range summary.WithDoubtCauses(history) {
		out.History = append(out.History, admin.ToAPIEvents(r, to)...)
	}
	return out, nil
}

// findMessage returns a message and its history. The message is nil if it was already completed.
func (b *File) findMessage(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error) {
	if !slices.Contains(localLeader{b}.Shards(), id.Shard()) {
		return nil, nil, fmt.Errorf("%w: %s", leader.ErrNotFound, id)
	}
	m, history, _, err := b.querier.Show(ctx, id)
	if err == nil && m == nil && len(history) == 0 {
		err = fmt.Errorf("%w: %s", leader.ErrNotFound, id)
	}
	return m, history, err
}

// WriteContent writes the content of a queued message, with its header edits applied.
func (b *File) WriteContent(ctx context.Context, id mail.MessageID, w io.Writer) error {
	m, _, err := b.findMessage(ctx, id)
	if err != nil {
		return err
	}
	if m == nil {
		return fmt.Errorf("%w: %s had already left the queue when the backup was made, so its content is not available", leader.ErrNotFound, id)
	}
	a := &m.Accepted
	key, err := content.DecryptPrivateFields(b.Keys, a)
	if err != nil {
		return err
	}
	crypter := content.NewCrypter()
	part := func(n uint32) (text []byte, err error) {
		found := false
		if err := (backupReplicas{b}).View(id.Shard(), func(r state.Reader) { text, found = state.Content(r, id, n) }); err != nil {
			return nil, err
		}
		text, err = crypter.Decrypt(key, id, n, text)
		if err != nil || !found {
			return nil, fmt.Errorf("part %d of the content of message %s is missing or damaged: %w", n, id, backup.ErrDamaged)
		}
		return text, nil
	}
	in := b.digests.NewReader(max(a.Parts, 1), a.Digest, part, func([]content.Sum) ([]byte, error) {
		return nil, fmt.Errorf("the content of message %s does not match its checksum: %w", id, backup.ErrDamaged)
	})
	_, err = io.Copy(w, header.ApplyEdits(in, a.Header))
	return errors.Join(err, in.Close())
}

// noMembers implements query.Options.Members for a cluster without other nodes.
type noMembers struct{}

func (noMembers) Others() []string { return nil }

// Holders implements rpc.Members.
func (m noMembers) Holders(uint16) []string { return m.Others() }
func (noMembers) Alive(string) bool         { return false }
func (noMembers) Call(context.Context, string, string, []byte) ([]byte, error) {
	return nil, errors.New("this operation needs a running cluster and is not available for a backup file")
}

// localLeader implements query.Options.Leaders by treating every shard in the backup as led locally.
type localLeader struct{ *File }

// Shards returns the sorted IDs of the shards in the backup.
func (l localLeader) Shards() (ids []uint16) {
	for _, x := range l.File.Shards {
		ids = append(ids, x.Shard)
	}
	slices.Sort(ids)
	return ids
}

func (localLeader) Leader(uint16) string       { return "" }
func (localLeader) IsActiveLeader(uint16) bool { return true }
func (localLeader) Term(uint16) (uint64, bool) { return 0, false }

// backupReplicas implements query.Options.Replicas with the shards in the backup.
type backupReplicas struct{ *File }

// View calls f with a shard's state. It converts panics from damaged or newer data to errors.
func (r backupReplicas) View(shard uint16, f func(state.Reader)) (err error) {
	i := slices.IndexFunc(r.Shards, func(x *snapshot.Index) bool { return x.Shard == shard })
	if i < 0 {
		return fmt.Errorf("the backup does not contain shard %d", shard)
	}
	defer func() {
		switch p := recover().(type) {
		case nil: // no panic
		case error:
			if errors.Is(p, snapshot.ErrInvalidStream) {
				err = fmt.Errorf("cannot read shard %d (%w): %w", shard, p, backup.ErrDamaged)
				return
			}
			err = fmt.Errorf("cannot read shard %d; the backup may need a newer version of quorumta: %w", shard, p)
		default:
			err = fmt.Errorf("cannot read shard %d; the backup may need a newer version of quorumta: %v", shard, p)
		}
	}()
	f(r.Shards[i])
	return nil
}

// ViewCached is the same as View.
func (r backupReplicas) ViewCached(shard uint16, f func(state.Reader)) error { return r.View(shard, f) }

// Follow returns nil, since a backup has no new events.
func (backupReplicas) Follow(uint16) *feed.Follower[state.Record] { return nil }

// Summary describes a whole backup.
type Summary struct {
	File      string         `json:"file"`
	Cluster   string         `json:"cluster"`
	CreatedAt api.Time       `json:"made"`
	Bytes     int64          `json:"bytes"`
	Shards    []ShardSummary `json:"shards"`
	// Queued counts the queued messages, and Completed the completed ones with a retained history.
	Queued    *api.QueueTotals `json:"open"`
	Completed uint64           `json:"ended"`
	// ItemCounts counts the cluster items by name.
	ItemCounts map[string]int `json:"kept,omitempty"`
	// Keys lists the encryption keys that a restore needs.
	Keys []encryption.KeyID `json:"encryption_keys,omitempty"`
	// Unencrypted counts the messages whose content is readable although Keys is not empty.
	Unencrypted uint64 `json:"unencrypted_messages,omitempty"`
}

// ShardSummary describes one shard in a backup.
type ShardSummary struct {
	ID        uint16 `json:"id"`
	Applied   uint64 `json:"applied"`
	Bytes     int64  `json:"bytes"`
	SHA256    string `json:"sha256"`
	Messages  uint64 `json:"messages"`
	Completed uint64 `json:"ended"`
}

// Summary verifies the whole backup and describes its contents.
func (b *File) Summary(ctx context.Context) (*Summary, error) {
	whole := io.NewSectionReader(b.file, 0, 1<<62)
	_, sections, err := backup.Verify(whole)
	if err != nil {
		return nil, err
	}
	info, err := b.file.Stat()
	if err != nil {
		return nil, err
	}
	out := &Summary{
		File: b.file.Name(), Cluster: b.Header.Cluster, CreatedAt: api.Time{Time: b.Header.CreatedAt},
		Bytes: info.Size(), Shards: []ShardSummary{}, Keys: b.Header.Keys.IDs(),
	}
	out.Queued, err = b.Count(ctx, api.CountRequest{})
	if err != nil {
		return nil, err
	}
	out.ItemCounts, err = setup.CountItems(b.Header.Metadata)
	if err != nil {
		return nil, err
	}
	for _, s := range sections {
		shard := ShardSummary{ID: s.Shard, Applied: s.Applied, Bytes: s.Size, SHA256: fmt.Sprintf("%x", s.Digest)}
		err := backupReplicas{b}.View(s.Shard, func(r state.Reader) {
			shard.Messages = state.ReadCounts(r).Messages
			if len(out.Keys) > 0 {
				unencrypted, _ := state.CountUnencrypted(r)
				out.Unencrypted += unencrypted
			}
			state.EachCompletedID(r, func(mail.MessageID) bool { shard.Completed++; return ctx.Err() == nil })
		})
		err = errors.Join(err, ctx.Err())
		if err != nil {
			return nil, err
		}
		out.Completed += shard.Completed
		out.Shards = append(out.Shards, shard)
	}
	return out, nil
}
