package admin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/test/sim"
)

// testNode is an in-memory cluster of one node with its admin API on a socket.
type testNode struct {
	queue   *queue.Queue
	node    *cluster.Node
	deps    Dependencies
	server  *Server
	socket  string
	client  *api.Client
	drained chan struct{}
	// bounce handles bounce requests. It refuses them unless a test replaces it.
	bounce func(mail.MessageID) error
	// records tracks the goroutines of the server's records.
	records sync.WaitGroup
}

func open(t *testing.T) *testNode {
	t.Helper()
	return openNode(t, false)
}

// openWithRecords is like open, and runs the statistics and the logs of rejections and discards.
func openWithRecords(t *testing.T) *testNode {
	t.Helper()
	return openNode(t, true)
}

// startRecords runs the server's records until ctx is done.
func (h *testNode) startRecords(ctx context.Context, t *testing.T) {
	t.Helper()
	r := h.deps.Records
	for _, run := range []func(context.Context) error{r.Stats.Run, r.Rejections.Run, r.Discards.Run} {
		h.records.Go(func() {
			if err := run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
}

func openNode(t *testing.T, withRecords bool) *testNode {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	node, err := cluster.Open(cluster.Options{
		Name: "n1", Listen: "n1:7900", Members: map[string]string{"n1": "n1:7900"},
		ClusterID: "c1", Incarnations: map[string]string{"n1": "i1"}, Shards: 2,
		Dir: "data", FS: vfs.NewMem(), Network: sim.NewNetwork().Host("n1"), MemoryBytes: 8 << 20,
		MaxFormatVersion: formatversion.Newest, Log: log, OnFatal: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	h := &testNode{node: node, drained: make(chan struct{}, 1), socket: filepath.Join(t.TempDir(), "admin.sock")}
	var keepContent time.Duration
	var folded func(uint16, uint64, []state.Record, []state.Change)
	if withRecords {
		keepContent = time.Hour
		folded = func(shard uint16, index uint64, records []state.Record, changes []state.Change) {
			h.deps.Records.Stats.OnApplied(shard, index, records, changes)
		}
	}
	h.queue = queue.New(node, queue.Options{Log: log, Retention: func() queue.Retention {
		return queue.Retention{History: time.Hour, Content: keepContent, Undelivered: time.Hour}
	}, IndexDir: t.TempDir(), OnApplied: folded})
	h.deps = newDependencies(t, node, h.queue)
	h.deps.Drain = func() { h.drained <- struct{}{} }
	h.bounce = func(mail.MessageID) error { return queue.ErrRefused }
	h.deps.Bounce = func(_ context.Context, id mail.MessageID, _ []uint32, _, _ string) error { return h.bounce(id) }
	s := NewServer(h.deps)
	h.server = s
	ctx, cancel := context.WithCancel(context.Background())
	if withRecords {
		h.startRecords(ctx, t)
	}
	ended := make(chan error, 3)
	go func() { ended <- node.Run(ctx) }()
	go func() { ended <- h.queue.Run(ctx) }()
	go func() { ended <- s.Serve(ctx, Options{Socket: h.socket}) }()
	h.client = api.DialSocket(h.socket)
	t.Cleanup(func() {
		h.client.Close()
		cancel()
		h.records.Wait()
		for range 3 {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	wait(t, func() bool {
		for _, shard := range node.Shards() {
			if _, ok := node.Term(shard); !ok {
				return false
			}
		}
		return h.queue.EntriesLoaded()
	})
	// The socket file exists before the server listens on it and sets its mode, so wait for a response.
	wait(t, func() bool {
		_, err := h.client.Call(t.Context(), api.ProcClusterStatus, struct{}{})
		return err == nil
	})
	h.client.Close()
	return h
}

// wait polls a condition until it is true, and fails the test after a minute.
func wait(t *testing.T, yes func() bool) {
	t.Helper()
	testenv.WaitFor(t, time.Minute, "the condition", yes)
}

// submit queues a message for two recipients.
func (h *testNode) submit(t *testing.T, domain string) mail.MessageID {
	t.Helper()
	u, err := h.queue.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return []byte("Received: here\r\n") })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := u.Write([]byte("Subject: x\r\n\r\nhello\r\n")); err != nil {
		t.Fatal(err)
	}
	id, err := u.Commit(intake.Submission{
		Envelope: mail.Envelope{
			From:       mail.Address{Local: "a", Domain: "from.example"},
			Recipients: []mail.Recipient{{Address: mail.Address{Local: "r1", Domain: domain}}, {Address: mail.Address{Local: "r2", Domain: domain}}},
		},
		Client: event.Client{IP: "192.0.2.1"}, HeaderID: "<run-1@bench.example>", Subject: "x",
	})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestStatusAndDigest(t *testing.T) {
	h := open(t)
	h.submit(t, "to.example")
	s, err := h.client.Call(t.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Nodes) != 1 || s.Nodes[0].Name != "n1" || !s.Nodes[0].Alive || len(s.Shards) != 2 {
		t.Fatalf("Status() = %+v, want the live node n1 and 2 shards", s)
	}
	if s.Shards[0].Leader != "n1" || len(s.Shards[0].Replicas) != 1 || s.Shards[0].Queued+s.Shards[1].Queued != 1 {
		t.Fatalf("Status().Shards = %+v, want leader n1, 1 replica and 1 queued message in total", s.Shards)
	}
	d, err := h.client.Call(t.Context(), api.ProcClusterDigest, api.DigestRequest{Deep: true})
	if err != nil {
		t.Fatal(err)
	}
	if !d.Equal() || len(d.Shards) != 2 || len(d.Shards[0].Replicas[0].SHA256) != 2*sha256.Size {
		t.Fatalf("Digest() = %+v, want 2 shards with equal SHA-256 digests", d)
	}
}

func TestQueue(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	one := h.submit(t, "one.example")
	wait(t, func() bool { return time.Now().After(one.Time().Add(2 * time.Millisecond)) }) // ids sort by time
	two := h.submit(t, "two.example")
	totals, err := h.client.Call(ctx, api.ProcQueueCount, api.CountRequest{})
	if err != nil || totals.Total != 2 {
		t.Fatalf("Count() = %+v, %v, want a total of 2", totals, err)
	}
	chosen, err := h.client.Call(ctx, api.ProcQueueCount, api.CountRequest{Domain: "two.example", GroupBy: "domain"})
	if err != nil || chosen.Total != 1 || chosen.Due != 1 || len(chosen.Ages.Groups) != 1 || chosen.Ages.Recipients[0] != 2 {
		t.Fatalf("Count(two.example) = %+v, %v, want 1 due message with 2 recipients", chosen, err)
	}
	if all, err := h.client.Call(ctx, api.ProcQueueCount, api.CountRequest{GroupBy: "domain", Limit: 1}); err != nil ||
		len(all.Ages.Groups) != 1 || all.Ages.Omitted != 1 || all.Ages.Recipients[0] != 4 {
		t.Fatalf("Count(by domain, limit 1) = %+v, %v, want 1 group, 1 left out and 4 recipients", all, err)
	}
	page, err := h.client.Call(ctx, api.ProcQueueList, api.ListRequest{Limit: 1})
	if err != nil || len(page.Messages) != 1 || page.Messages[0].ID != one || page.Cursor == "" {
		t.Fatalf("List(limit 1) = %+v, %v, want the first message and a cursor", page, err)
	}
	page, err = h.client.Call(ctx, api.ProcQueueList, api.ListRequest{Cursor: page.Cursor})
	if err != nil || len(page.Messages) != 1 || page.Messages[0].ID != two || page.Cursor != "" {
		t.Fatalf("List(cursor) = %+v, %v, want the second message and no cursor", page, err)
	}
	m := page.Messages[0]
	if m.State != "due" || m.From != "a@from.example" || m.Client != "192.0.2.1" || len(m.Recipients) != 2 ||
		m.Recipients[1].Address != "r2@two.example" || m.Recipients[1].State != "pending" {
		t.Fatalf("listed message = %+v, want it due, with the submitted sender, client and recipients", m)
	}
	n, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, Domain: "two.example", By: "somebody", Reason: "a test"})
	if err != nil || n.Changed != 1 {
		t.Fatalf("ApplyAction(hold) = %+v, %v, want 1", n, err)
	}
	show, err := h.client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: two})
	if err != nil || show.Message == nil || show.Message.State != "held" || len(show.History) != 2 {
		t.Fatalf("Show() = %+v, %v, want a held message with 2 events", show, err)
	}
	// The socket's peer credentials identify the real user.
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if held := show.History[1]; held.Event != "held" || held.Reason != "a test" || held.By != "somebody ("+me.Username+")" {
		t.Fatalf("event = %+v, want a hold with the reason, the claimed name and the real user", held)
	}
	if n, err := h.client.Change(ctx, api.ProcQueueAction,
		api.ActionRequest{Action: api.ActionRemove, ID: one, By: me.Username}); err != nil || n.Changed != 1 {
		t.Fatalf("ApplyAction(remove) = %+v, %v, want 1", n, err)
	}
	show, err = h.client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: one})
	if err != nil || show.Message != nil || show.History[1].By != me.Username {
		t.Fatalf("Show(removed message) = %+v, %v, want only its history, naming the current user", show, err)
	}
}

// A bulk bounce reports the messages that it skipped because a delivery is in progress.
func TestBulkBounceReportsSkippedMessages(t *testing.T) {
	h := open(t)
	one, two := h.submit(t, "one.example"), h.submit(t, "two.example")
	h.bounce = func(id mail.MessageID) error {
		if id == two {
			return fmt.Errorf("%w: %s is being tried", queue.ErrRefused, id)
		}
		return nil
	}
	done, err := h.client.Change(t.Context(), api.ProcQueueBounce, api.BounceRequest{All: true, By: "somebody"})
	if !errors.Is(err, api.ErrRefused) || done.Changed != 1 || len(done.Skipped) != 1 ||
		len(done.BounceErrors) != 1 || !strings.Contains(done.BounceErrors[0], string(two)+" is being tried") {
		t.Errorf("Bounce(all) = %+v, %v, want %s bounced and %s reported as refused", done, err, one, two)
	}
}

func TestInvalidRequestsAreRejected(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	unknown := mail.NewMessageID(time.Now(), 1, [5]byte{1})
	_, err := h.client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: unknown})
	if err == nil || errors.Is(err, api.ErrNoQuorum) || !strings.Contains(err.Error(), "no such message") {
		t.Errorf("Show(unknown ID) = %v, want a no such message error", err)
	}
	if _, err := h.client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: "x"}); err == nil {
		t.Error("Show(malformed ID) succeeded, want an error")
	}
	if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, By: "me"}); err == nil {
		t.Error("ApplyAction(remove) without a selection succeeded, want an error")
	}
	if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: "explode", ID: unknown, By: "me"}); err == nil {
		t.Error("ApplyAction(unknown action) succeeded, want an error")
	}
	if _, err := h.client.Change(ctx, api.ProcClusterDrain, api.DrainRequest{Node: "n9"}); err == nil || errors.Is(err, api.ErrNoQuorum) {
		t.Errorf("Drain(unknown node) = %v, want an error other than ErrNoMajority", err)
	}
	if _, err := api.DialSocket(h.socket+"x").Call(ctx, api.ProcQueueCount, api.CountRequest{}); err == nil || errors.Is(err, api.ErrNoQuorum) {
		t.Errorf("Count() on a missing socket = %v, want an error other than ErrNoMajority", err)
	}
}

// A mistyped key must not widen the selection of an action.
func TestUnknownKeysAreRefused(t *testing.T) {
	h := open(t)
	h.submit(t, "to.example")
	local := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.socket)
	}}}
	defer local.CloseIdleConnections()
	for body, status := range map[string]int{
		`{"act":"remove","domian":"to.example","by":"me"}`: http.StatusBadRequest,
		`{"act":"hold","domain":"to.example","by":"me"}`:   http.StatusOK,
	} {
		for _, kind := range []string{"application/json", "application/json; charset=utf-8"} {
			res, err := local.Post("http://node/v1/QueueAct", kind, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			if res.StatusCode != status {
				t.Errorf("POST %s as %s = %s, want %d", body, kind, res.Status, status)
			}
		}
	}
}

func TestDrainReachesTheNode(t *testing.T) {
	h := open(t)
	if _, err := h.client.Change(t.Context(), api.ProcClusterDrain, api.DrainRequest{Node: "n1"}); err != nil {
		t.Fatal(err)
	}
	<-h.drained
	if done, err := h.client.Change(t.Context(), api.ProcClusterDrain, api.DrainRequest{Node: "n1"}); err != nil || done.Matched != 1 || done.Changed != 0 {
		t.Errorf("second StartDrain() = %+v, %v, want no change", done, err)
	}
}

func TestSocketHasGroupModeAndIsNotStolen(t *testing.T) {
	h := open(t)
	info, err := os.Stat(h.socket)
	if err != nil || info.Mode().Perm() != 0o660 {
		t.Fatalf("socket mode = %v, %v, want 0660", info.Mode(), err)
	}
	if _, err := listenSocket(h.socket); err == nil {
		t.Fatal("listenSocket replaced a socket that is in use")
	}
}

// deliver claims a message and records outcomes of its two recipients.
func (h *testNode) deliver(t *testing.T, id mail.MessageID) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	claimed := make(chan error, 1)
	err := h.queue.RunLeaders(ctx, func(ctx context.Context, o *leader.Leader) {
		if o.Shard() != id.Shard() {
			<-ctx.Done()
			return
		}
		c, err := o.Claim(ctx, id, []uint32{0, 1})
		if err == nil {
			err = h.queue.CommitOutcome(ctx, queue.Outcome{ID: id, Events: []event.Event{
				&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number, Node: "n1", Host: "mx.example",
					Reply: mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "Ok"}, Duration: 5 * time.Millisecond}},
				&event.Deferred{Recipients: []uint32{1}, Attempt: event.Attempt{Number: c.Number, Node: "n1"}, Error: event.ErrorRecipient,
					Due: time.Now().Add(time.Hour)},
			}})
		}
		claimed <- err
		cancel()
	})
	if err := errors.Join(err, <-claimed); err != nil {
		t.Fatal(err)
	}
}

// The stream has one event per recipient, and continues with new events when following.
func TestEvents(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	first := h.submit(t, "to.example")
	h.deliver(t, first)
	var lines []string
	send := func(e *api.Event) error {
		line := fmt.Sprintf("%s %s %s", e.Event, e.Recipient, e.Node)
		if e.AttemptDetails != nil {
			line += " " + e.Reply + e.Error
		}
		if e.Acceptance != nil {
			line += " " + e.HeaderID
		}
		lines = append(lines, line)
		return nil
	}
	if err := h.client.Events(ctx, api.EventsRequest{}, send); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"accepted  n1 <run-1@bench.example>",
		"claimed r1@to.example n1", "claimed r2@to.example n1",
		"delivered r1@to.example n1 250 2.0.0 Ok",
		"deferred r2@to.example n1 recipient",
	}
	if fmt.Sprintf("%q", lines) != fmt.Sprintf("%q", want) {
		t.Fatalf("Events() = %q, want %q", lines, want)
	}
	errStop := errors.New("enough")
	acted := false
	err := h.client.Events(ctx, api.EventsRequest{Follow: true}, func(e *api.Event) error {
		if e.Event == "deferred" && !acted {
			acted = true
			if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: first, By: "me"}); err != nil {
				return err
			}
		}
		if e.Event == "held" {
			return errStop
		}
		return nil
	})
	if !errors.Is(err, errStop) {
		t.Fatalf("Events(follow) = %v, want it to deliver the new held event", err)
	}
}
