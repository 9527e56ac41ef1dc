package submit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// greetingStagger is how long a node may take to greet before the next one is tried as well.
const greetingStagger = 2 * time.Second

// Errors of greetings.next.
var (
	errNoNodesLeft  = errors.New("no nodes are configured")
	errLateGreeting = errors.New("no node has greeted in time")
)

// errClosed means that a reply is missing because of the end of the connection.
var errClosed = errors.New("the node closed the connection")

// greetingResult is the outcome of connecting to a node.
type greetingResult struct {
	node *Node
	// conn has the start of the greeting in input. Both are nil if err is set.
	conn  net.Conn
	input *bufio.Reader
	err   error
}

// close closes the connection, if there is one.
func (g greetingResult) close() {
	if g.err == nil {
		_ = g.conn.Close()
	}
}

// greetingRace yields the nodes in the order in which they greet or fail. A node without a quorum may withhold its greeting,
// but so does one that is merely slow, so its connection stays open while the next node is tried.
type greetingRace struct {
	ctx     context.Context
	cancel  context.CancelFunc
	untried []Node
	// pending counts the connection attempts that have not been received from results.
	pending int
	results chan greetingResult
	running sync.WaitGroup
	// stagger is the time between two attempts, and limit is Sender.GreetingTimeout.
	stagger, limit time.Duration
	// waited is the time spent in next.
	waited time.Duration
}

// newGreetingRace prepares a race for the first greeting among all nodes, with attempts staggered so that all of them
// start within the greeting timeout. The caller must call close.
func (s *Sender) newGreetingRace(ctx context.Context) *greetingRace {
	g := &greetingRace{untried: s.Nodes, results: make(chan greetingResult, len(s.Nodes)), stagger: greetingStagger, limit: s.GreetingTimeout}
	g.ctx, g.cancel = context.WithCancel(ctx)
	if g.limit > 0 && len(s.Nodes) > 0 {
		g.stagger = min(greetingStagger, g.limit/time.Duration(len(s.Nodes)))
	}
	return g
}

// next returns the next node that greets or fails. The error is errNoNodesLeft or errLateGreeting.
func (g *greetingRace) next() (greetingResult, error) {
	start := time.Now()
	defer func() { g.waited += time.Since(start) }()
	for len(g.untried) > 0 {
		if len(g.results) == 0 {
			g.tryNextNode()
		}
		if result, ok := g.receive(time.After(g.stagger)); ok {
			return result, nil
		}
	}
	if g.pending == 0 {
		return greetingResult{}, errNoNodesLeft
	}
	var timeout <-chan time.Time
	if g.limit > 0 && len(g.results) == 0 {
		timeout = time.After(g.limit - g.waited - time.Since(start))
	}
	if result, ok := g.receive(timeout); ok {
		return result, nil
	}
	return greetingResult{}, errLateGreeting
}

// reconnect makes a node that next has returned the first of the untried ones.
func (g *greetingRace) reconnect(n *Node) {
	g.untried = append([]Node{*n}, g.untried...)
}

// tryNextNode starts a connection attempt.
func (g *greetingRace) tryNextNode() {
	n := &g.untried[0]
	g.untried = g.untried[1:]
	g.pending++
	g.running.Go(func() { g.results <- n.awaitGreeting(g.ctx) })
}

// receive waits for the outcome of an attempt until the timeout.
func (g *greetingRace) receive(timeout <-chan time.Time) (result greetingResult, ok bool) {
	select {
	case result = <-g.results:
		g.pending--
		return result, true
	case <-timeout:
		return result, false
	}
}

// close ends the attempts that next has not returned.
func (g *greetingRace) close() {
	g.cancel()
	g.running.Wait()
	for range g.pending {
		(<-g.results).close()
	}
}

// awaitGreeting connects to the node and waits for the first byte of its greeting.
func (n *Node) awaitGreeting(ctx context.Context) greetingResult {
	conn, err := n.Dial(ctx)
	if err != nil {
		return greetingResult{node: n, err: err}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	input := bufio.NewReader(deadlineConn{conn})
	if _, err := input.Peek(1); err != nil {
		_ = conn.Close()
		if errors.Is(err, io.EOF) {
			err = errClosed
		}
		return greetingResult{node: n, err: err}
	}
	return greetingResult{node: n, conn: conn, input: input}
}

// Connect returns a connection without timeouts to the first node that greets, and the input that has been read from it.
func (s *Sender) Connect(ctx context.Context) (conn net.Conn, input []byte, err error) {
	nodes := s.newGreetingRace(ctx)
	defer nodes.close()
	cause := errNoNodesLeft
	for {
		g, err := nodes.next()
		if err != nil {
			return nil, nil, cause
		}
		if g.err == nil {
			_ = g.conn.SetReadDeadline(time.Time{}) // if this fails, so does the next read
			input, err = g.input.Peek(g.input.Buffered())
			return g.conn, input, err
		}
		cause = fmt.Errorf("%s: %w", g.node.Name, g.err)
	}
}
