package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// binary is the program, built once for all tests of this package.
var binary string

func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() { // no test needs the binary
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "quorumta")
	if err != nil {
		panic(err)
	}
	if binary, err = testenv.FindOrBuildBinary(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	status := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(status)
}

// mailbox is a next hop that stores the messages it receives. It rejects "nobody" and defers "later".
type mailbox struct{ server smtptest.NextHop }

// countOccurrences returns how often text occurs in the received messages.
func (m *mailbox) countOccurrences(text string) int {
	n := 0
	for _, got := range m.server.Messages() {
		n += strings.Count(got.Content, text)
	}
	return n
}

func (m *mailbox) run(t *testing.T) string {
	t.Helper()
	m.server.Domain = "last.example"
	m.server.OnRcpt = func(_ smtptest.Message, to string) error {
		switch {
		case strings.HasPrefix(to, "nobody"):
			return smtptest.ReplyError("550 5.1.1 no such mailbox")
		case strings.HasPrefix(to, "later"):
			return smtptest.ReplyError("451 4.2.0 busy")
		}
		return nil
	}
	return m.server.Start(t)
}

// apiCluster is a running cluster with the HTTP API and two applications.
type apiCluster struct {
	t       *testing.T
	cluster *harness.Cluster
	mailbox
	// urls holds the API URL of each node, and keys the API key of each application.
	urls []string
	keys map[string]string
}

// startAPICluster starts a cluster. more is appended to its api section.
func startAPICluster(t *testing.T, nodes int, more string) *apiCluster {
	t.Helper()
	return startAPIClusterWith(t, nodes, more, "")
}

// startAPIClusterWith is like startAPICluster, with additional configuration sections, in which @WEB stands for an
// address of each node. replace holds pairs of old and new text for the rest of the configuration.
func startAPIClusterWith(t *testing.T, nodes int, more, sections string, replace ...string) *apiCluster {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	h := &apiCluster{t: t, keys: map[string]string{}}
	file := filepath.Join(t.TempDir(), "keys")
	for _, name := range []string{"shop", "crm"} {
		key, err := exec.CommandContext(t.Context(), binary, "api", "key", name, "--add", file).Output()
		if err != nil {
			t.Fatal(err)
		}
		h.keys[name] = strings.TrimSpace(string(key))
	}
	dir := filepath.Join(t.TempDir(), "cluster")
	c, err := harness.NewCluster(t.Context(), harness.ClusterOptions{
		Binary: binary, Dir: dir, Nodes: nodes, Smarthost: h.run(t),
		Edit: func(_ string, config []byte) []byte {
			address := harness.SpareAddress(config)
			h.urls = append(h.urls, "http://"+address)
			config = bytes.Replace(config, []byte("F 2h 15m"), []byte("F 2h 1s"), 1)
			config = []byte(strings.NewReplacer(replace...).Replace(string(config)))
			own := strings.Replace(sections, "@WEB", testenv.ReserveAddress(t).String(), 1)
			return fmt.Appendf(config, "api: {listen: %q, tls: off, keys: %s%s}\n%s", address, file, more, own)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	h.cluster = c
	t.Cleanup(func() {
		c.Close()
		if t.Failed() {
			logs, _ := filepath.Glob(filepath.Join(dir, "*", "log.txt"))
			for _, name := range logs {
				text, _ := os.ReadFile(name)
				t.Logf("%s: %s", name, text[max(len(text)-4000, 0):])
			}
		}
	})
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return h
}

// apiResponse is the HTTP response to an API call.
type apiResponse struct {
	status int
	body   []byte
	header http.Header
}

// request calls an API method on a node. An error means that there was no response.
func (h *apiCluster) request(ctx context.Context, node int, application, method, body string) (a apiResponse, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, h.urls[node]+"/v1/"+method, strings.NewReader(body))
	if err != nil {
		return a, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+h.keys[application])
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		return a, err
	}
	defer got.Body.Close()
	a.status, a.header = got.StatusCode, got.Header
	a.body, err = io.ReadAll(got.Body)
	return a, err
}

// must calls an API method, requires it to succeed, and decodes its response.
func must[A any](h *apiCluster, application, method, body string) A {
	h.t.Helper()
	var out A
	a, err := h.request(h.t.Context(), 0, application, method, body)
	if err != nil || a.status != http.StatusOK {
		h.t.Fatalf("%s %s = %d %s, %v; want status 200", method, body, a.status, a.body, err)
	}
	if err := json.Unmarshal(a.body, &out); err != nil {
		h.t.Fatalf("cannot decode response %s: %v", a.body, err)
	}
	return out
}

// expectStatus calls an API method and checks the response's status and that its body contains words.
func (h *apiCluster) expectStatus(application, method, body string, status int, words ...string) apiResponse {
	h.t.Helper()
	a, err := h.request(h.t.Context(), 0, application, method, body)
	if err != nil || a.status != status {
		h.t.Errorf("%s %s = %d %s, %v; want status %d", method, body, a.status, a.body, err, status)
	}
	for _, w := range words {
		if !strings.Contains(string(a.body), w) {
			h.t.Errorf("%s %s = %s, want it to contain %q", method, body, a.body, w)
		}
	}
	return a
}

// waitFor polls until the condition is true, and fails the test after two minutes.
func waitFor(t *testing.T, desc string, so func() bool) {
	t.Helper()
	testenv.PollEvery(t, 50*time.Millisecond, 2*time.Minute, desc, so)
}

type sent struct {
	ID         string   `json:"id"`
	Repeated   bool     `json:"repeated"`
	Suppressed []string `json:"suppressed"`
}

type event struct {
	EventID   string            `json:"event_id"`
	Event     string            `json:"event"`
	ID        string            `json:"id"`
	Recipient string            `json:"recipient"`
	Reply     string            `json:"reply"`
	Tags      map[string]string `json:"tags"`
}

const invoice = `{"key":"invoice-2217","from":"Shop <billing@shop.example>","to":["maria@campus.example"],"subject":"Invoice 2217","text":"Hello\n","attachments":[{"name":"a.pdf","type":"application/pdf","data":"JVBERg=="}],"tags":{"order":"77"}}`

// TestApplicationSendsAndTracksMail exercises a typical application's use of the API.
func TestApplicationSendsAndTracksMail(t *testing.T) {
	h := startAPICluster(t, 1, ", suppress: 90d")
	first := must[sent](h, "shop", "MessageSend", invoice)
	if again := must[sent](h, "shop", "MessageSend", invoice); first.Repeated || first.ID == "" || !again.Repeated || again.ID != first.ID {
		t.Errorf("MessageSend twice = %+v, then %+v; want the same ID, marked as repeated the second time", first, again)
	}
	h.expectStatus("shop", "MessageSend", strings.Replace(invoice, "Hello", "Bye", 1), http.StatusConflict, `"already_exists"`, first.ID)
	if other := must[sent](h, "crm", "MessageSend", invoice); other.Repeated || other.ID == first.ID {
		t.Errorf("MessageSend by another application with the same key = %+v, want a new message", other)
	}
	waitFor(t, "both are delivered", func() bool { return h.countOccurrences("Subject: Invoice 2217\r\n") == 2 })
	if h.countOccurrences("Content-Disposition: attachment; filename=a.pdf") != 2 {
		t.Errorf("delivered %+v, want two messages with the attachment", h.server.Messages())
	}
	h.checkEvents(first.ID)
	h.checkShowAndSearch(first.ID)
	h.checkInvalidRequests(first.ID)
	h.checkSuppressions()
	h.checkRawMessage()
}

// checkEvents pages through the application's events one at a time.
func (h *apiCluster) checkEvents(id string) {
	h.t.Helper()
	var cursor string
	var seen []string
	for {
		next := must[struct {
			Events []event `json:"events"`
			Cursor string  `json:"cursor"`
		}](h, "shop", "MessageEvents", fmt.Sprintf(`{"cursor":%q,"limit":1,"wait_seconds":1}`, cursor))
		cursor = next.Cursor
		if len(next.Events) == 0 {
			break
		}
		for _, e := range next.Events {
			if e.ID != id || e.EventID == "" || e.Tags["order"] != "77" {
				h.t.Errorf("event = %+v, want the message's ID, an event ID and tag order=77", e)
			}
			seen = append(seen, e.Event)
		}
	}
	if !slices.Equal(seen, []string{"accepted", "claimed", "delivered"}) {
		h.t.Errorf("events = %q, want accepted, claimed, delivered", seen)
	}
}

// checkShowAndSearch checks that only the sending application can find the message.
func (h *apiCluster) checkShowAndSearch(id string) {
	h.t.Helper()
	type shown struct {
		Message struct {
			State      string `json:"state"`
			Recipients []struct {
				Address, State string
			} `json:"recipients"`
		} `json:"message"`
	}
	m := must[shown](h, "shop", "MessageShow", `{"id":"`+id+`"}`).Message
	if m.State != "ended" || len(m.Recipients) != 1 || m.Recipients[0].State != "delivered" {
		h.t.Errorf("MessageShow = %+v, want ended with one delivered recipient", m)
	}
	h.expectStatus("crm", "MessageShow", `{"id":"`+id+`"}`, http.StatusNotFound)
	type found struct {
		Messages []struct {
			ID string `json:"id"`
		} `json:"messages"`
	}
	if f := must[found](h, "shop", "MessageSearch", `{"query":"maria@campus.example"}`); len(f.Messages) != 1 || f.Messages[0].ID != id {
		h.t.Errorf("MessageSearch = %+v, want only the sent message", f)
	}
	h.expectStatus("shop", "MessageSearch", `{"query":"frm:maria"}`, http.StatusBadRequest, "frm")
}

// checkInvalidRequests checks that invalid requests are rejected with an error that names the field.
func (h *apiCluster) checkInvalidRequests(id string) {
	h.t.Helper()
	h.keys["stranger"] = "qk1.nonsense"
	h.expectStatus("stranger", "MessageShow", `{"id":"`+id+`"}`, http.StatusUnauthorized, "unauthenticated")
	for body, words := range map[string]string{
		`{"from":"a@x.example","to":["b@y.example","maria"],"text":"x"}`:                                 "to[1]: the address has no domain",
		`{"from":"a@x.example","to":["b@y.example"],"text":"x","subjct":"x"}`:                            "subjct",
		`{"from":"a@x.example","to":[],"text":"x"}`:                                                      "to: at least one recipient is required",
		`{"from":"a@x.example","to":["b@y.example"]}`:                                                    "empty",
		`{"from":"a@x.example","to":["b@y.example"],"text":"x","headers":{"Bcc":"c@y.example"}}`:         "headers.Bcc",
		`{"from":"a@x.example","to":["b@y.example"],"text":"x","headers":{"X":"1\r\nBcc: c@y.example"}}`: "headers.X",
		`{"from":"a@x.example","to":["b@y.example"],"text":"x","raw":"eA=="}`:                            "which holds the complete message",
		`{"from":"a@x.example","to":["b@y.example"],"raw":"eDogeA0KDQphDWINCg=="}`:                       "CR",
	} {
		h.expectStatus("shop", "MessageSend", body, http.StatusBadRequest, "invalid_argument", words)
	}
	h.expectStatus("shop", "MessageEvents", `{"cursor":"x"}`, http.StatusBadRequest, "cursor")
	h.expectStatus("shop", "MessageEvents", `{"cursor":"1.5.1.1"}`, http.StatusBadRequest, "out_of_range")
}

// checkSuppressions covers a manual suppression and one caused by a bounce.
func (h *apiCluster) checkSuppressions() {
	h.t.Helper()
	must[struct{}](h, "shop", "SuppressionAdd", `{"address":"Max@y.example","why":"has asked for it"}`)
	both := must[sent](h, "shop", "MessageSend", `{"from":"a@x.example","to":["max@Y.example","b@y.example"],"text":"x"}`)
	if both.ID == "" || !slices.Equal(both.Suppressed, []string{"max@y.example"}) {
		h.t.Errorf("MessageSend = %+v, want an ID and max@y.example suppressed", both)
	}
	const toMax = `{"from":"a@x.example","to":["max@y.example"],"text":"x"}`
	h.expectStatus("shop", "MessageSend", toMax, http.StatusBadRequest, "failed_precondition", "suppressed")
	waitFor(h.t, "a search lists both requests that left the recipient out", func() bool {
		out, err := h.cluster.Nodes[0].Command(h.t.Context(), "search", "is:suppressed", "to:max@y.example", "app:shop")
		return err == nil && strings.Count(string(out), "(suppressed)") == 2
	})
	if out, err := h.cluster.Nodes[0].Command(h.t.Context(), "queue", "show", both.ID); !strings.Contains(string(out), "suppressed: max@y.example") {
		h.t.Errorf("queue show does not name the suppressed recipient (error %v):\n%s", err, out)
	}
	must[sent](h, "crm", "MessageSend", toMax)
	must[struct{}](h, "shop", "SuppressionEnd", `{"address":"max@y.example"}`)
	must[sent](h, "shop", "MessageSend", toMax)
	must[sent](h, "shop", "MessageSend", `{"from":"a@x.example","to":["nobody@y.example"],"text":"x"}`)
	type list struct {
		Suppressions []struct {
			Address, Why string
			EventID      string `json:"event_id"`
		}
	}
	waitFor(h.t, "nobody is suppressed", func() bool {
		l := must[list](h, "shop", "SuppressionList", `{}`).Suppressions
		return len(l) == 1 && l[0].Address == "nobody@y.example" && strings.Contains(l[0].Why, "no such mailbox") && l[0].EventID != ""
	})
}

// checkRawMessage checks that a raw message gets its missing headers and loses its Bcc.
func (h *apiCluster) checkRawMessage() {
	h.t.Helper()
	raw, _ := json.Marshal([]byte("From: a@x.example\nTo: b@y.example\nBcc: c@y.example\nSubject: as it is\n\n.dots\n..\n"))
	must[sent](h, "shop", "MessageSend", `{"from":"a@x.example","to":["b@y.example"],"bcc":["c@y.example"],"raw":`+string(raw)+`}`)
	waitFor(h.t, "raw mail arrives", func() bool { return h.countOccurrences("Subject: as it is\r\n") > 0 })
	messages := h.server.Messages()
	text := messages[len(messages)-1].Content
	if strings.Contains(text, "Bcc") || !strings.Contains(text, "\r\nMessage-ID: <") || !strings.Contains(text, "\r\n\r\n.dots\r\n..\r\n") {
		h.t.Errorf("delivered text = %q, want no Bcc, a Message-ID and intact dots", text)
	}
}

// receiver is an application's webhook endpoint. It rejects as many requests as fails specifies.
type receiver struct {
	mu     sync.Mutex
	got    []event
	fails  int
	signed int
}

// ServeHTTP implements http.Handler.
func (r *receiver) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fails > 0 {
		r.fails--
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	var e event
	_ = json.NewDecoder(q.Body).Decode(&e)
	if q.Header.Get("webhook-id") == e.EventID && q.Header.Get("webhook-timestamp") != "" && strings.HasPrefix(q.Header.Get("webhook-signature"), "v1,") {
		r.signed++
	}
	r.got = append(r.got, e)
}

// eventsFor returns a message's distinct events and the highest number of times that one was posted. A
// failover may repeat some.
func (r *receiver) eventsFor(id string) (names []string, limit int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := map[string]int{}
	for _, e := range r.got {
		if e.ID != id {
			continue
		}
		if times[e.EventID]++; times[e.EventID] == 1 {
			names = append(names, e.Event)
		}
		limit = max(limit, times[e.EventID])
	}
	return names, limit
}

// has reports whether exactly these events have arrived for a message, in any order.
func (r *receiver) has(id string, want ...string) bool {
	names, _ := r.eventsFor(id)
	return slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(want)))
}

// TestWebhooksSurviveErrorsAndFailover checks that events are retried after errors and still posted after the
// posting node dies. Every node shows the attempts, and the state of a quota.
func TestWebhooksSurviveErrorsAndFailover(t *testing.T) {
	r := &receiver{fails: 2}
	server := httptest.NewTLSServer(r)
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	h := startAPIClusterWith(t, 3, ", webhooks: {allow: loopback, ca: "+ca+"}", limitedApplications)
	waitFor(t, "each node leads a shard", func() bool { // until then leadership moves, and the posting node with it
		var s harness.ClusterStatus
		if err := h.cluster.Query(t.Context(), &s, "cluster", "status"); err != nil {
			return false
		}
		return !slices.ContainsFunc(h.cluster.Nodes, func(n *harness.Node) bool {
			return !slices.ContainsFunc(s.Shards, func(shard harness.ShardStatus) bool { return shard.Leader == n.Name })
		})
	})
	order := fmt.Sprintf(`{"name":"orders","url":%q,"events":["deferred","delivered","failed"]}`, server.URL+"/events?token=hush")
	waitFor(t, "the webhook is set", func() bool { // a node that has just started does not know the others yet
		a, err := h.request(t.Context(), 0, "shop", "WebhookSet", order)
		return err == nil && a.status == http.StatusOK && bytes.Contains(a.body, []byte(`"secret":"whsec_`))
	})
	h.expectStatus("shop", "WebhookSet", `{"name":"x","url":"http://x.example/"}`, http.StatusBadRequest, "https")
	h.expectStatus("shop", "WebhookSet", `{"name":"x","url":"https://x.example/","events":["sent"]}`, http.StatusBadRequest, "events[0]")
	waitFor(t, "mail is taken", func() bool {
		a, err := h.request(t.Context(), 0, "shop", "MessageSend", `{"key":"first","from":"a@x.example","to":["c@y.example"],"text":"x"}`)
		return err == nil && a.status == http.StatusOK
	})
	busy := must[sent](h, "shop", "MessageSend", `{"from":"a@x.example","to":["later@y.example","b@y.example"],"text":"x"}`)
	gone := must[sent](h, "shop", "MessageSend", `{"from":"a@x.example","to":["nobody@y.example"],"text":"x"}`)
	waitFor(t, "the failure is posted", func() bool { return r.has(gone.ID, "failed") })
	waitFor(t, "what was deferred is posted", func() bool { return r.has(busy.ID, "deferred", "delivered") })
	h.awaitOnEachNode(h.page("/app/shop"), "hush", "500 Internal Server Error", "200 OK", "Not posted")
	h.awaitOnEachNode(h.page("/app/shop"), "node are unknown")
	h.awaitOnEachNode(h.page("/app/crm"), "500 Internal Server Error", "has no webhook")
	h.checkQuotaState()
	posts := func() (node int) {
		var s harness.ClusterStatus
		if err := h.cluster.Query(t.Context(), &s, "cluster", "status"); err != nil {
			t.Fatal(err)
		}
		first := slices.MinFunc(s.Shards, func(a, b harness.ShardStatus) int { return a.ID - b.ID })
		return slices.IndexFunc(h.cluster.Nodes, func(n *harness.Node) bool { return n.Name == first.Leader })
	}
	h.cluster.Nodes[posts()].Kill()
	var later sent
	waitFor(t, "the others take mail", func() bool {
		for node := range h.urls {
			a, err := h.request(t.Context(), node, "shop", "MessageSend", `{"key":"later","from":"a@x.example","to":["c@y.example"],"text":"x"}`)
			if err == nil && a.status == http.StatusOK {
				return json.Unmarshal(a.body, &later) == nil
			}
		}
		return false
	})
	waitFor(t, "another node posts", func() bool { return r.has(later.ID, "delivered") })
	h.awaitOnEachNode(h.page("/app/shop"), "hush", "/message/"+later.ID, "The attempts of 1 node are unknown")
	if names, limit := r.eventsFor(busy.ID); len(names) != 2 || limit > 2 { // a failover may repeat an event once
		t.Errorf("events %q were posted up to %d times each, want 2 events at most twice", names, limit)
	}
	if r.signed != len(r.got) {
		t.Errorf("got %d posts with %d signed, want all signed", len(r.got), r.signed)
	}
}

// TestRetriedRequestsAreQueuedOnce retries every request on any node until it gets a response, while nodes are
// killed and restarted. Set SUBMISSIONS=1000 for a longer run.
func TestRetriedRequestsAreQueuedOnce(t *testing.T) {
	count, err := strconv.Atoi(os.Getenv("SUBMISSIONS"))
	if err != nil {
		count = 90
	}
	h := startAPICluster(t, 3, "")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	ids, again := make([]string, count), 0
	var mu sync.Mutex
	done := 0
	var sending sync.WaitGroup
	slots := make(chan struct{}, 6)
	submit := func(i int) {
		body := fmt.Sprintf(`{"key":"k%d","from":"a@x.example","to":["b@y.example"],"subject":"number %d.","text":"x"}`, i, i)
		for try := i; ctx.Err() == nil; try++ {
			// Some requests time out before the response arrives.
			attemptCtx, cancel := context.WithTimeout(ctx, time.Duration(5+rand.IntN(2000))*time.Millisecond)
			a, err := h.request(attemptCtx, try%3, "shop", "MessageSend", body)
			cancel()
			if err != nil || a.status == http.StatusServiceUnavailable || a.status == http.StatusTooManyRequests {
				time.Sleep(20 * time.Millisecond) // back off as a client would
				continue
			}
			var s sent
			if a.status != http.StatusOK || json.Unmarshal(a.body, &s) != nil {
				t.Errorf("request %d = %d %s, want 200 with JSON", i, a.status, a.body)
			}
			mu.Lock()
			defer mu.Unlock()
			ids[i], done = s.ID, done+1
			if s.Repeated {
				again++
			}
			return
		}
	}
	sending.Go(func() {
		var all sync.WaitGroup
		for i := range count {
			slots <- struct{}{}
			all.Go(func() { submit(i); <-slots })
		}
		all.Wait()
	})
	const kills = 4
	for k := range kills {
		waitFor(t, "it goes on", func() bool { mu.Lock(); defer mu.Unlock(); return done >= count*(k+1)/(kills+1) })
		victim := h.cluster.Nodes[k%3]
		victim.Kill()
		if err := victim.Start(); err != nil {
			t.Fatal(err)
		}
		if err := victim.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	sending.Wait()
	waitFor(t, "all are delivered", func() bool {
		var c harness.QueueCount
		return h.cluster.Query(ctx, &c, "queue", "count") == nil && c.Total == 0
	})
	accepted, inDoubt := map[string]int{}, map[string]bool{}
	var lines []byte
	waitFor(t, "every shard tells its history", func() bool {
		lines, err = h.cluster.Events(ctx)
		return err == nil
	})
	for line := range bytes.Lines(lines) {
		var e struct{ Event, ID, Subject string }
		if json.Unmarshal(line, &e) == nil && e.Event == "accepted" && strings.HasPrefix(e.Subject, "number ") {
			accepted[e.Subject]++
		}
		inDoubt[e.ID] = inDoubt[e.ID] || e.Event == "in_doubt"
	}
	copies := 0
	for i := range count {
		subject := fmt.Sprintf("number %d.", i)
		if accepted[subject] != 1 || ids[i] == "" {
			t.Errorf("%s was accepted %d times with ID %q, want once", subject, accepted[subject], ids[i])
		}
		n := h.countOccurrences("Subject: " + subject + "\r\n")
		copies += n
		if n == 0 || n > 1 && !inDoubt[ids[i]] { // a node that dies after the final dot leaves the delivery in doubt
			t.Errorf("%s was delivered %d times, want once", subject, n)
		}
	}
	t.Logf("%d submissions, %d heard that it was here before, %d copies", count, again, copies)
}
