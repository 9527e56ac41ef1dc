package recovery

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/internal/keepalived"
	"quorumta/queue/event"
)

func TestOnlyMailFromAnotherMachineEndsTheSilence(t *testing.T) {
	local := func() ([]keepalived.LocalAddress, error) {
		return []keepalived.LocalAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}}, nil
	}
	for ip, ends := range map[string]bool{
		"": false, "127.0.0.2": false, "::1": false, "10.0.0.1": false, "::ffff:10.0.0.1": false, "10.0.0.2": true, "2001:db8::1": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			o := SilenceOptions{DataDir: t.TempDir(), LocalAddresses: local, Log: slog.New(slog.DiscardHandler)}
			open := func() *Silence {
				node, err := cluster.Open(cluster.Options{FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: o.Log})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = node.Close() })
				o.Node = node
				return NewSilence(o)
			}
			if err := (&dataBuilder{dir: o.DataDir}).markUnused(); err != nil {
				t.Fatal(err)
			}
			s := open()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			var running sync.WaitGroup
			running.Go(func() { s.Run(ctx) })
			s.RecordAccepted(event.Client{IP: ip})
			running.Wait()
			if now, later := s.IsActive(), open().IsActive(); now == ends || later == ends {
				t.Errorf("after mail from %q, IsActive() = %v, and %v after a restart; want %v", ip, now, later, !ends)
			}
		})
	}
}
