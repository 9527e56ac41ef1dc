package verify

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail"
	"quorumta/policy"
)

// host is an in-memory next hop. Its reply to RCPT depends on the local part: "no…" is rejected, "later…" is
// deferred, "quota" and "listed" get rejections of the client, and "silent" gets no reply.
// At 192.0.2.9 it rejects the null sender.
type host struct {
	mu      sync.Mutex
	down    bool
	queried []string // the addresses received in RCPT
}

func (h *host) dial(_ context.Context, addr netip.AddrPort) (net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.down {
		return nil, errors.New("no way there")
	}
	client, server := net.Pipe()
	go h.serve(server, addr.Addr().String() == "192.0.2.9")
	return client, nil
}

func (h *host) serve(c net.Conn, strict bool) {
	defer func() { _ = c.Close() }()
	r := bufio.NewReader(c)
	reply := "220 hop.example"
	for {
		if _, err := io.WriteString(c, reply+"\r\n"); err != nil {
			return
		}
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), ":<")
		reply = "250 2.0.0 Ok"
		switch {
		case verb == "MAIL FROM" && (strict || rest != ">"):
			reply = "550 5.7.1 Nothing from nobody"
		case verb == "RCPT TO":
			h.mu.Lock()
			h.queried = append(h.queried, strings.TrimSuffix(rest, ">"))
			h.mu.Unlock()
			switch {
			case strings.HasPrefix(rest, "no"):
				reply = "550 5.1.1 Not here"
			case strings.HasPrefix(rest, "later"):
				reply = "450 4.2.0 Greylisted"
			case strings.HasPrefix(rest, "quota"):
				reply = "550 5.4.5 Daily sending quota exceeded"
			case strings.HasPrefix(rest, "listed"):
				reply = "554 5.7.1 Client host blocked using zen.spamhaus.org"
			case strings.HasPrefix(rest, "silent"):
				_, _ = io.Copy(io.Discard, r)
				return
			}
		case verb == "DATA":
			reply = "554 5.5.1 Nobody wants to send"
		}
	}
}

// seen returns the addresses queried since the last call.
func (h *host) seen() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	seen := h.queried
	h.queried = nil
	return seen
}

// hops returns a Verifier whose routers send corp.example and an alias to h, and deliver local.example locally.
func hops(t *testing.T, h *host) *Verifier {
	t.Helper()
	at := func(expr string) *policy.Condition {
		c, _ := compile(t, expr)
		return c
	}
	_, alias := compile(t, `"ann@corp.example"`)
	table, err := route.New(route.Options{Hostname: "relay.example", Routers: []route.Router{
		{Name: "alias", If: at(`rcpt.local == "alias"`), Redirect: &route.Redirect{Data: alias}},
		{Name: "corp", If: at(`rcpt.domain == "corp.example"`), Hosts: [][]string{{"192.0.2.1"}}},
		{Name: "strict", If: at(`rcpt.domain == "strict.example"`), Hosts: [][]string{{"192.0.2.9"}}},
		{Name: "local", If: at(`rcpt.domain == "local.example"`), Accept: "mailboxes"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	exchangers, err := route.New(route.Options{Routers: []route.Router{{Name: "any", Hosts: [][]string{{"192.0.2.2"}}}}})
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{
		Sites:  site.New(site.Options{SMTP: smtpclient.Options{Hostname: "relay.example"}, Dial: h.dial}),
		Router: func() *route.Table { return table }, MXRouter: exchangers,
	})
}

func facts(t *testing.T, rcpt string) *policy.Input {
	t.Helper()
	a, err := mail.ParseAddress(rcpt)
	if err != nil {
		t.Fatal(err)
	}
	return &policy.Input{Rcpt: a, Sender: a}
}

func TestRecipientCalloutsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{}
		hops := hops(t, h)
		for _, test := range []struct {
			rcpt     string
			accepted bool
			err      string
			queried  []string
		}{
			{"ann@corp.example", true, "", []string{"ann@corp.example"}},
			{"Ann@corp.example", true, "", nil},
			{"alias@elsewhere.example", true, "", nil},
			{"nobody@corp.example", false, "", []string{"nobody@corp.example"}},
			{"nobody@corp.example", false, "", nil},
			{"later@corp.example", false, "450 4.2.0 Greylisted", []string{"later@corp.example"}},
			{"later@corp.example", false, "450 4.2.0 Greylisted", []string{"later@corp.example"}},
			{"anybody@local.example", true, "", nil},
			{"anybody@unknown.example", false, "", nil},
			{"ann@strict.example", false, "550 5.7.1 Nothing from nobody", nil},
		} {
			accepted, err := hops.VerifyRecipient(t.Context(), facts(t, test.rcpt))
			if accepted != test.accepted || (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Errorf("Recipient(%s) = %v, %v, want %v, %s", test.rcpt, accepted, err, test.accepted, test.err)
			}
			if queried := h.seen(); !slices.Equal(queried, test.queried) {
				t.Errorf("%s: callouts = %q, want %q", test.rcpt, queried, test.queried)
			}
		}
		time.Sleep(time.Hour) // the negative result expires
		_, _ = hops.VerifyRecipient(t.Context(), facts(t, "nobody@corp.example"))
		_, _ = hops.VerifyRecipient(t.Context(), facts(t, "ann@corp.example"))
		if queried := h.seen(); !slices.Equal(queried, []string{"nobody@corp.example"}) {
			t.Errorf("callouts an hour later = %q, want only the rejected address", queried)
		}
	})
}

func TestUnresponsiveHostIsTemporaryErrorWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{}
		hops := hops(t, h)
		query := func(rcpt string) (time.Duration, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			start := time.Now()
			accepted, err := hops.VerifyRecipient(ctx, facts(t, rcpt))
			if accepted == (err != nil) {
				t.Errorf("Recipient(%s) = %v, %v, want true or an error", rcpt, accepted, err)
			}
			return time.Since(start), err
		}
		if elapsed, err := query("silent@corp.example"); err == nil || elapsed != 10*time.Second {
			t.Errorf("silent host: got %v after %v, want an error after 10 s", err, elapsed)
		}
		if elapsed, err := query("ann@corp.example"); err == nil || elapsed != 0 {
			t.Errorf("during backoff: got %v after %v, want an immediate error", err, elapsed)
		}
		time.Sleep(time.Minute)
		h.down = true
		if _, err := query("ann@corp.example"); err == nil || !strings.Contains(err.Error(), "no way there") {
			t.Errorf("unreachable host: got %v, want the dial error", err)
		}
		time.Sleep(10 * time.Minute)
		h.down = false
		if _, err := query("ann@corp.example"); err != nil {
			t.Errorf("after recovery: got %v, want no error", err)
		}
	})
}

func TestSenderCalloutFallsBackToMX(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{}
		hops := hops(t, h)
		for sender, want := range map[string]bool{
			"ann@corp.example": true, "nobody@corp.example": false, "eve@far.example": true, "nobody@far.example": false,
		} {
			if accepted, err := hops.VerifySender(t.Context(), facts(t, sender)); accepted != want || err != nil {
				t.Errorf("Sender(%s) = %v, %v, want %v", sender, accepted, err, want)
			}
		}
		if queried := h.seen(); len(queried) != 4 {
			t.Errorf("callouts = %q, want 4", queried)
		}
		if accepted, err := hops.VerifySender(t.Context(), &policy.Input{}); !accepted || err != nil || len(h.seen()) > 0 {
			t.Errorf("Sender() of the null sender = %v, %v, want true without a callout", accepted, err)
		}
	})
}

// notes implements SharedCache.
type notes map[string]time.Time

func (n notes) Noted(_ context.Context, name string, keep time.Duration) bool {
	at, ok := n[name]
	return ok && time.Since(at) < keep
}

func (n notes) Note(_ context.Context, name string, _ time.Duration) { n[name] = time.Now() }

func TestNodesShareCalloutResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{}
		one, other := hops(t, h), hops(t, h)
		one.o.SharedCache = notes{}
		other.o.SharedCache = one.o.SharedCache
		for _, hops := range []*Verifier{one, other} {
			for rcpt, want := range map[string]bool{"ann@corp.example": true, "nobody@corp.example": false} {
				if accepted, err := hops.VerifyRecipient(t.Context(), facts(t, rcpt)); accepted != want || err != nil {
					t.Errorf("Recipient(%s) = %v, %v, want %v", rcpt, accepted, err, want)
				}
			}
		}
		if queried := h.seen(); len(queried) != 2 {
			t.Errorf("callouts = %q, want 2", queried)
		}
	})
}

func TestCacheSizeIsLimited(t *testing.T) {
	h := New(Options{})
	for i := range maxCacheEntries + 10 {
		h.storeResult(string(rune(i%0xd000))+string(rune(i/0xd000)), true)
	}
	if len(h.cache) > maxCacheEntries || len(h.cache) < maxCacheEntries*8/10 {
		t.Errorf("cache has %d entries, want 80%% to 100%% of maxCacheEntries", len(h.cache))
	}
}

func TestLMTPSocketIsQueriedOnlyIfEnabled(t *testing.T) {
	dir, err := os.MkdirTemp("", "lmtp") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	l, err := net.Listen("unix", dir+"/s")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go new(host).serve(c, false)
		}
	}()
	for _, verifies := range []bool{false, true} {
		h := hops(t, &host{})
		server := smtpclient.NewLMTPServer(smtpclient.LMTPOptions{Socket: dir + "/s", SMTP: smtpclient.Options{Hostname: "relay.example"}})
		h.o.Sites.SetTransports(map[string]site.Transport{"mailboxes": {Local: server, CanVerify: verifies}})
		for local, want := range map[string]bool{"ann": true, "nobody": !verifies} {
			if got, err := h.VerifyRecipient(t.Context(), &policy.Input{Rcpt: mail.Address{Local: local, Domain: "local.example"}}); got != want || err != nil {
				t.Errorf("Verifies %v: Recipient(%s) = %v, %v, want %v", verifies, local, got, err, want)
			}
		}
	}
}

func TestRejectionOfTheRelaySaysNothingAboutTheAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hops := hops(t, &host{})
		for _, rcpt := range []string{"quota@corp.example", "listed@corp.example"} {
			if accepted, err := hops.VerifyRecipient(t.Context(), facts(t, rcpt)); err == nil {
				t.Errorf("Recipient(%s) = %v, want a temporary failure", rcpt, accepted)
			}
		}
	})
}
