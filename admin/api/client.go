package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"quorumta/internal/errutil"
)

// Client calls the admin API of a running node.
type Client struct {
	http    *http.Client
	baseURL string
	// local is set if responses do not cross a network, so that compressing them would only cost time.
	local bool
}

// ErrNoQuorum is wrapped by errors that occur because the cluster cannot currently reach a decision. The
// same request may succeed later.
var ErrNoQuorum = errors.New("the cluster has no quorum or is still electing a leader, or a node is unreachable")

// ErrOutcomeUnknown is wrapped by errors after which the requested change may or may not take effect.
var ErrOutcomeUnknown = errors.New("the outcome is unknown: the change may have been applied, or may still be; check the result before you rely on it or try again")

// A node reports ErrOutcomeUnknown by setting OutcomeHeader to OutcomeUnknown in an error response.
const (
	OutcomeHeader  = "Quorumta-Outcome"
	OutcomeUnknown = "unknown"
)

// DialSocket returns a client for the admin socket at path. It connects on first use.
func DialSocket(path string) *Client {
	var d net.Dialer
	return &Client{baseURL: "http://node", local: true, http: &http.Client{Transport: &http.Transport{
		DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return d.DialContext(ctx, "unix", path)
		},
	}}}
}

// DialTLS returns a client for the admin port at host:port. config holds the client's certificate and the
// cluster's CA.
func DialTLS(address string, config *tls.Config) *Client {
	return &Client{baseURL: "https://" + address, http: &http.Client{Transport: adminTransport{&http.Transport{
		TLSClientConfig: config, TLSHandshakeTimeout: 10 * time.Second, ForceAttemptHTTP2: true,
	}}}}
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// CreateJoinToken generates a token that lets one node join the cluster.
func (c *Client) CreateJoinToken(ctx context.Context, lifetime time.Duration) (*TokenResponse, error) {
	return c.Call(ctx, ProcClusterToken, TokenRequest{LifetimeSeconds: int64(lifetime / time.Second)})
}

// Backup writes a backup to w, reports its progress, and returns what it leaves out. The backup is complete only if
// the error is nil.
func (c *Client) Backup(ctx context.Context, w io.Writer, q BackupRequest, progress func(BackupProgress)) (omitted []string, err error) {
	err = c.Stream(ctx, ProcClusterBackup, q, func(p *BackupPart) error {
		if p.Progress != nil {
			progress(*p.Progress)
		}
		if p.Omitted != nil {
			omitted = *p.Omitted
		}
		_, err := w.Write(p.Data)
		return err
	})
	return omitted, err
}

// List returns a page of queued messages.
func (c *Client) List(ctx context.Context, q ListRequest) (*ListResponse, error) {
	return c.Call(ctx, ProcQueueList, q)
}

// Events calls f for each event until the stream ends, ctx is done or f returns an error.
func (c *Client) Events(ctx context.Context, q EventsRequest, f func(*Event) error) error {
	return c.Stream(ctx, ProcEvents, q, func(e *NumberedEvent) error { return f(&e.Event) })
}

// rawResponse is undecoded JSON. Decoding it outside Connect keeps a malformed response apart from a rejected request.
type rawResponse []byte

var _ JSONReader = (*rawResponse)(nil)

// ReadJSON implements JSONReader.
func (r *rawResponse) ReadJSON(text []byte) { *r = bytes.Clone(text) }

// connectClient returns a Connect client that uses c's connections and plain JSON.
func (c *Client) connectClient() *connect.Client {
	options := []connecthttp.Option{connecthttp.WithCodecs(codec{}), connecthttp.WithReadMaxBytes(maxResponseBytes)}
	if c.local {
		options = append(options, connecthttp.WithCompressors())
	}
	return connect.NewClient(connecthttp.NewTransport(c.http, c.baseURL, options...))
}

// Stream calls a streaming procedure and passes each response to f, until the stream ends, ctx is done or f returns an
// error.
func (c *Client) Stream[Q, A any](ctx context.Context, p Stream[Q, A], q Q, f func(*A) error) error {
	// A stream that follows new events never ends, so cancel it or Close would block.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	spec := connect.Spec{Procedure: "/v1/" + string(p), StreamType: connect.StreamTypeServer}
	stream, err := c.connectClient().CallServerStream(ctx, spec, &q)
	if err != nil {
		return explainError(err)
	}
	defer func() {
		cancel()
		_ = stream.Close() // the stream has ended, or we have aborted it
	}()
	for {
		var text rawResponse
		if err := stream.Receive(&text); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return explainError(explainTruncation(err))
		}
		a, err := decodeResponse[A](text)
		if err == nil {
			err = f(a)
		}
		if err != nil {
			return err
		}
	}
}

// Call calls a unary procedure and returns its response. If that is a Result, use Change, which also reports a command
// that did not finish.
func (c *Client) Call[Q, A any](ctx context.Context, p Procedure[Q, A], q Q) (*A, error) {
	text, err := c.call(ctx, string(p), &q)
	if err != nil {
		return nil, err
	}
	return decodeResponse[A](text)
}

// call calls a unary procedure and returns its raw response.
func (c *Client) call(ctx context.Context, method string, q any) (rawResponse, error) {
	text, err := c.callByName(ctx, method, q)
	if err != nil && ctx.Err() != nil && !isRemote(err) {
		return nil, errutil.Mark(fmt.Errorf("stopped waiting for the node (%w); any requested change may or may not have been applied", ctx.Err()),
			ErrOutcomeUnknown)
	}
	if err != nil {
		return nil, withResult(explainError(err), responseHeader(err))
	}
	return text, nil
}

// send calls a unary procedure and returns its raw response. The error still has its Connect code.
func (c *Client) send[Q, A any](ctx context.Context, p Procedure[Q, A], q *Q) (rawResponse, error) {
	return c.callByName(ctx, string(p), q)
}

// callByName is like send, but does not check the type of the request.
func (c *Client) callByName(ctx context.Context, method string, q any) (rawResponse, error) {
	ctx, call := connect.NewClientContext(ctx)
	var text rawResponse
	if err := c.connectClient().CallUnary(ctx, connect.Spec{Procedure: "/v1/" + method}, q, &text); err != nil {
		return nil, &callError{err, call.ResponseHeader()}
	}
	return text, nil
}

// callError is the error of a unary call, together with the header of its response.
type callError struct {
	error
	header *connect.Header
}

// Unwrap returns the error.
func (e *callError) Unwrap() error { return e.error }

// responseHeader returns the header of the response that caused err. The result may be nil, which reads as empty.
func responseHeader(err error) *connect.Header {
	if failed, ok := errors.AsType[*callError](err); ok {
		return failed.header
	}
	return nil
}

// isRemote reports whether the node sent err, as opposed to the client or a proxy producing it.
func isRemote(err error) bool {
	coded, ok := errors.AsType[*connect.Error](err)
	return ok && coded.IsRemote()
}

// decodeResponse parses a JSON response into a new A.
func decodeResponse[A any](text rawResponse) (*A, error) {
	a := new(A)
	if err := json.Unmarshal(text, a); err != nil {
		return nil, fmt.Errorf("cannot read the node's response: %w", err)
	}
	return a, nil
}

// ErrUnreachable is wrapped by the error of a request to a node that does not accept the connection.
var ErrUnreachable = errors.New("cannot reach the node")

// ErrNotFound matches the error of a request for something that does not exist, such as a message.
var ErrNotFound = errors.New("not found")

// unknownFieldPrefix begins the error with which an older node rejects a field. That error has no code of its own.
const unknownFieldPrefix = "unmarshal message: invalid JSON: json: unknown field "

// ErrInvalidRequest means that the node rejected a value in the request, or a field that it does not know.
var ErrInvalidRequest = errors.New("invalid request")

// ErrUnsupportedOption is wrapped by an ErrInvalidRequest for a field that the node does not know.
var ErrUnsupportedOption = errors.New("the node does not support the option")

// ErrRefused matches the error of a request that the cluster's current state does not allow.
var ErrRefused = errors.New("refused")

// explainError converts a Connect error into a message for operators. It distinguishes an unreachable node
// from a cluster without quorum.
func explainError(err error) error {
	remote, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	const interrupted = "the node closed the connection (%s); it may have stopped, and any requested change may or may not have been applied"
	var op *net.OpError
	closed := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
	switch {
	case responseHeader(err).Get(OutcomeHeader) == OutcomeUnknown:
		return errutil.Mark(errutil.Mark(errors.New(remote.Message()), ErrOutcomeUnknown), ErrNoQuorum)
	case errors.Is(err, io.ErrUnexpectedEOF), closed && errors.As(err, &op) && op.Net == "unix":
		return errutil.Mark(fmt.Errorf(interrupted, remote.Message()), ErrOutcomeUnknown)
	case closed:
		return errutil.Mark(fmt.Errorf(interrupted+"; if it is still running, your certificate does not grant access, so ask a cluster administrator for a new one",
			remote.Message()), ErrOutcomeUnknown)
	case remote.Code() == connect.CodeNotFound:
		return errutil.Mark(errors.New(remote.Message()), ErrNotFound)
	case remote.Code() == connect.CodeInvalidArgument && strings.HasPrefix(remote.Message(), unknownFieldPrefix):
		field := strings.TrimPrefix(remote.Message(), unknownFieldPrefix)
		err = fmt.Errorf("%w %s of this request; upgrade it, or send the request to an upgraded node", ErrUnsupportedOption, field)
		return errutil.Mark(err, ErrInvalidRequest)
	case remote.Code() == connect.CodeInvalidArgument:
		return errutil.Mark(errors.New(remote.Message()), ErrInvalidRequest)
	case remote.Code() == connect.CodeFailedPrecondition:
		return errutil.Mark(errors.New(remote.Message()), ErrRefused)
	case remote.Code() == connect.CodeUnimplemented && !remote.IsRemote():
		return fmt.Errorf("the node does not support this request (%s); upgrade it, or send the request to an upgraded node", remote.Message())
	case remote.Code() != connect.CodeUnavailable:
		return errors.New(remote.Message())
	case remote.IsRemote():
		return fmt.Errorf("%w (%s)", ErrNoQuorum, remote.Message())
	}
	return explainConnectError(remote)
}

// explainConnectError explains why a node could not be reached, distinguishing permission and certificate
// problems from network failures.
func explainConnectError(err *connect.Error) error {
	var unknownCA x509.UnknownAuthorityError
	var verifyErr *tls.CertificateVerificationError
	var opErr *net.OpError
	if other := describeOtherService(err); other != "" {
		return fmt.Errorf("%s; %s", other, adminPortAdvice)
	}
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("permission denied on the admin socket; run the command as root or as a member of the socket's group, or use mailq to list the queue (%s)", err.Message())
	case errors.As(err, &unknownCA):
		return fmt.Errorf("the node's certificate is not signed by ca.pem in the --credentials directory; either the CA was rotated and you need new credentials, or the node belongs to another cluster, or this is not its admin port, which is 7980 by default (%s)", err.Message())
	case errors.As(err, &verifyErr):
		return fmt.Errorf("cannot verify the node's certificate: %s", err.Message())
	case errors.As(err, &opErr) && opErr.Op == "remote error":
		return fmt.Errorf("the node rejected your certificate or token, which may have expired or been revoked; ask a cluster administrator to issue a new one. If the token has not been revoked, check that this is the admin port, which is 7980 by default (%s)", err.Message())
	case errors.As(err, &opErr) && opErr.Net == "tcp":
		return fmt.Errorf("%w; check that it is running, and %s: %s", ErrUnreachable, adminPortAdvice, err.Message())
	}
	return fmt.Errorf("%w; check that it is running and that the address is correct: %s", ErrUnreachable, err.Message())
}
