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

	"connectrpc.com/connect"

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

// Status returns the state of the cluster's nodes and shards.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	return call(ctx, c, ProcClusterStatus, &struct{}{})
}

// Digest returns the digests of all replicas. With deep, they also cover the whole state.
func (c *Client) Digest(ctx context.Context, deep bool) (*Digest, error) {
	return call(ctx, c, ProcClusterDigest, &DigestRequest{Deep: deep})
}

// Drain tells a node to start draining.
func (c *Client) Drain(ctx context.Context, node string, force bool) error {
	_, err := c.StartDrain(ctx, node, force)
	return err
}

// StartDrain is like Drain, and also returns the result.
func (c *Client) StartDrain(ctx context.Context, node string, force bool) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterDrain, &DrainRequest{Node: node, Force: force})
}

// TransferLeadership moves the leadership of a shard to a node.
func (c *Client) TransferLeadership(ctx context.Context, shard uint16, node string) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterTransfer, &TransferRequest{Shard: shard, Node: node})
}

// CreateJoinToken generates a token that lets one node join the cluster.
func (c *Client) CreateJoinToken(ctx context.Context, lifetime time.Duration) (*TokenResponse, error) {
	return call(ctx, c, ProcClusterToken, &TokenRequest{LifetimeSeconds: int64(lifetime / time.Second)})
}

// RemoveMember starts the removal of a member, which continues after the call returns.
func (c *Client) RemoveMember(ctx context.Context, q RemoveRequest) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterRemove, &q)
}

// SetShards sets how many shards accept new mail; 0 means one per member.
func (c *Client) SetShards(ctx context.Context, count int) (Result, error) {
	return callChange(ctx, c, ProcClusterShards, &ShardsRequest{Count: count})
}

// UpgradeStatus returns the status of the cluster's upgrade.
func (c *Client) UpgradeStatus(ctx context.Context) (*Upgrade, error) {
	return call(ctx, c, ProcClusterUpgradeStatus, &struct{}{})
}

// FinishUpgrade enables the newest format version that all members support.
func (c *Client) FinishUpgrade(ctx context.Context) (*FinishUpgradeResponse, error) {
	text, err := c.call(ctx, string(ProcClusterUpgradeFinish), &struct{}{})
	if err != nil {
		return nil, err
	}
	out := &FinishUpgradeResponse{}
	if err := json.Unmarshal(text, out); err != nil {
		return nil, fmt.Errorf("cannot parse the node's response: %w", err)
	}
	return out, nil
}

// SkipEntry makes all replicas of a shard skip a log entry. Unless force is set, a replica must have stopped at
// that entry.
func (c *Client) SkipEntry(ctx context.Context, shard uint16, index uint64, force bool) (Result, error) {
	return callChangeOne(ctx, c, ProcClusterSkip, &SkipRequest{Shard: shard, Index: index, Force: force})
}

// Backup writes a backup to w, reports its progress, and returns what it leaves out. The backup is complete only if
// the error is nil.
func (c *Client) Backup(ctx context.Context, w io.Writer, q BackupRequest, progress func(BackupProgress)) (omitted []string, err error) {
	omitted = []string{"the node's settings and files (it runs an older version)"}
	err = stream(ctx, c, ProcClusterBackup, &q, func(p *BackupPart) error {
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
	return call(ctx, c, ProcQueueList, &q)
}

// Show returns one message and its history.
func (c *Client) Show(ctx context.Context, q ShowRequest) (*ShowResponse, error) {
	return call(ctx, c, ProcQueueShow, &q)
}

// ApplyAction applies an action to messages. As with all methods that return a Result, the result is valid even
// with an error.
func (c *Client) ApplyAction(ctx context.Context, q ActionRequest) (Result, error) {
	return callChange(ctx, c, ProcQueueAction, &q)
}

// Bounce returns messages to their senders.
func (c *Client) Bounce(ctx context.Context, q BounceRequest) (Result, error) {
	return callChange(ctx, c, ProcQueueBounce, &q)
}

// Reroute overrides the next hops of messages.
func (c *Client) Reroute(ctx context.Context, q RerouteRequest) (Result, error) {
	return callChange(ctx, c, ProcQueueReroute, &q)
}

// Edit changes the recipients of a message.
func (c *Client) Edit(ctx context.Context, q EditRequest) (Result, error) {
	return callChange(ctx, c, ProcQueueEdit, &q)
}

// ResumeRestored releases all messages that are suspended because they were restored from a backup.
func (c *Client) ResumeRestored(ctx context.Context, q ResumeRequest) (Result, error) {
	return callChange(ctx, c, ProcQueueResume, &q)
}

// Events calls f for each event until the stream ends, ctx is done or f returns an error.
func (c *Client) Events(ctx context.Context, q EventsRequest, f func(*Event) error) error {
	return stream(ctx, c, ProcEvents, &q, func(e *NumberedEvent) error { return f(&e.Event) })
}

// rawResponse is undecoded JSON. It is the only response type passed to Connect, whose generic code would
// otherwise be compiled once per type.
type rawResponse []byte

var _ JSONReader = (*rawResponse)(nil)

// ReadJSON implements JSONReader.
func (r *rawResponse) ReadJSON(text []byte) { *r = bytes.Clone(text) }

// procedureClient returns a Connect client for the named procedure.
func procedureClient(c *Client, name string) *connect.Client[any, rawResponse] {
	options := clientOptions()
	if c.local {
		options = append(options, connect.WithAcceptCompression("gzip", nil, nil))
	}
	return connect.NewClient[any, rawResponse](c.http, c.baseURL+"/v1/"+name, options...)
}

// stream calls a streaming procedure and passes each decoded response to f.
func stream[Q, A any](ctx context.Context, c *Client, p Stream[Q, A], q *Q, f func(*A) error) error {
	return c.stream(ctx, string(p), q, func(text rawResponse) error {
		a, err := decodeResponse[A](text)
		if err != nil {
			return err
		}
		return f(a)
	})
}

// stream calls a streaming procedure and passes each raw response to f.
func (c *Client) stream(ctx context.Context, method string, q any, f func(rawResponse) error) error {
	// A stream that follows new events never ends, so cancel it or Close would block.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := procedureClient(c, method).CallServerStream(ctx, connect.NewRequest(&q))
	if err != nil {
		return explainError(err)
	}
	for stream.Receive() {
		if err := f(*stream.Msg()); err != nil {
			cancel()
			_ = stream.Close() // we aborted the stream ourselves
			return err
		}
	}
	return errors.Join(explainError(stream.Err()), stream.Close())
}

// call calls a unary procedure and decodes its response.
func call[Q, A any](ctx context.Context, c *Client, p Procedure[Q, A], q *Q) (*A, error) {
	text, err := c.call(ctx, string(p), q)
	if err != nil {
		return nil, err
	}
	return decodeResponse[A](text)
}

// call calls a unary procedure and returns its raw response.
func (c *Client) call(ctx context.Context, method string, q any) (rawResponse, error) {
	a, err := procedureClient(c, method).CallUnary(ctx, connect.NewRequest(&q))
	if err != nil && ctx.Err() != nil && !connect.IsWireError(err) {
		return nil, errutil.Mark(fmt.Errorf("stopped waiting for the node (%w); any requested change may or may not have been applied", ctx.Err()), ErrOutcomeUnknown)
	}
	if err != nil {
		return nil, withResult(explainError(err), err)
	}
	return *a.Msg, nil
}

// send calls a unary procedure for a caller that needs the Connect code of the error.
func send[Q, A any](ctx context.Context, c *Client, p Procedure[Q, A], q *Q) (*connect.Response[rawResponse], error) {
	var request any = q
	return procedureClient(c, string(p)).CallUnary(ctx, connect.NewRequest(&request))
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

// explainError converts a Connect error into a message for operators. It distinguishes an unreachable node
// from a cluster without quorum.
func explainError(err error) error {
	var remote *connect.Error
	if !errors.As(err, &remote) {
		return err
	}
	const interrupted = "the node closed the connection (%s); it may have stopped, and any requested change may or may not have been applied"
	var op *net.OpError
	closed := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
	switch {
	case remote.Meta().Get(OutcomeHeader) == OutcomeUnknown:
		return errutil.Mark(errutil.Mark(errors.New(remote.Message()), ErrOutcomeUnknown), ErrNoQuorum)
	case errors.Is(err, io.ErrUnexpectedEOF), closed && errors.As(err, &op) && op.Net == "unix":
		return errutil.Mark(fmt.Errorf(interrupted, remote.Message()), ErrOutcomeUnknown)
	case closed:
		return errutil.Mark(fmt.Errorf(interrupted+"; if it is still running, your certificate does not grant access, so ask a cluster administrator for a new one", remote.Message()), ErrOutcomeUnknown)
	case remote.Code() == connect.CodeNotFound:
		return errutil.Mark(errors.New(remote.Message()), ErrNotFound)
	case remote.Code() == connect.CodeInvalidArgument && strings.HasPrefix(remote.Message(), unknownFieldPrefix):
		field := strings.TrimPrefix(remote.Message(), unknownFieldPrefix)
		return errutil.Mark(fmt.Errorf("the node does not support the option %s of this request; upgrade it, or send the request to an upgraded node", field), ErrInvalidRequest)
	case remote.Code() == connect.CodeInvalidArgument:
		return errutil.Mark(errors.New(remote.Message()), ErrInvalidRequest)
	case remote.Code() == connect.CodeUnimplemented && !connect.IsWireError(err):
		return fmt.Errorf("the node does not support this request (%s); upgrade it, or send the request to an upgraded node", remote.Message())
	case remote.Code() != connect.CodeUnavailable:
		return errors.New(remote.Message())
	case connect.IsWireError(err):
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
