package transport

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// standIn is a SnapshotPlaceholder for a snapshot of the given size.
type standIn struct {
	*bytes.Reader
	size int64
}

func (s standIn) SnapshotSize() int64 { return s.size }

// install sends a fake manifest for a snapshot of the given size that ends at index in term 2.
func install(from *Transport, index uint64, size int64) (*raft.InstallSnapshotResponse, error) {
	from.o.BeforeSnapshot = func(_ raft.ServerID, args *raft.InstallSnapshotRequest, _ io.Reader) (io.Reader, error) {
		args.Size = 5
		return standIn{bytes.NewReader([]byte("QTSM!")), size}, nil
	}
	req := &raft.InstallSnapshotRequest{ProtocolVersion: 3, Term: 5, LastLogIndex: index, LastLogTerm: 2}
	var resp raft.InstallSnapshotResponse
	return &resp, from.InstallSnapshot("n2/i", "n2/i", req, &resp, nil)
}

// The timeout for a manifest grows with the size of its snapshot. Otherwise the snapshot would be fetched
// again.
func TestInstallTimeoutGrowsWithSnapshotSize(t *testing.T) {
	for _, c := range []struct {
		size     int64
		duration time.Duration
		waited   bool
	}{{1 << 30, 2 * time.Minute, true}, {1 << 20, 2 * ExchangeTimeout, false}} {
		withPair(t, func(from, to *Transport) {
			go func() {
				rpc := <-to.Consumer()
				word, err := io.ReadAll(rpc.Reader)
				if err != nil || string(word) != "QTSM!" {
					t.Errorf("received body = %q, %v, want QTSM!", word, err)
				}
				time.Sleep(c.duration)
				rpc.Respond(&raft.InstallSnapshotResponse{Term: 5, Success: true}, nil)
			}()
			resp, err := install(from, 40, c.size)
			if waited := err == nil && resp.Success; waited != c.waited {
				t.Errorf("%d bytes restored in %v: InstallSnapshot() = %+v, %v, want success = %t", c.size, c.duration, resp, err, c.waited)
			}
			time.Sleep(c.duration)
		})
	}
}

// A snapshot whose last entry the replica already has is acknowledged without reaching Raft, which would
// discard later entries.
func TestRedundantSnapshotIsNotInstalled(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go func() {
			select {
			case <-to.Consumer():
				t.Error("the snapshot was passed to Raft")
			case <-to.done:
			}
		}()
		if resp, err := install(from, 30, 1<<20); err != nil || !resp.Success || resp.Term != 5 {
			t.Errorf("InstallSnapshot() = %+v, %v, want success in term 5", resp, err)
		}
	})
}
