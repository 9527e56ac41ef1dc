package wire

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// peer is the client side of a pipe, in virtual time.
type peer struct {
	conn  net.Conn
	heard chan string // receives all replies once the server has closed
	since time.Time
}

func newPeer(t *testing.T, o *Options) (*peer, *Conn) {
	server, conn := net.Pipe()
	c := NewConn(t.Context(), server, o)
	p := &peer{conn: conn, heard: make(chan string, 1), since: time.Now()}
	go c.Serve()
	go func() {
		all, _ := io.ReadAll(conn)
		p.heard <- string(all)
	}()
	return p, c
}

func (p *peer) write(s string) { _, _ = io.WriteString(p.conn, s) }

// end returns the reply codes and the time until the server closed the connection.
func (p *peer) end() (string, time.Duration) {
	all := <-p.heard
	_ = p.conn.Close()
	return codes(all), time.Since(p.since)
}

func TestIdleClientIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newPeer(t, testOptions(&recorder{}))
		p.write(hello4)
		time.Sleep(30 * time.Second)
		p.write("NO") // a partial command does not restart the timeout
		if got, after := p.end(); got != "220 250 421/4.4.2" || after != time.Minute {
			t.Errorf("got %s after %v, want 421/4.4.2 after a minute", got, after)
		}
	})
}

func TestStalledContentTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &recorder{}
		p, _ := newPeer(t, testOptions(b))
		p.write(begin4 + "DATA\r\n")
		time.Sleep(50 * time.Second)
		p.write("x\r\n")
		if got, after := p.end(); got != opened+"354 421/4.4.2" || after != time.Minute || len(b.all()) > 0 {
			t.Errorf("got %s after %v, want 421/4.4.2 after a minute and no message", got, after)
		}
	})
}

func TestContentRequiresMinimumRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(&recorder{})
		o.MaxMessageBytes = 1 << 20
		p, _ := newPeer(t, o)
		p.write(begin4 + "DATA\r\n")
		for range 20 { // 1000 octets in 1.9 s: more than 500 a second
			p.write(strings.Repeat("0123456\r\n", 111) + "\r\n")
			time.Sleep(1900 * time.Millisecond)
		}
		for range 20 { // ten minutes
			p.write(strings.Repeat("0123456\r\n", 1777))
			time.Sleep(30 * time.Second)
		}
		p.write(".\r\n")
		p.write("QUIT\r\n")
		if got, _ := p.end(); got != opened+"354 250/2.0.0 221/2.0.0" {
			t.Errorf("steady client: codes = %s, want the message accepted", got)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		p, _ := newPeer(t, testOptions(&recorder{}))
		p.write(begin4 + "DATA\r\n")
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 1000 {
				if _, err := io.WriteString(p.conn, "x"); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		if got, after := p.end(); got != opened+"354 421/4.4.2" || after > 70*time.Second {
			t.Errorf("trickling client: got %s after %v, want 421/4.4.2 within 70s", got, after)
		}
		<-done
	})
}

func TestDrainInterruptsIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := newPeer(t, testOptions(&recorder{}))
		p.write(hello4)
		synctest.Wait()
		c.Drain()
		if got, after := p.end(); got != "220 250 421/4.3.2" || after != 0 {
			t.Errorf("got %s after %v, want 421/4.3.2 at once", got, after)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		b := &recorder{}
		p, c := newPeer(t, testOptions(b))
		p.write(begin4)
		synctest.Wait()
		c.Drain()
		p.write("DATA\r\n")
		time.Sleep(20 * time.Second)
		p.write("x\r\n.\r\n")
		if got, _ := p.end(); got != opened+"354 250/2.0.0 421/4.3.2" || len(b.all()) != 1 {
			t.Errorf("busy client: codes = %s, want the message accepted and then 421/4.3.2", got)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		p, c := newPeer(t, testOptions(&recorder{}))
		p.write(begin4)
		synctest.Wait()
		c.Drain()
		if got, after := p.end(); got != opened+"421/4.4.2" || after > drainingIdleTimeout {
			t.Errorf("slow client: got %s after %v, want 421/4.4.2 within %v", got, after, drainingIdleTimeout)
		}
	})
}

func TestContextEndsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		ctx, cancel := context.WithCancel(t.Context())
		c := NewConn(ctx, server, testOptions(&recorder{}))
		done := make(chan struct{})
		go func() { c.Serve(); close(done) }()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		synctest.Wait()
		cancel()
		<-done
	})
}
