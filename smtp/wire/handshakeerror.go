package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
)

// errUnexpectedTLS means that a plaintext connection began with a TLS record.
var errUnexpectedTLS = errors.New("received a TLS handshake instead of a command")

// TLS alerts (RFC 8446, section 6).
const (
	alertBadRecordMAC           tls.AlertError = 20
	alertHandshakeFailure       tls.AlertError = 40
	alertBadCertificate         tls.AlertError = 42
	alertUnsupportedCertificate tls.AlertError = 43
	alertCertificateExpired     tls.AlertError = 45
	alertCertificateUnknown     tls.AlertError = 46
	alertUnknownCA              tls.AlertError = 48
	alertProtocolVersion        tls.AlertError = 70
	alertInsufficientSecurity   tls.AlertError = 71
)

// reportHandshakeFailure logs a failed handshake with its likely cause, which it keeps for reportEnd.
func (c *Conn) reportHandshakeFailure(err error) {
	cause := c.explainHandshakeError(err)
	c.o.log().InfoContext(c.ctx, "tls handshake failed", "client", c.conn.RemoteAddr().String(), "error", err, "cause", cause)
	c.progress.handshakeFailure = "TLS handshake failed: " + cause + " (" + err.Error() + ")"
}

// explainHandshakeError returns the likely cause of a failed handshake.
func (c *Conn) explainHandshakeError(err error) string {
	const useImplicitTLS = "this port expects TLS from the first byte; set the client to implicit TLS, or use a STARTTLS port"
	implicit := c.current.verb == ""
	timeout := errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
	record, notTLS := errors.AsType[tls.RecordHeaderError](err)
	// crypto/tls has no types for failed negotiations.
	mentions := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case err == errUnexpectedTLS && c.o.TLS == nil:
		return "the client uses implicit TLS, but this port offers no TLS"
	case err == errUnexpectedTLS:
		return "the client uses implicit TLS on a STARTTLS port; set it to STARTTLS, or use a listener with tls: implicit"
	case isAlert(err, alertUnknownCA):
		return "the client does not trust the issuer of this node's certificate"
	case isAlert(err, alertCertificateExpired):
		return "the client considers the certificate expired; check its dates and the client's clock"
	case isAlert(err, alertBadCertificate, alertUnsupportedCertificate, alertCertificateUnknown):
		return "the client rejected the certificate; it must trust the issuer and connect to a name in the certificate"
	case isAlert(err, alertBadRecordMAC): // with TLS 1.3, OpenSSL sends its alert unencrypted
		return "the client probably rejected the certificate; it must trust the issuer and connect to a name in the certificate"
	case isAlert(err, alertProtocolVersion), mentions("unsupported versions"), notTLS && record.RecordHeader[0] == 0x80: // SSL 2
		return "the client and this listener have no TLS version in common"
	case isAlert(err, alertHandshakeFailure, alertInsufficientSecurity), mentions("supported by both"), mentions("signature algorithms"):
		return "the client supports none of this listener's ciphers, or not the certificate's key type; old devices often need an RSA certificate"
	case notTLS && implicit && startsProxyHeader(record.RecordHeader[:]):
		return errProxyHeader.Error() + "; " + proxyAdvice
	case notTLS && implicit:
		return "the client sent plaintext, but " + useImplicitTLS
	case notTLS:
		return "the client sent plaintext after STARTTLS"
	case timeout && implicit:
		return "the client is probably waiting for a greeting, but " + useImplicitTLS
	case timeout:
		return "the client stopped responding; a firewall may be interfering"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the client closed the connection; it may have rejected the certificate"
	}
	return "the cause is unknown"
}

// isAlert reports whether err is one of the alerts, sent or received. crypto/tls gives them an unexported type that
// has the same text as AlertError.
func isAlert(err error, alerts ...tls.AlertError) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && slices.ContainsFunc(alerts, func(a tls.AlertError) bool { return op.Err.Error() == a.Error() })
}
