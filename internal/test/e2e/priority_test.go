package e2e

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/bench/proc"
)

// blockingHop is a next hop that withholds its reply to DATA until open is closed, and records the subjects in
// order.
type blockingHop struct {
	mu   sync.Mutex
	got  []string
	open chan struct{} // closed to let messages complete
}

// NewSession implements gosmtp.Backend.
func (s *blockingHop) NewSession(*gosmtp.Conn) (gosmtp.Session, error) {
	return blockingSession{s}, nil
}

type blockingSession struct{ *blockingHop }

func (s blockingSession) Reset()                                 {}
func (s blockingSession) Logout() error                          { return nil }
func (s blockingSession) Mail(string, *gosmtp.MailOptions) error { return nil }
func (s blockingSession) Rcpt(string, *gosmtp.RcptOptions) error { return nil }

func (s blockingSession) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	_, subject, _ := strings.Cut(string(text), "\r\nSubject: ")
	subject, _, _ = strings.Cut(subject, "\r\n")
	<-s.open
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, subject)
	return err
}

const priorities = `
sites:
  - {name: one, connections: 1}
priorities:
  - {name: bulk, if: 'header["Precedence"] == "bulk"', priority: -4}
`

// Mail that the sender marks as urgent overtakes queued mail, and mail that a rule gives low priority is not
// starved.
func TestUrgentMailGoesFirst(t *testing.T) {
	t.Parallel()
	next := blockingHop{open: make(chan struct{})}
	server := gosmtp.NewServer(&next)
	server.Domain = "last.example"
	c := startCluster(t, proc.Options{
		Nodes: 1, Smarthost: listen(t, server),
		Edit: func(_ string, config []byte) []byte {
			text := strings.Replace(string(config), "tls: offer", "tls: offer, priority: loopback", 1)
			return append([]byte(text), priorities...)
		},
	})
	node := c.Nodes[0]
	d := dialWhenOffered(t, node.SMTP, "MT-PRIORITY")
	send := func(subject, parameter, field string) (id string) {
		t.Helper()
		return d.sendMessage(strings.ReplaceAll(subject, " ", "-")+"@example.org", "b@example.net", parameter, field+"Subject: "+subject+"\r\n\r\nx")
	}
	d.command("MAIL FROM:<a@example.org> MT-PRIORITY=10", 501)
	shows := func(id, desc string) func(context.Context) bool {
		return func(context.Context) bool {
			out, _, _ := command(t, "queue", "show", id, "--config", node.Config)
			return strings.Contains(out, desc)
		}
	}
	waitFor(t, "the only connection to be in use", shows(send("first", "", ""), "is being delivered"))
	for i := range 20 {
		send("bulk "+strconv.Itoa(i), " MT-PRIORITY=3", "Precedence: bulk\r\n")
	}
	for i := range 5 {
		send("usual "+strconv.Itoa(i), "", "")
	}
	id := send("urgent", " MT-PRIORITY=6", "")
	if out := must(t, "queue", "show", id, "--config", node.Config); !strings.Contains(out, "priority 6") {
		t.Errorf("queue show printed %s, want priority 6", out)
	}
	waitFor(t, "the message to wait for the only connection", shows(id, "waits for a connection"))
	close(next.open)
	got := func() []string {
		next.mu.Lock()
		defer next.mu.Unlock()
		return slices.Clone(next.got)
	}
	waitFor(t, "all 27 messages to arrive", func(context.Context) bool { return len(got()) == 27 })
	all := got()
	at := func(desc string) int {
		return slices.IndexFunc(all, func(s string) bool { return strings.HasPrefix(s, desc) })
	}
	if i := at("urgent"); i < 0 || i > 3 {
		t.Errorf("the urgent message arrived as number %d, want it among the first 4: %v", i+1, all)
	}
	before := 0
	for _, s := range all[:10] {
		if strings.HasPrefix(s, "usual") {
			before++
		}
	}
	if before < 4 {
		t.Errorf("%d of the 5 normal messages are among the first 10, want at least 4: %v", before, all)
	}
	if i := at("bulk"); i < 0 || i > 10 {
		t.Errorf("no bulk message is among the first 11: %v", all)
	}
}
