package certs

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster"
	"quorumta/config/value"
	"quorumta/internal/formatversion"
	"quorumta/queue"
)

// Every order fails, because the file of the CA's roots is missing, and so leaves an error in the status.
func TestSilentNodeOrdersNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		discard := slog.New(slog.DiscardHandler)
		node, err := cluster.Open(cluster.Options{
			Name: "n1", Shards: 1, MaxFormatVersion: formatversion.Newest, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: discard,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close() })
		q := queue.New(node, queue.Options{Log: discard, SpoolDir: t.TempDir()})
		var used atomic.Bool
		k, err := NewACMEManager(ACMEOptions{
			Node: node, DataDir: t.TempDir(), Log: discard, Orders: noop.Int64Counter{}, IsSilent: func() bool { return !used.Load() },
		},
			&value.ACME{
				Directory: "https://ca.invalid", CA: "missing.pem", Certificates: []value.ACMECertificate{{Name: "public", Names: []string{"mx.corp.example"}}},
			})
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = node.Run(t.Context()) })
		running.Go(func() { _ = q.Run(t.Context()) })
		running.Go(func() { _ = k.Run(t.Context()) })
		time.Sleep(90 * time.Second)
		if failure := k.List()[0].Error; failure != "" {
			t.Fatalf("a silent node has tried to order a certificate: %s", failure)
		}
		used.Store(true)
		time.Sleep(2 * time.Second)
		if k.List()[0].Error == "" {
			t.Error("no order was tried within 2 s after the silence had ended")
		}
	})
}
