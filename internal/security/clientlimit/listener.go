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

// Options say how many connections a listener has. All fields are needed, but for those that say so.
type Options struct {
	// Name is what log and metrics call the port.
	Name string
	// Most is how many connections there are at once, and Each how many a client has; 0: as many as
	// there are.
	Most, Each int
	Guard
}

// Guard is what the ports of a node have in common.
type Guard struct {
	// Crowded reports of a connection that has just come that the process has too many files open to
	// serve it; nil: that never is.
	Crowded func(net.Conn) bool
	Log     *slog.Logger
	// Meter; nil means none.
	Meter metric.Meter
}

// logEvery is how often the log hears that connections are closed.
const logEvery = time.Minute

// Listener closes connections of clients that have too many. When there are as many as may be, the
// client with the most gives up its oldest one.
type Listener struct {
	net.Listener
	o      Options
	closed metric.Int64Counter

	mu      sync.Mutex // guards all below, and Most and Each of o
	all     int
	clients map[string][]*connection // oldest first
	told    time.Time
}

// Listen bounds the connections of a listener.
func Listen(l net.Listener, o Options) *Listener {
	b := &Listener{Listener: l, o: o, clients: map[string][]*connection{}}
	if o.Meter != nil {
		b.closed, _ = o.Meter.Int64Counter("quorumta_closed_connections",
			metric.WithDescription("Connections to non-SMTP ports that were closed because of a per-client, total or file descriptor limit; by port, reason"))
	}
	return b
}

// Bound has other numbers of connections count from now on. Those that are there stay.
func (l *Listener) Bound(most, each int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.o.Most, l.o.Each = most, each
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &connection{Conn: conn, from: Of(conn), of: l}
		if l.o.Crowded != nil && l.o.Crowded(conn) {
			l.close(c, "files")
			continue
		}
		out, why := l.enter(c)
		if out != nil {
			l.close(out, why)
		}
		if out != c {
			return c, nil
		}
	}
}

// enter lets a connection in. out is the one that is closed for it, or the new one itself.
func (l *Listener) enter(c *connection) (out *connection, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.o.Each > 0 && len(l.clients[c.from]) >= l.o.Each {
		return c, "client"
	}
	if l.all >= l.o.Most {
		busiest := c.from
		for client, has := range l.clients {
			if len(has) > len(l.clients[busiest]) {
				busiest = client
			}
		}
		if own := len(l.clients[c.from]); busiest == c.from || own > 0 && len(l.clients[busiest]) <= own+1 {
			return c, "all"
		}
		out = l.clients[busiest][0]
		l.leaveLocked(out)
	}
	l.all++
	l.clients[c.from] = append(l.clients[c.from], c)
	return out, "all"
}

func (l *Listener) leaveLocked(c *connection) {
	has := l.clients[c.from]
	i := slices.Index(has, c)
	if i < 0 {
		return
	}
	l.all--
	if l.clients[c.from] = slices.Delete(has, i, i+1); len(has) == 1 {
		delete(l.clients, c.from)
	}
}

// close closes a connection that is one too many.
func (l *Listener) close(c *connection, why string) {
	_ = c.Conn.Close()
	if l.closed != nil {
		l.closed.Add(context.Background(), 1, metric.WithAttributes(attribute.String("port", l.o.Name), attribute.String("reason", why)))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.o.Log != nil && time.Since(l.told) >= logEvery {
		l.told = time.Now()
		l.o.Log.Warn("closing connections because a connection limit was reached", "port", l.o.Name, "reason", why, "client", c.from, "has", len(l.clients[c.from]), "all", l.all)
	}
}

// connection is counted until it is closed.
type connection struct {
	net.Conn
	from string
	of   *Listener
}

// NetConn is the connection itself.
func (c *connection) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *connection) Close() error {
	c.of.mu.Lock()
	c.of.leaveLocked(c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}
