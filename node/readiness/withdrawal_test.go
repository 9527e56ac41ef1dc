package readiness

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

var (
	milter    = errutil.Dependency{Kind: errutil.DependencyFilter, Name: "sign"}
	directory = errutil.Dependency{Kind: errutil.DependencyLookup, Name: "staff"}
)

// fault is a set of things that are wrong with a node.
type fault = uint32

const (
	milterDown fault = 1 << iota
	directoryHangs
	noDirectory
	notServing
	oldVersion
	dead
	defersAll
	defersOneSender
	rejectsAll
)

type testNode struct {
	*WithdrawalMonitor
	faults   atomic.Uint32
	handlers rpc.Handlers
}

func (n *testNode) has(f fault) bool { return n.faults.Load()&f != 0 }

func (n *testNode) probe(ctx context.Context, id errutil.Dependency) error {
	switch {
	case id == milter && n.has(milterDown):
		return errors.New("connection refused")
	case id == directory && n.has(noDirectory):
		return errutil.ErrDependencyNotConfigured
	case id == directory && n.has(directoryHangs):
		<-ctx.Done()
	}
	return ctx.Err()
}

func (n *testNode) try(_ context.Context, s Sample) SampleOutcome {
	switch {
	case n.has(defersAll), n.has(defersOneSender) && s.From == deferredSender:
		return SampleDeferred
	case n.has(rejectsAll):
		return SampleRejected
	}
	return SamplePassed
}

const deferredSender = "ann@client.example"

func (n *testNode) deferClient() {
	n.Observe(Sample{IP: "192.0.2.1", From: "bob@other.example"})
	for range 2 * maxAcceptedSamples { // one client cannot displace the other controls
		n.Observe(Sample{IP: "192.0.2.2", From: deferredSender})
	}
	n.Observe(Sample{IP: "192.0.2.2", From: deferredSender, Reply: "451 4.3.0 Try again later"})
	n.ReportDeferral(errutil.WrapDependency(context.Background(), directory, context.DeadlineExceeded))
}

// startNodes runs three monitors, named by their index, whose rounds are stagger apart.
func startNodes(t *testing.T, stagger time.Duration) []*testNode {
	nodes := []*testNode{{}, {}, {}}
	for i, n := range nodes {
		n.handlers = rpc.Handlers{}
		n.WithdrawalMonitor = NewWithdrawalMonitor(WithdrawalOptions{
			Registry: n.handlers,
			Call: func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
				peer := nodes[node[0]-'0']
				if peer.has(oldVersion) {
					return nil, rpc.ErrNoMethod
				}
				return peer.handlers[method](ctx, strconv.Itoa(i), request)
			},
			Peers: func() (names []string) {
				for j, peer := range nodes {
					if j != i && !peer.has(dead) {
						names = append(names, strconv.Itoa(j))
					}
				}
				return names
			},
			ServesClients: func() bool { return !n.has(notServing) },
			Required:      func() []errutil.Dependency { return []errutil.Dependency{milter} },
			TrySample:     n.try,
			Probe:         n.probe,
			Log:           slog.New(slog.DiscardHandler),
		})
	}
	for _, n := range nodes {
		go func() { _ = n.Run(t.Context()) }()
		time.Sleep(stagger)
	}
	return nodes
}

func TestNodeWithdrawsOnlyWithASubstitute(t *testing.T) {
	for name, tt := range map[string]struct {
		faults              [3]fault
		deferred, withdraws bool
	}{
		"required filter":            {[3]fault{milterDown}, false, true},
		"lookup that defers clients": {[3]fault{directoryHangs}, true, true},
		"lookup that defers nobody":  {[3]fault{directoryHangs}, false, false},
		"error for one client":       {[3]fault{}, true, false},
		"removed by a reload":        {[3]fault{noDirectory}, true, false},
		"one healthy peer":           {[3]fault{milterDown, milterDown}, false, true},
		"shared outage, idle peers":  {[3]fault{directoryHangs, directoryHangs, directoryHangs}, true, false},
		"peers have other faults":    {[3]fault{directoryHangs, milterDown, noDirectory}, true, false},
		"defers every client":        {[3]fault{defersAll}, true, true},
		"two defer every client":     {[3]fault{defersAll, defersAll}, true, true},
		"all defer every client":     {[3]fault{defersAll, defersAll, defersAll}, true, false},
		"defers one sender":          {[3]fault{defersOneSender}, true, false},
		"last sender fails anywhere": {[3]fault{defersAll, defersOneSender, defersOneSender}, true, true},
		"peers reject or are old":    {[3]fault{defersAll, rejectsAll, oldVersion}, true, false},
		"peers are old or not ready": {[3]fault{milterDown, oldVersion, notServing}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := startNodes(t, 0)
				for i, n := range nodes {
					n.faults.Store(tt.faults[i])
				}
				if tt.deferred {
					nodes[0].deferClient()
				}
				for range 30 { // far longer than suspectTTL, without any mail
					time.Sleep(40 * time.Second)
					if err := nodes[0].Err(); (err != nil) != tt.withdraws {
						t.Fatalf("Err() = %v, want an error: %t", err, tt.withdraws)
					}
				}
				nodes[0].faults.Store(0)
				time.Sleep(20 * time.Second)
				if err := nodes[0].Err(); err != nil {
					t.Errorf("Err() after the repair = %v", err)
				}
			})
		})
	}
}

func TestSomeNodeAlwaysStaysReady(t *testing.T) {
	withdrawals := 0
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			nodes := startNodes(t, time.Duration(seed%3)*time.Second)
			for range 1000 {
				if n := nodes[random.IntN(3)]; random.IntN(5) == 0 {
					n.faults.Store([]fault{0, milterDown, directoryHangs, defersAll}[random.IntN(4)])
					n.deferClient()
				}
				time.Sleep(time.Second)
				synctest.Wait()
				switch slices.IndexFunc(nodes, func(n *testNode) bool { return n.Err() == nil }) {
				case -1:
					t.Fatalf("seed %d: all nodes have withdrawn", seed)
				case 2:
					withdrawals++
				}
			}
		})
	}
	if withdrawals == 0 {
		t.Error("no run withdrew two nodes at once")
	}
}

func TestNodeReturnsAtOnceIfItsSubstituteStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, 0)
		nodes[0].faults.Store(milterDown)
		nodes[1].faults.Store(milterDown)
		time.Sleep(2 * probeInterval)
		if err := nodes[0].Err(); err == nil || err.Error() != "filter sign: failing on this node, but working on 2" {
			t.Fatalf("Err() = %v", err)
		}
		nodes[2].faults.Store(dead)
		if err := nodes[0].Err(); err != nil {
			t.Errorf("Err() = %v, want nil", err)
		}
	})
}
