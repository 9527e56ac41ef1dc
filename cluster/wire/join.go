package wire

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// A joining node has no certificate yet. It uses joinProtocol, in which only the server presents a
// certificate, together with the CA's, whose digest the joining node knows. One request and one response
// follow:
//
//	request   length (4 bytes, big endian, at most maxJoinRequest), body
//	response  verdict (1 byte: 0 accepted, 1 rejected),
//	          length (4 bytes, at most maxJoinResponse), body or reason
const (
	joinProtocol = "quorumta-join/1"

	joinTimeout     = 5 * time.Second
	maxJoinRequest  = 16 << 10
	maxJoinResponse = 64 << 10
	// maxJoins limits concurrent join requests, and maxJoinsPerHost those from one address. A rejected request
	// keeps its slot for joinDelay, which slows down guessing tokens.
	maxJoins        = 16
	maxJoinsPerHost = 4
	joinDelay       = time.Second

	joinAccepted byte = 0
	joinRejected byte = 1
)

// ErrCAMismatch means that Join reached a server whose CA is not the pinned one.
var ErrCAMismatch = errors.New("the server's CA does not match the token: the token belongs to another cluster, or the connection was intercepted")

// JoinError is the other node's reason for rejecting a join request.
type JoinError struct {
	Text string
}

// Error implements error.
func (e *JoinError) Error() string { return "join rejected: " + e.Text }

// wantsToJoin reports whether a client offers only joinProtocol.
func wantsToJoin(hello *tls.ClientHelloInfo) bool {
	return slices.Equal(hello.SupportedProtos, []string{joinProtocol})
}

// joinTLS returns the server configuration for join requests. It requires no client certificate, and presents
// the CA's certificate after the node's.
func (p *Port) joinTLS() *tls.Config {
	c := p.tlsConfig()
	c.NextProtos = []string{joinProtocol}
	c.ClientAuth = tls.NoClientCert
	c.ClientCAs = nil
	c.VerifyPeerCertificate = nil
	c.VerifyConnection = nil
	own := c.Clone()
	c.Certificates = nil
	c.GetConfigForClient = nil
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		cert, err := serverCertificate(own, hello)
		if err != nil {
			return nil, err
		}
		peerCert := *cert
		peerCert.Certificate = append(slices.Clone(cert.Certificate[:1]), p.findIssuer(cert.Certificate[0]))
		return &peerCert, nil
	}
	return c
}

// serverCertificate returns the certificate that a TLS configuration presents.
func serverCertificate(c *tls.Config, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if c.GetCertificate != nil {
		if cert, err := c.GetCertificate(hello); cert != nil || err != nil {
			return cert, err
		}
	}
	if len(c.Certificates) == 0 {
		return nil, errors.New("this node has no cluster certificate")
	}
	return &c.Certificates[0], nil
}

// serveJoin serves one join request and closes the connection.
func (p *Port) serveJoin(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(joinTimeout))
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	request, err := readFrame(conn, maxJoinRequest)
	if err != nil {
		p.reject(conn, "bad join", err)
		return
	}
	// Take a slot only after the request has arrived, so that idle connections cannot use them up.
	from := sourceKey(conn.RemoteAddr())
	if !p.handshakes.beginJoin(from) {
		_, _ = conn.Write(appendFrame([]byte{joinRejected}, []byte("too many nodes are trying to join: try again")))
		p.reject(conn, "busy", nil)
		return
	}
	defer p.handshakes.endJoin(from)
	resp, err := p.o.Join(ctx, request)
	if err == nil && len(resp) > maxJoinResponse {
		err = errors.New("the response from the other node is too long")
	}
	if err == nil {
		_, err = conn.Write(appendFrame([]byte{joinAccepted}, resp))
		p.o.Log.Info("admitted a new node", "peer", conn.RemoteAddr().String(), "err", err)
		return
	}
	select {
	case <-time.After(joinDelay):
	case <-ctx.Done():
	}
	_, _ = conn.Write(appendFrame([]byte{joinRejected}, []byte(err.Error())))
	p.reject(conn, "join", err)
}

// Join sends a join request to the cluster port at address. pin is the SHA-256 of the CA's certificate, and
// nothing is sent to a server whose certificate was not issued by that CA. A rejection is returned as a
// *JoinError.
func Join(ctx context.Context, network Network, address string, pin [32]byte, request []byte) (resp []byte, err error) {
	if len(request) > maxJoinRequest {
		return nil, fmt.Errorf("the join request has %d bytes, but the limit is %d", len(request), maxJoinRequest)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*joinTimeout)
	defer cancel()
	plain, err := network.Dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("the connection for the join request failed: %w", err)
	}
	defer plain.Close()
	defer context.AfterFunc(ctx, func() { _ = plain.SetDeadline(time.Now()) })()
	conn := tls.Client(plain, &tls.Config{
		NextProtos:            []string{joinProtocol},
		MinVersion:            tls.VersionTLS13,
		InsecureSkipVerify:    true, // the chain is verified against the pinned CA
		VerifyPeerCertificate: func(chain [][]byte, _ [][]*x509.Certificate) error { return verifyPinnedChain(chain, pin) },
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("the join request to %s failed: %w", address, err)
	}
	if _, err := conn.Write(appendFrame(nil, request)); err != nil {
		return nil, fmt.Errorf("the join request to %s failed: %w", address, err)
	}
	var verdict [1]byte
	if _, err := io.ReadFull(conn, verdict[:]); err != nil {
		return nil, fmt.Errorf("%s did not respond to the join request; try again: %w", address, err)
	}
	resp, err = readFrame(conn, maxJoinResponse)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the join request to %s failed: %w", address, err)
	case verdict[0] != joinAccepted:
		return nil, &JoinError{string(resp)}
	}
	return resp, nil
}

// verifyPinnedChain checks that chain consists of a leaf certificate and its issuer, whose SHA-256 is pin.
func verifyPinnedChain(chain [][]byte, pin [32]byte) error {
	if len(chain) != 2 {
		return errors.New("the server's CA does not match the token, because it presented none; use a member's cluster port (7900 by default), not its admin or SMTP port")
	}
	if sha256.Sum256(chain[1]) != pin {
		return ErrCAMismatch
	}
	ca, err := x509.ParseCertificate(chain[1])
	if err != nil {
		return err
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	_, err = leaf.Verify(x509.VerifyOptions{Roots: roots})
	return err
}

// appendFrame appends body to b, prefixed with its length.
func appendFrame(b, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
}

// readFrame reads a length-prefixed frame of at most limit bytes.
func readFrame(r io.Reader, limit uint32) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > limit {
		return nil, fmt.Errorf("a message between nodes has %d bytes, but the limit is %d", size, limit)
	}
	body := make([]byte, size)
	_, err := io.ReadFull(r, body)
	return body, err
}
