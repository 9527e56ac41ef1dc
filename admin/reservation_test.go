package admin

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
	"quorumta/queue"
	"quorumta/test/sim"
)

// withMembers runs test in virtual time, with the server of the first member of a cluster. The other members have no
// admin server. stopOthers stops them.
func withMembers(t *testing.T, names []string, test func(t *testing.T, s *Server, stopOthers func())) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		network := sim.NewNetwork()
		addresses := map[string]string{}
		incarnations := map[string]string{}
		for _, name := range names {
			addresses[name] = name + ":7900"
			incarnations[name] = "i" + name
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		othersCtx, stopOthers := context.WithCancel(t.Context())
		defer stopOthers()
		var s *Server
		for _, name := range names {
			node, err := cluster.Open(cluster.Options{
				Name: name, Listen: addresses[name], Members: addresses, ClusterID: "c1", Incarnations: incarnations, Shards: 1,
				Dir: "data", FS: vfs.NewMem(), Network: network.Host(name), MemoryBytes: 8 << 20,
				MaxFormatVersion: formatversion.Newest, Log: log, OnFatal: func(err error) { t.Error(err) },
			})
			if err != nil {
				t.Fatal(err)
			}
			q := queue.New(node, queue.Options{Log: log, Retention: func() queue.Retention { return queue.Retention{} }})
			ctx := othersCtx
			if s == nil {
				ctx = t.Context()
				s = NewServer(newDependencies(t, node, q))
				running.Go(func() { s.reservations.watchReservations(ctx) })
			}
			running.Go(func() {
				if err := errors.Join(node.Run(ctx), node.Close()); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(20 * time.Second)
		test(t, s, stopOthers)
	})
}

// PROTOCOL 74.
func TestReservationExpiresByElapsedTime(t *testing.T) {
	withMembers(t, []string{"n1"}, func(t *testing.T, s *Server, _ func()) {
		// The clock of the node that has made this reservation is a day behind.
		r := control.Reservation{Node: "n1", Boot: s.node.Boot(), Until: time.Now().Add(-24 * time.Hour)}
		if err := s.node.StoreReservation(t.Context(), r, 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(api.ReservationLifetime - time.Second)
		if got, _ := s.reservations.reservation(); got.Node != "n1" {
			t.Fatal("the reservation has ended early")
		}
		time.Sleep(2 * time.Second)
		if got, _ := s.node.Map().Reservation(); got.Node != "" {
			t.Errorf("the expired reservation is still stored: %+v", got)
		}
	})
}

func TestFailedDrainLeavesNoReservation(t *testing.T) {
	withMembers(t, []string{"n1", "n2", "n3"}, func(t *testing.T, s *Server, _ func()) {
		ctx := t.Context()
		failDrain := func(wantReserved string) {
			t.Helper()
			if _, err := s.drains.drainNode(ctx, &api.DrainRequest{Node: "n2"}); !errors.Is(err, rpc.ErrNoMethod) {
				t.Fatalf("drainNode() = %v, want the RPC to fail", err)
			}
			time.Sleep(time.Second)
			if r, _ := s.node.Map().Reservation(); r.Node != wantReserved {
				t.Errorf("%q is reserved after the failure, want %q", r.Node, wantReserved)
			}
		}
		s.syncMap = func(ctx context.Context) error { return timeutil.SleepErr(ctx, 500*time.Millisecond) }
		failDrain("")
		if _, err := s.drains.reserveNode(ctx, &api.ReserveRequest{Node: "n2"}); err != nil {
			t.Fatal(err)
		}
		failDrain("n2") // the drain did not make that reservation
	})
}

func TestCheckDecidesIfNoReservationCanBeStored(t *testing.T) {
	withMembers(t, []string{"n1", "n2", "n3"}, func(t *testing.T, s *Server, stopOthers func()) {
		stopOthers()
		time.Sleep(10 * time.Second)
		granted, err := s.reservations.approveStop(t.Context(), "n1", func(context.Context, string) error { return nil })
		if err != nil || granted.reserved || len(granted.warnings) != 1 {
			t.Errorf("approveStop() with a passing check = %+v, %v, want only a warning", granted, err)
		}
		if _, err := s.drains.drainNode(t.Context(), &api.DrainRequest{Node: "n1"}); err == nil || !strings.Contains(err.Error(), "no quorum") {
			t.Errorf("drainNode() = %v, want the check's refusal", err)
		}
	})
}
