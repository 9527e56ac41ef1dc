package admin

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"quorumta/admin/audit"
)

// invalidCredentials is why a client has no role. The cluster keeps too little about a former token to be more precise.
const invalidCredentials = "the credentials are missing, unknown, revoked or expired"

// noAccessError rejects a certificate that the cluster's CA has signed, but that has no role.
type noAccessError struct{ name string }

// Error implements error.
func (e *noAccessError) Error() string {
	return fmt.Sprintf("the certificate of %q does not grant access to the admin port", e.name)
}

// recordFailedHandshake records a closed connection whose TLS handshake this node has refused. It ignores clients that
// gave up by themselves or do not speak TLS, such as health checks.
func (s *Auditor) recordFailedHandshake(conn *tls.Conn) {
	var (
		noAccess   *noAccessError
		unverified *tls.CertificateVerificationError
		network    net.Error
	)
	peer := conn.RemoteAddr().String()
	err := conn.Handshake() // the result of the earlier handshake
	if err == nil {
		return
	}
	switch {
	case errors.As(err, &noAccess):
		s.recordRefusedCredentials("certificate "+noAccess.name, peer, "", err.Error())
	case errors.As(err, &unverified):
		s.recordRefusedCredentials("an invalid certificate", peer, fmt.Sprintf("; %.200s", unverified.Err), invalidCredentials)
	case errors.As(err, &network), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF): // the client gave up
	case conn.ConnectionState().CipherSuite != 0:
		s.recordRefusedCredentials("nobody", peer, "", invalidCredentials)
	}
}

// recordRefusedCredentials audits credentials that the admin port has refused, and logs the first of a group. Anyone can cause
// this, so the record is a failed login, which cannot evict those of authenticated users. by and reason select the
// group, and must not contain text that the client can choose.
func (s *Auditor) recordRefusedCredentials(by, peer, details, reason string, attributes ...any) {
	host, _, _ := net.SplitHostPort(peer) // the server has set it
	a := audit.Record{Class: audit.FailedLogin, By: by, Action: audit.ActionConnect, Arguments: "admin port; from " + host + details, Error: reason}
	if s.trail.SubmitFirst(a) {
		s.log.Warn("operator refused", append(attributes, "by", by, "peer", peer, "error", reason+details)...)
	}
}
