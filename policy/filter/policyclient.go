package filter

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"quorumta/internal/errutil"
)

const (
	// maxIdlePolicyConns limits the idle connections per server, and policyIdleTimeout their idle time.
	maxIdlePolicyConns = 20
	policyIdleTimeout  = 5 * time.Minute
	// policyFailureBackoff is how long a failed server is tried after the others.
	policyFailureBackoff = 30 * time.Second
	// maxPolicyResponseBytes limits the size of a response.
	maxPolicyResponseBytes = 16 << 10
)

// PolicyClient queries policy services. It is safe for concurrent use. Create one with NewPolicyClient.
type PolicyClient struct {
	dial func(ctx context.Context, network, address string) (net.Conn, error)
	now  func() time.Time

	mu sync.Mutex
	// idle holds the idle connections by server, most recently used last.
	idle map[string][]*policyConn
	// failedAt holds the time of each server's last failure, until it responds again.
	failedAt map[string]time.Time
}

// NewPolicyClient returns a PolicyClient with no connections.
func NewPolicyClient() *PolicyClient {
	var d net.Dialer
	return &PolicyClient{dial: d.DialContext, now: time.Now, idle: map[string][]*policyConn{}, failedAt: map[string]time.Time{}}
}

// Close closes the connections that are idle.
func (c *PolicyClient) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, list := range c.idle {
		for _, x := range list {
			_ = x.Close()
		}
	}
	clear(c.idle)
}

// policyConn is a connection to a service.
type policyConn struct {
	net.Conn
	r          *bufio.Reader
	lastUsedAt time.Time
}

// Query tries the servers, separated by spaces or commas, and returns the action from the first that responds.
// Each gets an equal share of the remaining time. The error lists every server's failure.
func (c *PolicyClient) Query(ctx context.Context, servers string, attributes []PolicyAttribute) (string, error) {
	list := c.orderServers(strings.FieldsFunc(servers, func(r rune) bool { return r == ' ' || r == ',' }))
	if len(list) == 0 {
		return "", errors.New("no address is configured for the policy service")
	}
	var failures []error
	for i, server := range list {
		serverCtx := ctx
		cancel := context.CancelFunc(func() {})
		if deadline, ok := ctx.Deadline(); ok {
			serverCtx, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(list)-i))
		}
		response, err := c.query(serverCtx, server, attributes)
		cancel()
		if errors.Is(err, os.ErrDeadlineExceeded) { // the connection's deadline may fire before that of ctx
			err = context.DeadlineExceeded
		}
		c.recordResult(server, err)
		if err == nil {
			return response, nil
		}
		failures = append(failures, fmt.Errorf("policy service %s: %w", server, err))
	}
	return "", errutil.WrapDependency(ctx, errutil.Dependency{Kind: errutil.DependencyPolicyService, Name: servers}, errors.Join(failures...))
}

// orderServers moves recently failed servers to the end, in place.
func (c *PolicyClient) orderServers(servers []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	inBackoff := func(server string) int {
		if at, ok := c.failedAt[server]; ok && c.now().Sub(at) < policyFailureBackoff {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(servers, func(a, b string) int { return cmp.Compare(inBackoff(a), inBackoff(b)) })
	return servers
}

// recordResult records a failure of the server, or clears it if err is nil.
func (c *PolicyClient) recordResult(server string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.failedAt, server)
	} else {
		c.failedAt[server] = c.now()
	}
}

// query queries one server. If a reused connection fails, which happens when the server has closed it, query
// retries on another.
func (c *PolicyClient) query(ctx context.Context, server string, attributes []PolicyAttribute) (string, error) {
	network, address, err := parsePolicyServerAddress(server)
	if err != nil {
		return "", err
	}
	for {
		x := c.takeIdle(server)
		reused := x != nil
		if !reused {
			nc, err := c.dial(ctx, network, address)
			if err != nil {
				return "", err
			}
			x = &policyConn{Conn: nc, r: bufio.NewReader(nc)}
		}
		response, err := x.query(ctx, attributes)
		if err == nil {
			c.putIdle(server, x)
			return response, nil
		}
		_ = x.Close()
		if !reused || ctx.Err() != nil {
			return "", err
		}
	}
}

// takeIdle removes and returns a usable idle connection, or nil. It closes expired ones.
func (c *PolicyClient) takeIdle(server string) *policyConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.idle[server]
	for len(list) > 0 && c.now().Sub(list[0].lastUsedAt) > policyIdleTimeout {
		_ = list[0].Close()
		list = list[1:]
	}
	if len(list) == 0 {
		delete(c.idle, server)
		return nil
	}
	x := list[len(list)-1]
	c.idle[server] = list[:len(list)-1]
	if !x.isReusable() {
		_ = x.Close()
		return nil
	}
	return x
}

// isReusable reports whether the connection is open and has no unsolicited data, which would be mistaken for the
// response about the next client.
func (c *policyConn) isReusable() bool {
	socket, ok := c.Conn.(syscall.Conn)
	if c.r.Buffered() > 0 || !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var reason error
	err = raw.Control(func(fd uintptr) {
		_, _, reason = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	})
	return err == nil && reason == syscall.EAGAIN
}

// putIdle adds a connection to the idle pool, or closes it if the pool is full.
func (c *PolicyClient) putIdle(server string, x *policyConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle[server]) >= maxIdlePolicyConns {
		_ = x.Close()
		return
	}
	x.lastUsedAt = c.now()
	c.idle[server] = append(c.idle[server], x)
}

// query sends one request and returns the action. It is aborted when ctx ends.
func (c *policyConn) query(ctx context.Context, attributes []PolicyAttribute) (string, error) {
	end, _ := ctx.Deadline()
	if err := c.SetDeadline(end); err != nil {
		return "", err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := io.WriteString(c, encodePolicyRequest(attributes)); err != nil {
		return "", err
	}
	response, err := c.readReply()
	if err != nil && ctx.Err() != nil {
		return "", ctx.Err()
	}
	if err == nil && !stop() {
		return "", ctx.Err() // the deadline has been expired, so the connection cannot be reused
	}
	return response, err
}

// readReply reads attributes up to an empty line, and returns the action.
func (c *policyConn) readReply() (string, error) {
	action := ""
	found := false
	for remainingBytes := maxPolicyResponseBytes; ; {
		line, err := c.r.ReadSlice('\n')
		remainingBytes -= len(line)
		if remainingBytes < 0 || errors.Is(err, bufio.ErrBufferFull) {
			return "", errors.New("the policy service's response is too long")
		}
		if errors.Is(err, io.EOF) {
			return "", errors.New("connection closed without a response")
		}
		if err != nil {
			return "", err
		}
		text := strings.TrimRight(string(line), "\r\n")
		switch name, value, ok := strings.Cut(text, "="); {
		case text == "" && found:
			return action, nil
		case text == "" || !ok:
			return "", fmt.Errorf("invalid response %q: expected action=…", text)
		case strings.TrimSpace(name) == "action":
			action = strings.TrimSpace(value)
			found = true
		}
	}
}

// parsePolicyServerAddress parses "127.0.0.1:10023" or "/run/service.sock", with an optional "inet:" or "unix:" prefix as in
// Postfix, into arguments for net.Dial.
func parsePolicyServerAddress(server string) (network, address string, err error) {
	if path, ok := strings.CutPrefix(server, "unix:"); ok || strings.HasPrefix(server, "/") {
		if !strings.HasPrefix(path, "/") {
			return "", "", fmt.Errorf("%q: the socket path must be absolute", server)
		}
		return "unix", path, nil
	}
	address = strings.TrimPrefix(server, "inet:")
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || port == "" {
		return "", "", fmt.Errorf(`invalid server address %q: use a form such as "127.0.0.1:10023" or "/run/service.sock"`, server)
	}
	return "tcp", address, nil
}
