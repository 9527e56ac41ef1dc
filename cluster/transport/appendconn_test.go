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
	"quorumta/test/sim"
)

// accept acknowledges the next append, and delivers it on the returned channel.
func accept(to *Transport) <-chan *raft.AppendEntriesRequest {
	got := make(chan *raft.AppendEntriesRequest, 1)
	go func() {
		rpc := <-to.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
		got <- rpc.Command.(*raft.AppendEntriesRequest)
	}()
	return got
}

func TestAppendsReuseTheirConnection(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		for range 2 {
			got := accept(to)
			var resp raft.AppendEntriesResponse
			if err := from.AppendEntries("n2/i", "n2/i", sampleAppend(), &resp); err != nil || !resp.Success {
				t.Fatalf("AppendEntries() = %+v, %v, want success", resp, err)
			}
			if r := <-got; len(r.Entries) != 3 || string(r.Entries[2].Data) != "third" || string(r.Addr) != "n1/i" {
				t.Errorf("received %+v, want the sample append", r)
			}
			if n := len(from.links.idle["n2/i"]); n != 1 {
				t.Errorf("%d idle append connections, want 1", n)
			}
		}
	})
}

// Entry data arrives intact, whether it is buffered or not, and the connection is reused.
func TestLargeEntriesArriveWhole(t *testing.T) {
	withPair(t, func(from, to *Transport) {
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
					t.Errorf("entry %d of the sizes %v arrived with different data", i, sizes)
				}
			}
			if n := len(from.links.idle["n2/i"]); n != 1 {
				t.Errorf("%d idle connections, want 1", n)
			}
		}
	})
}

// An error from the peer's Raft is returned verbatim, and the connection is reused.
func TestPeerErrorIsReturnedAndConnectionReused(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go func() {
			rpc := <-to.Consumer()
			rpc.Respond(nil, errors.New("not today"))
		}()
		err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{})
		if err == nil || err.Error() != "not today" || len(from.links.idle["n2/i"]) != 1 {
			t.Errorf("AppendEntries() = %v with %d idle connections, want the peer's error and 1", err, len(from.links.idle["n2/i"]))
		}
	})
}

// A truncated or malformed append never reaches Raft, and closes the connection.
func TestBrokenAppendsAreNotDelivered(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		args := heartbeat(5)
		args.Entries = []*raft.Log{{Index: 1, Data: make([]byte, 1<<20)}}
		whole := frameOf(args)
		wrong := bytes.Clone(whole)
		wrong[4+1] = 0xff // the length of the ID
		for desc, sent := range map[string][]byte{
			"cut in an entry": whole[:len(whole)/2],
			"malformed":       wrong,
			"too long":        {0xff, 0, 0, 0},
		} {
			conn, err := from.o.Stream.DialAppends("n2/i", ExchangeTimeout)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(sent); err != nil {
				t.Fatal(err)
			}
			if desc == "cut in an entry" {
				_ = conn.Close()
			} else if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("%s: Read() = %v, want EOF", desc, err)
			}
			synctest.Wait()
			select {
			case rpc := <-to.Consumer():
				t.Errorf("%s: Raft received %+v, want nothing", desc, rpc.Command)
			default:
			}
		}
	})
}

// A connection is not reused after a failed exchange, because the response may still arrive.
func TestAFailedExchangeEndsTheConnection(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		late := make(chan raft.RPC, 1)
		go func() { late <- <-to.Consumer() }()
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &raft.AppendEntriesResponse{}); err == nil {
			t.Error("AppendEntries() succeeded without a response")
		}
		rpc := <-late
		rpc.Respond(&raft.AppendEntriesResponse{Term: 99}, nil)
		got := accept(to)
		var resp raft.AppendEntriesResponse
		if err := from.AppendEntries("n2/i", "n2/i", probe(5), &resp); err != nil || resp.Term != 5 {
			t.Errorf("next AppendEntries() = %+v, %v, want its own response in term 5", resp, err)
		}
		<-got
		from.CloseStreams()
		if n := len(from.links.idle); n != 0 {
			t.Errorf("%d peers have idle connections after CloseStreams(), want 0", n)
		}
	})
}

// BenchmarkAppend measures an append and its response in Raft's framing and in ours, without TLS.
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
		b.Run(fmt.Sprintf("size=%d", size), func(b *testing.B) {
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
