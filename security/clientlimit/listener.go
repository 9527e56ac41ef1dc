package clientlimit

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Options configures the connection limits of a Listener. Fields are required unless noted.
type Options struct {
	// Name identifies the port in logs and metrics.
	Name string
	// MaxTotal limits the total number of connections and MaxPerClient the number per client. A MaxPerClient of 0 means no
	// per-client limit.
	MaxTotal, MaxPerClient int
	Guard
}

// Guard holds the settings that all of a node's ports share.
type Guard struct {
	// Overloaded reports whether the process is too short of file descriptors to serve a new connection. It may
	// be nil.
	Overloaded func(net.Conn) bool
	Log        *slog.Logger
	// Meter may be nil.
	Meter metric.Meter
}

// logInterval is the minimum interval between warnings about closed connections.
const logInterval = time.Minute

// Listener is a net.Listener that closes connections beyond a client's limit. At the total limit, it closes
// the oldest connection of the busiest client to admit a less busy one.
type Listener struct {
	net.Listener
	o      Options
	closed metric.Int64Counter

	mu          sync.Mutex // guards the fields below, o.Most and o.Each
	total       int
	clients     map[string][]*connection // oldest first
	lastWarning time.Time
}

// Listen wraps l in a Listener that enforces the limits in o.
func Listen(l net.Listener, o Options) *Listener {
	b := &Listener{Listener: l, o: o, clients: map[string][]*connection{}}
	if o.Meter != nil {
		b.closed, _ = o.Meter.Int64Counter("quorumta_closed_connections",
			metric.WithDescription("Connections to non-SMTP ports that were closed because of a per-client, total or file descriptor limit; by port, reason"))
	}
	return b
}

// SetLimits changes the total and per-client limits. Existing connections stay open.
func (l *Listener) SetLimits(limit, perClient int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.o.MaxTotal = limit
	l.o.MaxPerClient = perClient
}

// Accept implements net.Listener. It returns only a connection that the limits admit. If a limit is reached, it closes
// either the new connection or the one that admit displaces.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &connection{Conn: conn, client: ConnKey(conn), listener: l}
		if l.o.Overloaded != nil && l.o.Overloaded(conn) {
			l.closeExcess(c, "files")
			continue
		}
		out, reason := l.admit(c)
		if out != nil {
			l.closeExcess(out, reason)
		}
		if out != c {
			return c, nil
		}
	}
}

// admit registers a new connection if the limits allow it. evicted is the connection that the caller must close: c
// itself, one evicted in its favor, or nil. reason is the metric label of the limit.
func (l *Listener) admit(c *connection) (evicted *connection, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.o.MaxPerClient > 0 && len(l.clients[c.client]) >= l.o.MaxPerClient {
		return c, "client"
	}
	if l.total >= l.o.MaxTotal {
		busiest := c.client
		for client, conns := range l.clients {
			if len(conns) > len(l.clients[busiest]) {
				busiest = client
			}
		}
		// Evict the busiest client's oldest connection only if that makes the shares fairer.
		if own := len(l.clients[c.client]); busiest == c.client || (own > 0 && len(l.clients[busiest]) <= own+1) {
			return c, "all"
		}
		evicted = l.clients[busiest][0]
		l.removeLocked(evicted)
	}
	l.total++
	l.clients[c.client] = append(l.clients[c.client], c)
	return evicted, "all"
}

// removeLocked stops counting c. It does nothing if c is not registered.
func (l *Listener) removeLocked(c *connection) {
	conns := l.clients[c.client]
	i := slices.Index(conns, c)
	if i < 0 {
		return
	}
	l.total--
	l.clients[c.client] = slices.Delete(conns, i, i+1)
	if len(conns) == 1 {
		delete(l.clients, c.client)
	}
}

// closeExcess closes a connection that exceeds a limit, counts it and logs a rate-limited warning.
func (l *Listener) closeExcess(c *connection, reason string) {
	_ = c.Conn.Close()
	if l.closed != nil {
		l.closed.Add(context.Background(), 1, metric.WithAttributes(attribute.String("port", l.o.Name), attribute.String("reason", reason)))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.o.Log != nil && time.Since(l.lastWarning) >= logInterval {
		l.lastWarning = time.Now()
		l.o.Log.Warn("closing connections because a connection limit was reached", "port", l.o.Name,
			"reason", reason, "client", c.client, "has", len(l.clients[c.client]), "all", l.total)
	}
}

// connection is a net.Conn that counts against the limits until it is closed.
type connection struct {
	net.Conn
	client   string
	listener *Listener
}

// NetConn returns the underlying connection.
func (c *connection) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *connection) Close() error {
	c.listener.mu.Lock()
	c.listener.removeLocked(c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}
