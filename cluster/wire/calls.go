package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"quorumta/cluster/control"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

const (
	// rpcPathPrefix is the URL path of all RPCs, up to the method name.
	rpcPathPrefix = "/quorumta.cluster.v1/"
	// maxCallBytes limits the size of a request or response, in bytes.
	maxCallBytes = 16 << 20

	clusterHeader   = "Quorumta-Cluster"
	kindHeader      = "Quorumta-Error"
	rejectionHeader = "Quorumta-Tell" // carries Options.RejectionDetail to a non-member
	fromHeader      = "Quorumta-From" // the caller's Raft ID; with TLS, the name must match the certificate
)

// Errors returned by Call, in addition to *CallError.
var (
	// ErrUnreachable means that the RPC got no response from a handler. The handler may have run.
	ErrUnreachable = errors.New("node not reachable")
	// ErrNotMember means that the node does not recognize the caller as a member of its cluster. The error also
	// matches ErrUnreachable.
	ErrNotMember = errors.New("this node is not recognized as a cluster member")
)

// Handler serves an RPC. from is the name in the caller's certificate.
type Handler func(ctx context.Context, from string, request []byte) ([]byte, error)

// CallError is an error returned by an RPC handler. If that error matched one of Options.Errors, so does the
// CallError.
type CallError struct {
	Text string
	kind error // the matching entry of Options.Errors, or nil
}

// Error implements error.
func (e *CallError) Error() string { return e.Text }

// Unwrap returns the matching entry of Options.Errors, if any.
func (e *CallError) Unwrap() error { return e.kind }

// errorName returns the name of the entry in Options.Errors that err matches, or "".
func (e *rpcEndpoint) errorName(err error) string {
	for _, name := range slices.Sorted(maps.Keys(e.port.o.Errors)) {
		if errors.Is(err, e.port.o.Errors[name]) {
			return name
		}
	}
	return ""
}

type callClient = connect.Client[wrapperspb.BytesValue, wrapperspb.BytesValue]

// rpcEndpoint is the port's HTTP/2 server and client for RPCs.
type rpcEndpoint struct {
	port   *Port
	mux    *http.ServeMux
	server *http.Server
	client *http.Client
	// rejections writes the responses to rejected callers.
	rejections *connect.ErrorWriter
	// handling counts the running handlers, for which http.Server.Close does not wait. It is incremented under
	// mu, and never after dialed is nil.
	handling sync.WaitGroup

	mu           sync.Mutex // guards the rest
	handlers     map[string]Handler
	clients      map[string]*callClient   // by URL
	dialed       map[*dialedConn]struct{} // nil once closed
	closedByPeer map[string]bool          // the members that have closed their latest connection
}

// newRPCEndpoint sets up the RPC server and client of a port.
func newRPCEndpoint(p *Port) *rpcEndpoint {
	c := &rpcEndpoint{
		port:         p,
		rejections:   connect.NewErrorWriter(),
		mux:          http.NewServeMux(),
		handlers:     map[string]Handler{},
		clients:      map[string]*callClient{},
		dialed:       map[*dialedConn]struct{}{},
		closedByPeer: map[string]bool{},
	}
	// HTTP/2 pings detect an unresponsive peer.
	pings := &http.HTTP2Config{SendPingTimeout: 3 * time.Second, PingTimeout: 2 * time.Second}
	protocols := new(http.Protocols)
	protocols.SetHTTP2(p.o.TLS != nil)
	protocols.SetUnencryptedHTTP2(p.o.TLS == nil)
	c.server = &http.Server{
		Handler:           c.mux,
		Protocols:         protocols,
		HTTP2:             pings,
		ReadHeaderTimeout: admitTimeout,
		ErrorLog:          slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug),
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		name, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		return c.port.dial(ctx, name, callProtocol, func(conn net.Conn) net.Conn { return c.track(name, conn) })
	}
	c.client = &http.Client{Transport: &http.Transport{
		DialContext:       dial,
		DialTLSContext:    dial,
		Protocols:         protocols,
		HTTP2:             pings,
		ForceAttemptHTTP2: true,
	}}
	return c
}

// dialedConn is an outgoing RPC connection, tracked so that it can be closed at shutdown.
type dialedConn struct {
	net.Conn
	calls  *rpcEndpoint
	member string
}

// track registers an outgoing connection so that close can close it.
func (e *rpcEndpoint) track(member string, conn net.Conn) net.Conn {
	d := &dialedConn{conn, e, member}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dialed == nil {
		_ = conn.Close()
		return conn
	}
	e.dialed[d] = struct{}{}
	delete(e.closedByPeer, member)
	return d
}

// Read implements net.Conn.
func (d *dialedConn) Read(p []byte) (int, error) {
	n, err := d.Conn.Read(p)
	if err == io.EOF {
		d.calls.mu.Lock()
		d.calls.closedByPeer[d.member] = true
		d.calls.mu.Unlock()
	}
	return n, err
}

// ClosedByPeer reports whether a member has closed this node's latest RPC connection to it, as opposed to resetting it or
// falling silent.
func (p *Port) ClosedByPeer(member string) bool {
	p.calls.mu.Lock()
	defer p.calls.mu.Unlock()
	return p.calls.closedByPeer[member]
}

// Close implements net.Conn.
func (d *dialedConn) Close() error {
	d.calls.mu.Lock()
	delete(d.calls.dialed, d)
	d.calls.mu.Unlock()
	return d.Conn.Close()
}

// serve runs the HTTP/2 server on l until close is called.
func (e *rpcEndpoint) serve(l net.Listener) {
	if err := e.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		e.port.o.Log.Error("the cluster RPC server stopped", "err", err)
	}
}

// close aborts all RPCs in both directions, and waits for the handlers.
func (e *rpcEndpoint) close() {
	_ = e.server.Close()
	e.mu.Lock()
	open := e.dialed
	e.dialed = nil
	e.mu.Unlock()
	for d := range open {
		_ = d.Conn.Close()
	}
	e.client.CloseIdleConnections()
	e.handling.Wait()
}

// Handle registers the handler of an RPC method. It must be called before Run.
func (p *Port) Handle(method string, h Handler) {
	c := p.calls
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handlers[method] = h
	unary := connect.NewUnaryHandler(rpcPathPrefix+method,
		func(ctx context.Context, r *connect.Request[wrapperspb.BytesValue]) (*connect.Response[wrapperspb.BytesValue], error) {
			var resp []byte
			err := p.o.Authorize(callerName(ctx), method)
			if err == nil {
				resp, err = h(extractTrace(ctx, r.Header()), callerName(ctx), r.Msg.GetValue())
			}
			if err != nil {
				// CodeAborted distinguishes a handler's error from a transport error.
				rpcErr := connect.NewError(connect.CodeAborted, err)
				if kind := c.errorName(err); kind != "" {
					rpcErr.Meta().Set(kindHeader, kind)
				}
				return nil, rpcErr
			}
			return connect.NewResponse(wrapperspb.Bytes(resp)), nil
		},
		connect.WithReadMaxBytes(maxCallBytes), connect.WithCompression("gzip", nil, nil))
	c.mux.Handle(rpcPathPrefix+method, c.requireMember(unary))
}

// beginHandler registers a running handler. It returns false if the port is closing.
func (e *rpcEndpoint) beginHandler() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dialed == nil {
		return false
	}
	e.handling.Add(1)
	return true
}

type callerKey struct{}

// caller identifies the sender of an RPC.
type caller struct {
	name, id    string
	certificate control.Certificate
	nonMember   bool // not a member on this node's map
}

// callerName returns the name of the node whose RPC is being served in ctx.
func callerName(ctx context.Context) string {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c.name
}

// CallerID returns the Raft ID, name/incarnation, of the node whose RPC is being served in ctx. The name is
// authenticated, but the incarnation is not.
func CallerID(ctx context.Context) string {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c.id
}

// requireMember wraps h so that it serves only members of this cluster and permitted introductions. Other
// callers are logged and rejected.
func (e *rpcEndpoint) requireMember(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !e.beginHandler() {
			http.Error(w, "the node is shutting down", http.StatusServiceUnavailable)
			return
		}
		defer e.handling.Done()
		id := r.Header.Get(fromHeader)
		from := control.NameOf(id)
		if r.TLS != nil {
			from = e.port.memberName(r.TLS.PeerCertificates[0])
		}
		_, member := e.port.members.address(from)
		reason := verdictWrongCluster
		if !member || control.NameOf(id) != from {
			reason = verdictWrongNode
		} else if r.Header.Get(clusterHeader) == e.port.o.Cluster {
			sender := caller{name: from, id: id, certificate: control.Certificate{Name: from}}
			h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, sender)))
			return
		}
		sender, permitted := e.identifyNonMember(r)
		e.port.o.OnUnrecognized(UnrecognizedCall{
			Address: r.RemoteAddr, Certificate: sender.certificate, SameCluster: r.Header.Get(clusterHeader) == e.port.o.Cluster,
		})
		if permitted {
			if r.TLS != nil {
				w.Header().Set("Connection", "close")
			}
			h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, sender)))
			return
		}
		level := slog.LevelWarn
		if e.port.members.leftRecently(control.NameOf(id)) {
			level = slog.LevelInfo
		}
		e.port.o.Log.Log(r.Context(), level, "cluster call refused", "peer", r.RemoteAddr, "from", id, "reason", reason.String())
		err := connect.NewError(connect.CodePermissionDenied, fmt.Errorf("node %s rejected a request from %s: %s", e.port.o.Self, id, reason.explain()))
		if e.port.o.RejectionDetail != nil && reason == verdictWrongNode && r.Header.Get(clusterHeader) == e.port.o.Cluster {
			err.Meta().Set(rejectionHeader, e.port.o.RejectionDetail(control.NameOf(id)))
		}
		if r.TLS != nil {
			w.Header().Set("Connection", "close")
		}
		if err := e.rejections.Write(w, r, err); err != nil {
			e.port.o.Log.Debug("failed to send the rejection of a cluster RPC", "err", err)
		}
	})
}

// Call runs an RPC method on any member, including this node. An error from the handler is returned as a
// *CallError. Any other error wraps ErrUnreachable, and the handler may have run.
func (p *Port) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	c := p.calls
	if node == control.NameOf(p.o.Self) {
		return c.callLocal(ctx, method, request)
	}
	if _, ok := p.members.address(node); !ok {
		return nil, fmt.Errorf("%w: %q is not a member of the cluster", ErrUnreachable, node)
	}
	r := connect.NewRequest(wrapperspb.Bytes(request))
	r.Header().Set(clusterHeader, p.o.Cluster)
	r.Header().Set(fromHeader, p.o.Self)
	injectTrace(ctx, r.Header())
	resp, err := c.clientFor(node, method).CallUnary(ctx, r)
	switch {
	case err == nil:
		return resp.Msg.GetValue(), nil
	case connect.IsWireError(err) && connect.CodeOf(err) == connect.CodeAborted:
		var e *connect.Error
		errors.As(err, &e)
		return nil, &CallError{Text: e.Message(), kind: p.o.Errors[e.Meta().Get(kindHeader)]}
	case connect.IsWireError(err) && connect.CodeOf(err) == connect.CodePermissionDenied:
		var e *connect.Error
		if errors.As(err, &e) && e.Meta().Get(rejectionHeader) != "" && p.o.OnRejected != nil {
			p.o.OnRejected(e.Meta().Get(rejectionHeader))
		}
		return nil, errutil.Mark(fmt.Errorf("%w: %w", ErrNotMember, err), ErrUnreachable)
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return nil, errutil.Mark(fmt.Errorf("%w (%w)", rpc.ErrNoMethod, err), ErrUnreachable)
	}
	return nil, fmt.Errorf("%w: the %q request to %s failed: %w", ErrUnreachable, method, node, err)
}

// callLocal runs a method on this node without using the network.
func (e *rpcEndpoint) callLocal(ctx context.Context, method string, request []byte) ([]byte, error) {
	e.mu.Lock()
	h := e.handlers[method]
	e.mu.Unlock()
	if h == nil {
		return nil, errutil.Mark(fmt.Errorf("%w (method %q)", rpc.ErrNoMethod, method), ErrUnreachable)
	}
	self := caller{name: control.NameOf(e.port.o.Self), id: e.port.o.Self}
	resp, err := h(context.WithValue(ctx, callerKey{}, self), self.name, request)
	if err != nil {
		return nil, &CallError{Text: err.Error(), kind: e.port.o.Errors[e.errorName(err)]}
	}
	return resp, nil
}

// clientFor returns the cached client for a method on a node.
func (e *rpcEndpoint) clientFor(node, method string) *callClient {
	scheme := "https://"
	if e.port.o.TLS == nil {
		scheme = "http://"
	}
	url := scheme + node + rpcPathPrefix + method
	e.mu.Lock()
	defer e.mu.Unlock()
	client := e.clients[url]
	if client == nil {
		client = connect.NewClient[wrapperspb.BytesValue, wrapperspb.BytesValue](e.client, url,
			connect.WithReadMaxBytes(maxCallBytes), connect.WithAcceptCompression("gzip", nil, nil))
		e.clients[url] = client
	}
	return client
}
