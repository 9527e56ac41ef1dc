package sink

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func start(t *testing.T, o Options) *Sink {
	t.Helper()
	o.Listen = "127.0.0.1:0"
	s, err := Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s
}

func dial(t *testing.T, s *Sink) (net.Conn, *bufio.Reader) {
	t.Helper()
	nc, err := net.Dial("tcp", s.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(time.Minute))
	return nc, bufio.NewReader(nc)
}

// exchange sends text and returns the codes of the given number of replies.
func exchange(t *testing.T, nc net.Conn, r *bufio.Reader, text string, replies int) string {
	t.Helper()
	if _, err := io.WriteString(nc, text); err != nil {
		t.Fatal(err)
	}
	var codes []string
	for len(codes) < replies {
		line, err := r.ReadString('\n')
		if err != nil {
			t.Fatalf("after %q: %v", codes, err)
		}
		if line[3] == ' ' {
			codes = append(codes, line[:3])
		}
	}
	return strings.Join(codes, " ")
}

const pipelined = "MAIL FROM:<a@b.c>\r\nRCPT TO:<r1@x.example>\r\nRCPT TO:<r2@x.example> NOTIFY=NEVER\r\nDATA\r\n"

func TestCopiesAreCounted(t *testing.T) {
	s := start(t, Options{})
	nc, r := dial(t, s)
	if got := exchange(t, nc, r, "EHLO me\r\n", 2); got != "220 250" {
		t.Fatalf("replies to EHLO = %s, want 220 250", got)
	}
	for range 2 {
		if got := exchange(t, nc, r, pipelined, 4); got != "250 250 250 354" {
			t.Fatalf("replies to the envelope = %s, want 250 250 250 354", got)
		}
		// An ID in the body, after a stuffed dot, is ignored.
		if got := exchange(t, nc, r, "Subject: x\r\nx-BENCH-id: run-7\r\n\r\n..\r\nX-Bench-ID: run-8\r\n.\r\n", 1); got != "250" {
			t.Fatalf("reply to the final dot = %s, want 250", got)
		}
	}
	if got := exchange(t, nc, r, "MAIL FROM:<>\r\nRCPT TO:<r1@x.example>\r\nBDAT 25\r\nX-Bench-ID: elsewhere\r\n\r\nBDAT 3 LAST\r\nx\r\n",
		4); got != "250 250 250 250" {
		t.Fatalf("replies to the BDAT transaction = %s, want 250 250 250 250", got)
	}
	if got := exchange(t, nc, r, pipelined+"no id\r\n\r\n.\r\n", 5); got != "250 250 250 354 250" {
		t.Fatalf("replies to a message without an ID = %s, want 250 250 250 354 250", got)
	}
	seen := map[string]int{}
	s.Each(func(v Arrival) error {
		seen[v.ID+" "+v.Recipient] = v.Copies
		return nil
	})
	want := map[string]int{"run-7 r1@x.example": 2, "run-7 r2@x.example": 2, "elsewhere r1@x.example": 1}
	if fmt.Sprint(seen) != fmt.Sprint(want) {
		t.Fatalf("seen %v, want %v", seen, want)
	}
	if st := s.Stats(); st.Messages != 3 || st.Recipients != 3 || st.Copies != 5 || st.WithoutID != 1 {
		t.Fatalf("Stats() = %+v, want 3 messages, 3 recipients, 5 copies and 1 foreign", st)
	}
}

func TestModeAppliesOnlyToItsSender(t *testing.T) {
	s := start(t, Options{Mode: Mode{Action: Defer, Stage: AtRcpt, Sender: "large@x.example"}})
	nc, r := dial(t, s)
	exchange(t, nc, r, "EHLO me\r\n", 2)
	for sender, want := range map[string]string{"large@x.example": "250 451", "not-large@x.example": "250 250", "": "250 250"} {
		if got := exchange(t, nc, r, "MAIL FROM:<"+sender+"> SIZE=1\r\nRCPT TO:<a@y.example>\r\n", 2); got != want {
			t.Errorf("replies for <%s> = %s, want %s", sender, got, want)
		}
	}
}

func TestErrorsAndUnknownRecipient(t *testing.T) {
	s := start(t, Options{Mode: Mode{ErrorPercent: 100, Unknown: "gone@x"}})
	nc, r := dial(t, s)
	got := exchange(t, nc, r, "HELO c\r\nMAIL FROM:<a@x>\r\nRCPT TO:<gone@x>\r\nRCPT TO:<b@x>\r\nDATA\r\n\r\n.\r\n", 7)
	if stats := s.Stats(); got != "220 250 250 550 250 354 451" || stats.Rejected != 1 || stats.Deferred != 1 {
		t.Errorf("the replies are %s, and the counters %+v", got, stats)
	}
}

func TestModesAtRunTime(t *testing.T) {
	s := start(t, Options{})
	control := httptest.NewTestServer(t, s.Control()).Client()
	post := func(mode string, status int) {
		t.Helper()
		res, err := control.Post("http://sink/mode", "application/json", strings.NewReader(mode))
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != status {
			t.Fatalf("POST /mode %s = %s, want %d", mode, res.Status, status)
		}
	}
	nc, r := dial(t, s)
	exchange(t, nc, r, "EHLO me\r\n", 2)
	message := pipelined + "X-Bench-ID: a-1\r\n\r\n.\r\n"
	for _, c := range []struct{ mode, codes string }{
		{`{"action":"defer"}`, "250 250 250 354 451"},
		{`{"action":"defer","stage":"rcpt"}`, "250 451 451 503"},
		{`{"action":"reject"}`, "250 250 250 354 554"},
		{`{"action":"accept","drop_every":1}`, "250 250 250 354 250"},
		{`{"action":"accept","delay":"1ms"}`, "250 250 250 354 250"},
	} {
		post(c.mode, http.StatusOK)
		text := message
		if strings.HasSuffix(c.codes, "503") {
			text = pipelined
		}
		if got := exchange(t, nc, r, text, len(strings.Fields(c.codes))); got != c.codes {
			t.Fatalf("replies in mode %s = %s, want %s", c.mode, got, c.codes)
		}
	}
	if st := s.Stats(); st.Messages != 1 || st.Dropped != 1 || st.Deferred != 3 || st.Rejected != 1 {
		t.Fatalf("Stats() = %+v, want 1 message, 1 dropped, 3 deferred and 1 rejected", st)
	}
	post(`{"action":"sleep"}`, http.StatusBadRequest)
	post(`{"aktion":"defer"}`, http.StatusBadRequest)

	post(`{"action":"close","count":true}`, http.StatusOK)
	exchange(t, nc, r, message, 4)
	if _, err := r.ReadByte(); err == nil {
		t.Fatal("got a reply in Close mode, want a closed connection")
	}
	if st := s.Stats(); st.Copies != 4 || st.Closed != 1 {
		t.Fatalf("Stats() = %+v, want 4 copies and 1 closed", st)
	}
}

func TestSilentAndRefuse(t *testing.T) {
	s := start(t, Options{Mode: Mode{Action: Silent}})
	held, r := dial(t, s)
	held.SetDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := r.ReadByte(); err == nil {
		t.Fatal("the sink sent a greeting in Silent mode")
	}
	if err := s.SetMode(Mode{Action: Refuse}); err != nil {
		t.Fatal(err)
	}
	held.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := r.ReadByte(); err == nil {
		t.Fatal("the sink kept a connection open in Refuse mode")
	}
	if nc, err := net.Dial("tcp", s.Address()); err == nil {
		nc.Close()
		t.Fatal("the sink accepted a connection in Refuse mode")
	}
	if err := s.SetMode(Mode{}); err != nil {
		t.Fatal(err)
	}
	nc, r := dial(t, s)
	if got := exchange(t, nc, r, "NOOP\r\n", 2); got != "220 250" {
		t.Fatalf("replies after leaving Refuse mode = %s, want 220 250", got)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	y := newTally(3)
	for i := range 10 {
		y.count(fmt.Sprintf("r-%d", i), "n1", []string{"a@b"}, 1)
	}
	y.count("r-0", "n2", []string{"a@b"}, 1)
	if st := y.snapshot(); st.Overflow != 7 || st.Recipients != 3 || st.Copies != 4 {
		t.Fatalf("stats = %+v, want 7 overflows, 3 recipients and 4 copies", st)
	}
	z := newTally(3)
	for i := range 10 {
		z.count(fmt.Sprintf("id%d", i), "n1", []string{fmt.Sprintf("u%d@b", i)}, 1)
	}
	if len(z.list) > 4 || len(z.deliveries) > 4 || z.snapshot().Overflow == 0 {
		t.Fatalf("the tally has %d names and %d pairs, want at most 4 each and an overflow", len(z.list), len(z.deliveries))
	}
}

func TestWriteToEmitsStatsAndDeliveries(t *testing.T) {
	y := &Sink{tally: newTally(10)}
	y.tally.count("r-1", "n1", []string{"a@b"}, 5)
	var b strings.Builder
	if _, err := y.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	var first, second Line
	if len(lines) != 2 || json.Unmarshal([]byte(lines[0]), &first) != nil || json.Unmarshal([]byte(lines[1]), &second) != nil {
		t.Fatalf("WriteTo wrote %q, want 2 JSON lines", lines)
	}
	if first.Sink.Bytes != 5 || second.ID != "r-1" || second.Helo != "n1" || second.Copies != 1 || time.Since(second.First) > time.Minute {
		t.Fatalf("WriteTo wrote %q, want 5 bytes and one recent copy of r-1 from n1", lines)
	}
}
