package smtp_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"quorumta/smtp"
)

// Most connections wait most of the time: what one holds meanwhile, with its
// goroutine and its session, is under 16 KB. The clients are in a process of
// their own, whose memory does not count.
func TestIdleConnectionsAreCheap(t *testing.T) {
	const connections, most = 1000, 16 << 10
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
			before := held()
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
				t.Fatalf("the clients say %q: %v", line, err)
			}
			each := (held() - before) / connections
			t.Logf("%d bytes each", each)
			if each > most {
				t.Errorf("an idle connection holds %d bytes", each)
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

// idle has connections that were greeted, until standard input ends.
func idle(t *testing.T, connections int, address string, secure bool) {
	for range connections {
		c := dial(t, address)
		c.hear("220")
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

// held is the memory that is in use, heap and stacks.
func held() int64 {
	for range 8 { // each halves the stacks that have become too large
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}
