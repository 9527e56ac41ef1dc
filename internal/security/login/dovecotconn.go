package login

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

var (
	errClosed = errors.New("the connection is closed")
	// errEnded says that the other side has ended the connection.
	errEnded = errors.New("the connection closed before Dovecot responded")
)

// mostLine is the longest line that is read, in bytes.
const mostLine = 16 << 10

// dovecotConn is a connection over which many ask at once.
type dovecotConn struct {
	server string
	conn   net.Conn
	lines  *bufio.Scanner
	// done is closed when nobody reads any more.
	done chan struct{}

	mu sync.Mutex
	// asked are the questions without an answer, by their numbers; nil once the
	// connection has ended.
	asked map[uint32]chan []string
	last  uint32
	why   error
	// heard is when something came last.
	heard time.Time
}

// network is how an address is reached: a path is a socket.
func network(address string) string {
	if strings.HasPrefix(address, "/") {
		return "unix"
	}
	return "tcp"
}

// greet connects, and reads what the server offers.
func greet(ctx context.Context, server string) (*dovecotConn, error) {
	ctx, cancel := context.WithTimeout(ctx, connecting)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, network(server), server)
	if err != nil {
		return nil, err
	}
	c := &dovecotConn{server: server, conn: conn, lines: bufio.NewScanner(conn), done: make(chan struct{}), asked: map[uint32]chan []string{}, heard: time.Now()}
	c.lines.Buffer(nil, mostLine)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = c.handshake()
	if !stop() && err == nil || ctx.Err() != nil {
		err = errors.New("timed out waiting for Dovecot's greeting")
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	go c.read()
	return c, nil
}

// handshake says who we are. Dovecot wants a number that no other client has.
func (c *dovecotConn) handshake() error {
	if _, err := fmt.Fprintf(c.conn, "VERSION\t1\t1\nCPID\t%d\n", 1+rand.Int32N(1<<30)); err != nil {
		return err
	}
	plain := false
	for c.lines.Scan() {
		fields := strings.Split(c.lines.Text(), "\t")
		switch {
		case fields[0] == "VERSION" && (len(fields) < 2 || fields[1] != "1"):
			return fmt.Errorf("unsupported Dovecot protocol version %s (expected 1)", strings.Join(fields[1:], "."))
		case fields[0] == "MECH" && slices.Contains(fields[1:], "PLAIN"):
			plain = true
		case fields[0] == "DONE" && !plain:
			return errors.New("Dovecot does not offer PLAIN; add it to auth_mechanisms")
		case fields[0] == "DONE":
			return nil
		}
	}
	if err := c.lines.Err(); err != nil {
		return err
	}
	return fmt.Errorf("not a Dovecot client authentication socket (use unix_listener auth-client): %w", io.ErrUnexpectedEOF)
}

// read hands answers to those who have asked, until the connection ends.
func (c *dovecotConn) read() {
	defer close(c.done)
	for c.lines.Scan() {
		fields := strings.Split(c.lines.Text(), "\t")
		if len(fields) < 2 {
			continue
		}
		number, err := strconv.ParseUint(fields[1], 10, 32)
		if err != nil {
			continue
		}
		c.mu.Lock()
		c.heard = time.Now()
		answer := c.asked[uint32(number)]
		delete(c.asked, uint32(number))
		c.mu.Unlock()
		if answer != nil {
			answer <- fields
		}
	}
	c.end(errEnded)
}

// end closes the connection. Who waits for an answer gets none.
func (c *dovecotConn) end(why error) {
	_ = c.conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked == nil {
		return
	}
	c.why = why
	for _, answer := range c.asked {
		close(answer)
	}
	c.asked = nil
}

func (c *dovecotConn) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.asked == nil
}

// request sends a question and waits for its answer. A server that says nothing at all
// meanwhile is left: the next question goes over a new connection.
func (c *dovecotConn) request(ctx context.Context, question string) ([]string, error) {
	answer, begun := make(chan []string, 1), time.Now()
	c.mu.Lock()
	if c.asked == nil {
		defer c.mu.Unlock()
		return nil, c.why
	}
	c.last++
	number := c.last
	c.asked[number] = answer
	c.mu.Unlock()
	deadline, _ := ctx.Deadline()
	_ = c.conn.SetWriteDeadline(deadline)
	if _, err := fmt.Fprintf(c.conn, "AUTH\t%d\t%s\n", number, question); err != nil {
		c.end(errEnded)
		return nil, errEnded
	}
	select {
	case fields, ok := <-answer:
		if !ok {
			return nil, errEnded
		}
		return fields, nil
	case <-ctx.Done():
		c.mu.Lock()
		delete(c.asked, number)
		silent := c.heard.Before(begun)
		c.mu.Unlock()
		if silent && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.end(errEnded)
		}
		return nil, ctx.Err()
	}
}
