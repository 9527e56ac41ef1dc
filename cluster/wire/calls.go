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

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"quorumta/cluster/control"
	"quorumta/internal/connectutil"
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
	// recoveredHeader has the caller's cluster ID if that is in Options.RecoveredFrom.
	recoveredHeader = "Quorumta-Recovered-From"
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

// callOptions limit the size of messages and turn off compression, in both directions.
var callOptions = []connecthttp.Option{connecthttp.WithReadMaxBytes(maxCallBytes), connecthttp.WithCompressors()}

// rpcEndpoint is the port's HTTP/2 server and client for RPCs.
type rpcEndpoint struct {
	port   *Port
	mux    *http.ServeMux
	server *http.Server
	client *http.Client
	// rejections writes the responses to rejected callers.
	rejections *connecthttp.ErrorWriter
	// handling counts the running handlers, for which http.Server.Close does not wait. It is incremented under
	// mu, and never after dialed is nil.
	handling sync.WaitGroup

	mu           sync.Mutex // guards the rest
	handlers     map[string]Handler
	clients      map[string]*connect.Client // by node name
	dialed       map[*dialedConn]struct{}   // nil once closed
	closedByPeer map[string]bool            // the members that have closed their latest connection
}

// newRPCEndpoint sets up the RPC server and client of a port.
func newRPCEndpoint(p *Port) *rpcEndpoint {
	c := &rpcEndpoint{
		port:         p,
		rejections:   connecthttp.NewErrorWriter(),
		mux:          http.NewServeMux(),
		handlers:     map[string]Handler{},
		clients:      map[string]*connect.Client{},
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
	serve := func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		var request wrapperspb.BytesValue
		if err := stream.Receive(&request); err != nil {
			return err
		}
		call, _ := connect.CallInfoForServerContext(ctx) // every handler has one
		var resp []byte
		err := p.o.Authorize(callerName(ctx), method)
		if err == nil {
			resp, err = h(extractTrace(ctx, call.RequestHeader()), callerName(ctx), request.GetValue())
		}
		if err != nil {
			if kind := c.errorName(err); kind != "" {
				call.ResponseHeader().Set(kindHeader, kind)
			}
			// CodeAborted distinguishes a handler's error from a transport error.
			return connect.NewError(connect.CodeAborted, err.Error())
		}
		return stream.Send(wrapperspb.Bytes(resp))
	}
	unary := connectutil.NewHandler(connect.Spec{Procedure: rpcPathPrefix + method}, serve, callOptions...)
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
		err := connect.Errorf(connect.CodePermissionDenied, "node %s rejected a request from %s: %s", e.port.o.Self, id, reason.explain())
		if e.port.o.RejectionDetail != nil && reason == verdictWrongNode && r.Header.Get(clusterHeader) == e.port.o.Cluster {
			w.Header().Set(rejectionHeader, e.port.o.RejectionDetail(control.NameOf(id)))
		}
		if cluster := r.Header.Get(clusterHeader); slices.Contains(e.port.o.RecoveredFrom, cluster) {
			w.Header().Set(recoveredHeader, cluster)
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
	if node == control.NameOf(p.o.Self) {
		return p.calls.callLocal(ctx, method, request)
	}
	return p.CallRemote(ctx, node, method, request)
}

// CallRemote is like Call, but dials the member's address even if it has this node's name.
func (p *Port) CallRemote(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	if _, ok := p.members.address(node); !ok {
		return nil, fmt.Errorf("%w: %q is not a member of the cluster", ErrUnreachable, node)
	}
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(clusterHeader, p.o.Cluster)
	call.RequestHeader().Set(fromHeader, p.o.Self)
	injectTrace(ctx, call.RequestHeader())
	var resp wrapperspb.BytesValue
	err := p.calls.clientFor(node).CallUnary(ctx, connect.Spec{Procedure: rpcPathPrefix + method}, wrapperspb.Bytes(request), &resp)
	coded, _ := errors.AsType[*connect.Error](err)
	switch {
	case err == nil:
		return resp.GetValue(), nil
	case coded.IsRemote() && coded.Code() == connect.CodeAborted:
		return nil, &CallError{Text: coded.Message(), kind: p.o.Errors[call.ResponseHeader().Get(kindHeader)]}
	case coded.IsRemote() && coded.Code() == connect.CodePermissionDenied:
		p.reportRejection(node, call.ResponseHeader())
		return nil, errutil.Mark(fmt.Errorf("%w: %w", ErrNotMember, err), ErrUnreachable)
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return nil, errutil.Mark(fmt.Errorf("%w (%w)", rpc.ErrNoMethod, err), ErrUnreachable)
	}
	return nil, fmt.Errorf("%w: the %q request to %s failed: %w", ErrUnreachable, method, node, err)
}

// reportRejection passes the details with which a member has rejected this node to the callbacks in Options.
func (p *Port) reportRejection(member string, details *connect.Header) {
	if reason := details.Get(rejectionHeader); reason != "" && p.o.OnRejected != nil {
		p.o.OnRejected(member, reason)
	}
	if cluster := details.Get(recoveredHeader); cluster != "" && cluster == p.o.Cluster && p.o.OnRecovered != nil {
		p.o.OnRecovered(member)
	}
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

// clientFor returns the cached client for a node.
func (e *rpcEndpoint) clientFor(node string) *connect.Client {
	scheme := "https://"
	if e.port.o.TLS == nil {
		scheme = "http://"
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	client := e.clients[node]
	if client == nil {
		client = connect.NewClient(connecthttp.NewTransport(e.client, scheme+node, callOptions...))
		e.clients[node] = client
	}
	return client
}
