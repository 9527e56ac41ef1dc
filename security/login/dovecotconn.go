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
	errClosed = errors.New("the connection to Dovecot has been closed")
	// errClosedByServer means that the server closed the connection.
	errClosedByServer = errors.New("the connection closed before Dovecot responded")
)

// maxLineBytes limits the length of a response line.
const maxLineBytes = 16 << 10

// dovecotConn is a connection that multiplexes concurrent requests.
type dovecotConn struct {
	server string
	conn   net.Conn
	lines  *bufio.Scanner
	// done is closed when readResponses returns.
	done chan struct{}

	mu sync.Mutex
	// pending holds the unanswered requests by ID. It is nil once the connection is closed.
	pending  map[uint32]chan []string
	lastID   uint32
	closeErr error
	// lastRead is when the last response arrived.
	lastRead time.Time
}

// networkFor returns "unix" for an absolute path and "tcp" for any other address.
func networkFor(address string) string {
	if strings.HasPrefix(address, "/") {
		return "unix"
	}
	return "tcp"
}

// dialDovecot connects to a server, performs the handshake and starts reading responses.
func dialDovecot(ctx context.Context, server string) (*dovecotConn, error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, networkFor(server), server)
	if err != nil {
		return nil, err
	}
	c := &dovecotConn{
		server: server, conn: conn, lines: bufio.NewScanner(conn), done: make(chan struct{}), pending: map[uint32]chan []string{}, lastRead: time.Now(),
	}
	c.lines.Buffer(nil, maxLineBytes)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = c.handshake()
	if (!stop() && err == nil) || ctx.Err() != nil {
		err = errors.New("timed out waiting for Dovecot's greeting")
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	go c.readResponses()
	return c, nil
}

// handshake exchanges protocol versions and checks that the server offers PLAIN. The client ID is random
// because Dovecot requires it to be unique.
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
			return errors.New("Dovecot does not offer PLAIN; add \"plain\" to the Dovecot setting \"auth_mechanisms\"")
		case fields[0] == "DONE":
			return nil
		}
	}
	if err := c.lines.Err(); err != nil {
		return err
	}
	return fmt.Errorf("the server did not complete Dovecot's client handshake (%w); use the socket of Dovecot's \"unix_listener auth-client\"", io.ErrUnexpectedEOF)
}

// readResponses passes each response to the waiting request until the connection closes.
func (c *dovecotConn) readResponses() {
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
		c.lastRead = time.Now()
		response := c.pending[uint32(number)]
		delete(c.pending, uint32(number))
		c.mu.Unlock()
		if response != nil {
			response <- fields
		}
	}
	c.closeWithError(errClosedByServer)
}

// closeWithError closes the connection and fails all pending requests. Later requests return reason.
func (c *dovecotConn) closeWithError(reason error) {
	_ = c.conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return
	}
	c.closeErr = reason
	for _, response := range c.pending {
		close(response)
	}
	c.pending = nil
}

// isClosed reports whether the connection has been closed.
func (c *dovecotConn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending == nil
}

// request sends an AUTH request and returns the fields of its response. If it times out and the server has
// sent nothing in the meantime, it closes the connection so that the next request reconnects.
func (c *dovecotConn) request(ctx context.Context, payload string) ([]string, error) {
	response := make(chan []string, 1)
	start := time.Now()
	c.mu.Lock()
	if c.pending == nil {
		defer c.mu.Unlock()
		return nil, c.closeErr
	}
	c.lastID++
	number := c.lastID
	c.pending[number] = response
	c.mu.Unlock()
	deadline, _ := ctx.Deadline()
	_ = c.conn.SetWriteDeadline(deadline)
	if _, err := fmt.Fprintf(c.conn, "AUTH\t%d\t%s\n", number, payload); err != nil {
		c.closeWithError(errClosedByServer)
		return nil, errClosedByServer
	}
	select {
	case fields, ok := <-response:
		if !ok {
			return nil, errClosedByServer
		}
		return fields, nil
	case <-ctx.Done():
		c.mu.Lock()
		delete(c.pending, number)
		unresponsive := c.lastRead.Before(start)
		c.mu.Unlock()
		if unresponsive && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.closeWithError(errClosedByServer)
		}
		return nil, ctx.Err()
	}
}
