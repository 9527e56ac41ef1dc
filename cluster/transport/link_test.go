package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/wire"
	"quorumta/internal/test/sim"
)

// accept answers the next append with yes, and gives what it was.
func accept(to *Transport) <-chan *raft.AppendEntriesRequest {
	got := make(chan *raft.AppendEntriesRequest, 1)
	go func() {
		rpc := <-to.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		got <- rpc.Command.(*raft.AppendEntriesRequest)
	}()
	return got
}

// Programs of before know Raft's own transport alone: they are understood, and
// addressed so until the last of them is gone.
func TestOldAndNewProgramsAppendToEachOther(t *testing.T) {
	join(t, func(from, to *Transport) {
		for i, framed := range []bool{false, true, false} {
			from.o.Framed = func() bool { return framed }
			to.o.Framed = func() bool { return !framed }
			got := accept(to)
			var resp raft.AppendEntriesResponse
			if err := from.AppendEntries("n2/i", "n2/i", full(), &resp); err != nil || !resp.Success {
				t.Fatalf("framed is %t: %+v, %v", framed, resp, err)
			}
			if r := <-got; len(r.Entries) != 3 || string(r.Entries[2].Data) != "third" || string(r.Addr) != "n1/i" {
				t.Errorf("framed is %t: %+v has arrived", framed, r)
			}
			if n := len(from.links.idle["n2/i"]); n != min(i, 1) {
				t.Errorf("framed is %t, and %d connections carry frames", framed, n)
			}
		}
	})
}

// Data arrive whole whether they are sent from where they are or with the others, and
// the connection serves again.
func TestLargeEntriesArriveWhole(t *testing.T) {
	join(t, func(from, to *Transport) {
		random := rand.NewChaCha8([32]byte{})
		for _, sizes := range [][]int{{5 << 20}, {10, 1 << 20, 0, sendBuffer, 1<<20 + 1, 7}, {1}} {
			args := heartbeat(5)
			for i, n := range sizes {
				data := make([]byte, n)
				_, _ = random.Read(data)
				args.Entries = append(args.Entries, &raft.Log{Index: uint64(i + 1), Data: data})
			}
			got := accept(to)
			if err := from.AppendEntries("n2/i", "n2/i", args, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			for i, e := range (<-got).Entries {
				if !bytes.Equal(e.Data, args.Entries[i].Data) {
					t.Errorf("entry %d of %v arrives as another", i, sizes)
				}
			}
			if n := len(from.links.idle["n2/i"]); n != 1 {
				t.Errorf("%d connections are kept", n)
			}
		}
	})
}

// What Raft refuses is told as it said it, and the connection serves again.
func TestRefusalsAreTold(t *testing.T) {
	join(t, func(from, to *Transport) {
		go func() {
			rpc := <-to.Consumer()
			rpc.Respond(nil, errors.New("not today"))
		}()
		err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{})
		if err == nil || err.Error() != "not today" || len(from.links.idle["n2/i"]) != 1 {
			t.Errorf("%v, and %d connections are kept", err, len(from.links.idle["n2/i"]))
		}
	})
}

// An append that does not arrive whole, or is none, is nothing to Raft, and ends the
// connection.
func TestBrokenAppendsAreNotDelivered(t *testing.T) {
	join(t, func(from, to *Transport) {
		args := heartbeat(5)
		args.Entries = []*raft.Log{{Index: 1, Data: make([]byte, 1<<20)}}
		whole := frameOf(args)
		wrong := bytes.Clone(whole)
		wrong[4+1] = 0xff // the length of the id
		for what, sent := range map[string][]byte{
			"cut in an entry": whole[:len(whole)/2],
			"malformed":       wrong,
			"too long":        {0xff, 0, 0, 0},
		} {
			conn, err := from.o.Stream.DialAppends("n2/i", Timeout)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(sent); err != nil {
				t.Fatal(err)
			}
			if what == "cut in an entry" {
				_ = conn.Close()
			} else if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("%s: the connection is not closed: %v", what, err)
			}
			synctest.Wait()
			select {
			case rpc := <-to.Consumer():
				t.Errorf("%s: Raft is given %+v", what, rpc.Command)
			default:
			}
		}
	})
}

// A connection on which an exchange has failed is not used again: its answer may still
// come.
func TestAFailedExchangeEndsTheConnection(t *testing.T) {
	join(t, func(from, to *Transport) {
		late := make(chan raft.RPC, 1)
		go func() { late <- <-to.Consumer() }()
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err == nil {
			t.Error("an append succeeds without an answer")
		}
		rpc := <-late
		rpc.Respond(&raft.AppendEntriesResponse{Term: 99}, nil)
		got := accept(to)
		var resp raft.AppendEntriesResponse
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &resp); err != nil || resp.Term != 5 {
			t.Errorf("%+v, %v", resp, err)
		}
		<-got
		from.CloseStreams()
		if n := len(from.links.idle); n != 0 {
			t.Errorf("%d peers have connections after all are closed", n)
		}
	})
}

// An append and its answer, in Raft's own framing and in ours, without TLS.
func BenchmarkAppend(b *testing.B) {
	net := sim.NewNetwork()
	near, from := open(b, net, "n1")
	far, to := open(b, net, "n2")
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	defer from.Close()
	defer to.Close()
	for _, port := range []*wire.Port{near, far} {
		running.Go(func() { _ = port.Run(ctx) })
	}
	for near.Probe(ctx, "n2") != nil {
		runtime.Gosched()
	}
	running.Go(func() {
		for {
			select {
			case rpc := <-to.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: to.header(), Term: 5, Success: true}, nil)
			case <-to.done:
				return
			}
		}
	})
	for _, size := range []int{0, 10_000, 1_000_000} {
		for _, framed := range []bool{false, true} {
			b.Run(fmt.Sprintf("size=%d/framed=%t", size, framed), func(b *testing.B) {
				from.o.Framed = func() bool { return framed }
				args := heartbeat(5)
				if size > 0 {
					args.Entries = []*raft.Log{{Index: 1, Term: 5, Data: make([]byte, size), AppendedAt: time.Now()}}
				}
				b.ReportAllocs()
				for b.Loop() {
					if err := from.AppendEntries("n2/i", "n2/i", args, &raft.AppendEntriesResponse{}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
