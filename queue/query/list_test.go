package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

// shardedQueue is a leader of four shards, and a caller that has no replica.
type shardedQueue struct {
	rows           map[uint16]*state.MemoryRows
	ids            []mail.MessageID
	leader, caller *Client
	// old makes the leader ignore the request fields that older versions lack, and down is a shard that does not respond.
	old  bool
	down uint16
	// calls counts the RPCs, and listed the messages in their responses.
	calls, listed atomic.Int64
}

// shardedNode is one node's view of a shardedQueue.
type shardedNode struct {
	rpc.Members // nil: only the methods below are called
	rpc.Leaders
	queue *shardedQueue
	leads bool
}

func (shardedNode) Others() []string { return []string{"n1"} }

func (m shardedNode) Holders(uint16) []string                  { return m.Others() }
func (shardedNode) Shards() []uint16                           { return []uint16{1, 2, 3, 4} }
func (shardedNode) Leader(uint16) string                       { return "n1" }
func (shardedNode) Follow(uint16) *feed.Follower[state.Record] { return nil }
func (n shardedNode) IsActiveLeader(uint16) bool               { return n.leads }

func (n shardedNode) ViewCached(shard uint16, f func(state.Reader)) error { return n.View(shard, f) }

func (n shardedNode) View(shard uint16, f func(state.Reader)) error {
	if !n.leads || shard == n.queue.down {
		return errNone
	}
	f(n.queue.rows[shard])
	return nil
}

func (n shardedNode) Call(ctx context.Context, _, method string, request []byte) ([]byte, error) {
	q := n.queue
	q.calls.Add(1)
	if q.old {
		request = []byte(strings.NewReplacer(`"binary"`, `"unknown"`, `"others"`, `"unknown"`).Replace(string(request)))
	}
	handler := q.leader.Handlers()[method]
	if handler == nil {
		return nil, errors.New("no method " + method)
	}
	response, err := handler(ctx, "n2", request)
	var l listResponse
	if err == nil && strings.HasPrefix(method, string(callList)) && json.Unmarshal(response, &l) == nil {
		encoded, _ := state.DecodeMessages(l.Encoded)
		q.listed.Add(int64(len(l.Messages) + len(encoded)))
	}
	return response, err
}

// newShardedQueue queues count messages, the kth in shard place(k). Every third goes to third.example, and every
// seventh is held.
func newShardedQueue(t *testing.T, count int, place func(k int) uint16) *shardedQueue {
	q := &shardedQueue{rows: map[uint16]*state.MemoryRows{1: {}, 2: {}, 3: {}, 4: {}}}
	start := time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	for k := range count {
		at := start.Add(time.Duration(k) * time.Millisecond)
		id := mail.NewMessageID(at, place(k), [5]byte{})
		to := mail.Recipient{Address: mail.Address{Local: fmt.Sprint("u", k), Domain: []string{"third.example", "a.example", "b.example"}[k%3]}}
		groups := []event.Group{{ID: id, At: at, Events: []event.Event{
			&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{to}}, Size: 1, Content: []byte("x")},
		}}}
		if k%7 == 0 {
			groups = append(groups, event.Group{ID: id, At: at, Events: []event.Event{&event.Held{By: "op"}}})
		}
		rows := q.rows[id.Shard()]
		if results := state.Apply(rows, rows, 1, 1, event.Entry{Term: 1, Groups: groups}); slices.ContainsFunc(results,
			func(r state.Result) bool { return !r.OK() }) {
			t.Fatalf("applying message %d = %v", k, results)
		}
		q.ids = append(q.ids, id)
	}
	leader, caller := shardedNode{queue: q, leads: true}, shardedNode{queue: q}
	now := func() time.Time { return start.Add(time.Hour) }
	q.leader = New(Options{Node: "n1", Members: leader, Leaders: leader, Replicas: leader, Now: now})
	q.caller = New(Options{Node: "n2", Members: caller, Leaders: caller, Replicas: caller, Now: now})
	return q
}

// listAll returns all pages of a list.
func listAll(t *testing.T, qc *Client, s Selection, limit int) (all []*state.Message) {
	t.Helper()
	for cursor := ""; ; {
		page, err := qc.List(t.Context(), s, cursor, limit)
		if err != nil || len(page.Messages) > limit || (page.Cursor != "" && len(page.Messages) < limit) {
			t.Fatalf("List() = %d messages with the cursor %q, %v, want a full page of %d or the last", len(page.Messages), page.Cursor, err, limit)
		}
		all = append(all, page.Messages...)
		cursor = page.Cursor
		if cursor == "" {
			return all
		}
	}
}

func inTurn(k int) uint16 { return uint16(1 + k%4) }

// However the mail is spread, a list has each message once and in order, and the shards send few that it does not use.
func TestListFetchesLittleMoreThanItReturns(t *testing.T) {
	const count = 3000
	for name, place := range map[string]func(int) uint16{
		"in turn":           inTurn,
		"one shard":         func(int) uint16 { return 2 },
		"one after another": func(k int) uint16 { return uint16(1 + 4*k/count) },
		"uneven":            func(k int) uint16 { return []uint16{1, 1, 1, 1, 1, 1, 1, 2, 2, 3}[k%10] },
	} {
		t.Run(name, func(t *testing.T) {
			q := newShardedQueue(t, count, place)
			all := listAll(t, q.caller, Selection{}, maxListed)
			if !slices.EqualFunc(all, q.ids, func(m *state.Message, id mail.MessageID) bool { return m.Accepted.ID == id }) {
				t.Fatalf("listed %d messages, want all %d in order", len(all), count)
			}
			if sent := q.listed.Load(); sent > count*3/2 {
				t.Errorf("the shards sent %d messages for a list of %d", sent, count)
			}
			want := slices.DeleteFunc(all, func(m *state.Message) bool { return m.Recipients[0].Address.Domain != "third.example" })
			for _, limit := range []int{33, 250, maxListed} {
				if got := listAll(t, q.caller, Selection{Domain: "third.example"}, limit); !reflect.DeepEqual(got, want) {
					t.Errorf("pages of %d have %d messages for one domain, want %d", limit, len(got), len(want))
				}
			}
		})
	}
}

// A caller that does not ask for the binary form, like a leader that does not know it, uses JSON.
func TestListIsTheSameInBothEncodings(t *testing.T) {
	q := newShardedQueue(t, 50, inTurn)
	want, _ := json.Marshal(listAll(t, q.leader, Selection{}, 20))
	for _, q.old = range []bool{false, true} {
		for _, s := range []Selection{{}, {EncryptionKey: "none"}} {
			if got, _ := json.Marshal(listAll(t, q.caller, s, 20)); string(got) != string(want) {
				t.Errorf("old %v, %+v: listed\n%s\nwant\n%s", q.old, s, got, want)
			}
		}
	}
}

func TestHistoriesOfManyMessagesShareRequests(t *testing.T) {
	q := newShardedQueue(t, 100, inTurn)
	ids := slices.Insert(slices.Clone(q.ids), 10, mail.NewMessageID(time.Now(), 1, [5]byte{}))
	for old, wantCalls := range map[bool]int{false: 4, true: len(ids)} {
		q.old = old
		q.calls.Store(0)
		histories, err := q.caller.HistoriesOf(t.Context(), ids)
		if calls := int(q.calls.Load()); err != nil || calls != wantCalls {
			t.Fatalf("old %v: HistoriesOf() made %d calls, error %v, want %d calls", old, calls, err, wantCalls)
		}
		for i, id := range ids {
			if want, _, _ := q.leader.History(t.Context(), id); !reflect.DeepEqual(histories[i], want) {
				t.Errorf("old %v: the history of %s is %v, want %v", old, id, histories[i], want)
			}
		}
	}
	q.down = 3
	if _, err := q.caller.HistoriesOf(t.Context(), ids); !errors.Is(err, ErrNoReplica) {
		t.Errorf("HistoriesOf() without a shard = %v, want ErrNoReplica", err)
	}
}

func TestAvailableHistoriesNameTheMissingShard(t *testing.T) {
	q := newShardedQueue(t, 2*historyPageSize+200, func(k int) uint16 { return []uint16{1, 1, 2, 3}[k%4] })
	for _, q.down = range []uint16{0, 3} {
		var got []mail.MessageID
		missing, err := q.caller.EachAvailableHistory(t.Context(), Span{}, func(h *History) error {
			got = append(got, h.Records[0].ID)
			return nil
		})
		want := slices.DeleteFunc(slices.Clone(q.ids), func(id mail.MessageID) bool { return id.Shard() == q.down })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("shard %d down: got %d histories, %v, want %d", q.down, len(got), err, len(want))
		}
		if named := len(missing) == 1 && strings.HasPrefix(missing[0], "shard 3 is not responding"); named != (q.down == 3) {
			t.Errorf("shard %d down: missing = %q", q.down, missing)
		}
	}
}
