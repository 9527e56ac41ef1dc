package throughput

import (
	"context"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// appendLog is an append-only file with group commit.
type appendLog struct {
	file *os.File
	wake chan struct{}

	mu      sync.Mutex
	waiting []logEntry
}

// logEntry is data to append, with a callback to run once it is synced.
type logEntry struct {
	pieces [2][]byte
	synced func()
}

// logSize is the size at which writing wraps around. The file is never read.
const logSize = 1 << 30

// openAppendLog creates or truncates the journal file.
func openAppendLog(path string) (*appendLog, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &appendLog{file: f, wake: make(chan struct{}, 1)}, nil
}

// append queues e for the next batch without blocking.
func (j *appendLog) append(e logEntry) {
	j.mu.Lock()
	j.waiting = append(j.waiting, e)
	j.mu.Unlock()
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// run writes and syncs batches of entries until ctx is done.
func (j *appendLog) run(ctx context.Context) error {
	defer j.file.Close()
	var batch []logEntry
	var buffer []byte
	var size int
	for {
		select {
		case <-j.wake:
		case <-ctx.Done():
			return nil
		}
		j.mu.Lock()
		spare := batch[:0]
		batch = j.waiting
		j.waiting = spare
		j.mu.Unlock()
		buffer = buffer[:0]
		for _, e := range batch {
			buffer = append(append(buffer, e.pieces[0]...), e.pieces[1]...)
		}
		size += len(buffer)
		if size > logSize {
			if _, err := j.file.Seek(0, 0); err != nil {
				return err
			}
			size = len(buffer)
		}
		if _, err := j.file.Write(buffer); err != nil {
			return err
		}
		if err := unix.Fdatasync(int(j.file.Fd())); err != nil {
			return fmt.Errorf("sync %s: %w", j.file.Name(), err)
		}
		for i, e := range batch {
			e.synced()
			batch[i] = logEntry{}
		}
	}
}
