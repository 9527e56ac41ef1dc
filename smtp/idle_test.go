package smtp_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/smtp"
)

// An idle connection, with its goroutine and session, uses under 16 KB. The clients run in a separate process,
// so that their memory does not count.
func TestIdleConnectionsAreCheap(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const connections, limit = 1000, 16 << 10
	if address := os.Getenv("IDLE_CLIENTS_OF"); address != "" {
		idle(t, connections, address, os.Getenv("IDLE_CLIENTS_TLS") != "")
		return
	}
	for name, env := range map[string]string{"in the clear": "", "in TLS": "1"} {
		t.Run(name, func(t *testing.T) {
			h := open(t, func(o *smtp.Options) {
				o.TLS = serverTLS(t)
				o.Listeners[0].TLS = smtp.TLSOffer
				o.Limits.PerClient = connections
			})
			before := memoryInUse()
			clients := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestIdleConnectionsAreCheap$")
			clients.Env = append(os.Environ(), "IDLE_CLIENTS_OF="+h.address(), "IDLE_CLIENTS_TLS="+env)
			clients.Stderr = os.Stderr
			in, err := clients.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			out, err := clients.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := clients.Start(); err != nil {
				t.Fatal(err)
			}
			line, err := bufio.NewReader(out).ReadString('\n')
			if err != nil || line != "idle\n" {
				t.Fatalf("the client process printed %q, %v; want idle", line, err)
			}
			each := (memoryInUse() - before) / connections
			t.Logf("%d bytes each", each)
			if each > limit {
				t.Errorf("an idle connection uses %d bytes, want at most %v", each, limit)
			}
			if err := in.Close(); err != nil {
				t.Error(err)
			}
			_, _ = io.Copy(io.Discard, out)
			if err := clients.Wait(); err != nil {
				t.Error(err)
			}
		})
	}
}

// idle keeps greeted connections open until standard input ends.
func idle(t *testing.T, connections int, address string, secure bool) {
	for range connections {
		c := dial(t, address)
		c.expectReply("220")
		c.command("EHLO idle.example", "250")
		if secure {
			c.command("STARTTLS", "220")
			c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
			c.command("EHLO idle.example", "250")
		}
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@elsewhere.example>", "550")
		c.command("RSET", "250")
	}
	fmt.Println("idle")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// Under load, most sessions wait for a commit. By then they have released their 96 KB of input buffers.
func TestWaitingForCommitIsCheap(t *testing.T) {
	const connections, limit = 200, 32 << 10
	const content = "Subject: waiting\r\n\r\nx\r\n"
	for name, send := range map[string]func(*client){
		"DATA": func(c *client) { c.command("DATA", "354"); c.write(content + ".\r\n") },
		"BDAT": func(c *client) { c.write(fmt.Sprintf("BDAT %d LAST\r\n%s", len(content), content)) },
	} {
		t.Run(name, func(t *testing.T) {
			store := slowStore{waiting: make(chan struct{}, connections), test: t.Context()}
			h := open(t, func(o *smtp.Options) {
				o.Store = store
				o.Limits.PerClient = connections
			})
			before := memoryInUse()
			for range connections {
				c := dial(t, h.address())
				c.expectReply("220")
				c.command("EHLO waiting.example", "250")
				c.command("MAIL FROM:<a@example.net>", "250")
				c.command("RCPT TO:<b@example.org>", "250")
				send(c)
				select {
				case <-store.waiting:
				case <-time.After(time.Minute):
					t.Fatal("the message is not committed")
				}
			}
			each := (memoryInUse() - before) / connections
			t.Logf("%d bytes each, with its client", each)
			if each > limit {
				t.Errorf("a waiting session uses %d bytes, want at most %v", each, limit)
			}
		})
	}
}

// slowStore discards content, and its commits block until the test ends.
type slowStore struct {
	waiting chan struct{}
	test    context.Context
}

func (slowStore) AwaitReady(context.Context) error { return nil }
func (slowStore) Write(p []byte) (int, error)      { return len(p), nil }
func (slowStore) Content() (io.Reader, error)      { return nil, io.ErrUnexpectedEOF }
func (slowStore) Abort()                           {}

func (s slowStore) Begin(context.Context, *intake.Fingerprint, intake.OutageWaiter, func(mail.MessageID) []byte) (smtp.Upload, error) {
	return s, nil
}

func (s slowStore) Commit(intake.Submission) (mail.MessageID, error) {
	s.waiting <- struct{}{}
	<-s.test.Done()
	return "", s.test.Err()
}

// memoryInUse returns the heap and stack memory in use.
func memoryInUse() int64 {
	for range 8 { // each collection halves oversized stacks
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}
