package history

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// Options describes the history to generate.
type Options struct {
	// Messages is the total number of messages, divided among Shards shards.
	Messages, Shards int
	// Acceptance times are spread evenly between From and Until.
	From, Until time.Time
}

// clusterName is the made-up cluster ID of the backup.
const clusterName = "history"

// Write writes a backup to path, which must not exist. It stages one shard at a time in a temporary file next
// to it.
func Write(ctx context.Context, path string, o Options) (err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	buffered := bufio.NewWriterSize(file, 1<<20)
	out := backup.NewWriter(ctx, buffered, backup.Options{Cluster: clusterName, CreatedAt: o.Until})
	for n := range o.Shards {
		if err := o.addShard(ctx, out, path+".shard", uint16(n+1)); err != nil {
			return err
		}
	}
	_, err = out.Close()
	return errors.Join(err, buffered.Flush())
}

// addShard stages a shard's stream in the file path and adds it to the backup, which needs its length in
// advance.
func (o Options) addShard(ctx context.Context, to *backup.Writer, path string, shard uint16) (err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(path)) }()
	buffered := bufio.NewWriterSize(file, 1<<20)
	if err := o.writeShard(ctx, buffered, shard); err != nil {
		return err
	}
	if err := buffered.Flush(); err != nil {
		return err
	}
	_, err = to.Add(source{file})
	return err
}

// source is a shard's stream in a file. It implements backup.Source.
type source struct{ file *os.File }

// Size implements backup.Source.
func (s source) Size() (int64, error) { return s.file.Seek(0, io.SeekEnd) }

// WriteTo implements backup.Source.
func (s source) WriteTo(w io.Writer) (int64, error) {
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	return io.Copy(w, s.file)
}

// writeShard writes the state stream of a shard whose messages have all completed.
func (o Options) writeShard(ctx context.Context, to io.Writer, shard uint16) error {
	count := o.Messages / o.Shards
	if int(shard) <= o.Messages%o.Shards {
		count++
	}
	// The shard row comes first and lists the days with completed messages. One message per day is enough to
	// compute it.
	last := messageGenerator{Options: o, shard: shard, count: count}
	discarding := &streamingState{write: func(_, _ []byte) error { return nil }}
	for n := range count {
		if n == count-1 || keys.DayOf(last.acceptedAt(n)) != keys.DayOf(last.acceptedAt(n+1)) {
			if err := last.applyEvents(n, discarding); err != nil {
				return err
			}
		}
	}
	out := snapshot.NewWriter(to, snapshot.Header{Cluster: clusterName, Shard: shard, Applied: uint64(count) + 1, Term: 1})
	if row, ok := discarding.Get(keys.ShardKey()); ok {
		if err := out.WritePair(keys.ShardKey(), row); err != nil {
			return err
		}
	}
	all := &streamingState{write: out.WritePair}
	for n := range count {
		if err := errors.Join(last.applyEvents(n, all), ctx.Err()); err != nil {
			return err
		}
	}
	_, err := out.Close()
	return err
}

// streamingState is a shard state that writes out the rows of completed messages instead of storing them.
type streamingState struct {
	state.MemoryRows
	write func(key, value []byte) error
	// err is the first write error.
	err     error
	applier state.Applier
}

// Insert implements state.Writer.
func (s *streamingState) Insert(key, value []byte) { s.Set(key, value) }

// Set implements state.Writer.
func (s *streamingState) Set(key, value []byte) {
	if key[0] != keys.Completed {
		s.MemoryRows.Set(key, value)
	} else if err := s.write(key, value); s.err == nil {
		s.err = err
	}
}

// applyEvents applies the events of the nth message to a state.
func (m *messageGenerator) applyEvents(n int, into *streamingState) error {
	for _, group := range m.events(n) {
		for _, result := range into.applier.Apply(into, into, uint64(n)+1, 1, event.Entry{Term: 1, Groups: []event.Group{group}}) {
			if result != state.Applied {
				return fmt.Errorf("message %d of shard %d was rejected: %v", n, m.shard, result)
			}
		}
	}
	return into.err
}
