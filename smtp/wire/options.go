package wire

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

// Backend creates sessions.
type Backend interface {
	// NewSession is called on the connection's goroutine for each EHLO and HELO, after the previous session's
	// Logout. An error is sent as the reply.
	NewSession(c *Conn) (Session, error)
}

// Session handles the commands of a connection after EHLO.
type Session interface {
	gosmtp.Session
	// IsOwnClient reports whether the client is one of ours.
	IsOwnClient() bool
	// Unknown handles an unknown command. It returns an SMTPError to replace the default reply, or nil.
	Unknown(command string) error
}

// Options configures connections, which share it. It must not be copied or modified. Sizes and counts must be
// positive unless zero is documented.
type Options struct {
	// Hostname appears in the greeting and the EHLO reply.
	Hostname string
	// Greeting is the text of the 220 reply. It begins with a host name and contains the word ESMTP. The
	// default is Hostname + " ESMTP quorumta".
	Greeting string
	// Backend creates the sessions.
	Backend Backend
	// TLS, if not nil, enables STARTTLS.
	TLS *tls.Config
	// RequireTLS rejects MAIL without TLS (530 5.7.0).
	RequireTLS bool
	// Login verifies credentials and returns the login, or "" if they are wrong. It is called on the
	// connection's goroutine with a timeout, and must log rejections itself. An error is a temporary failure.
	// If Login is nil, AUTH is disabled.
	Login func(ctx context.Context, name, password string) (login string, err error)
	// IsSecret, if not nil, reports whether a user name is really a secret. Such a login fails, and the name is not recorded.
	IsSecret func(name string) bool
	// CertificateLogin, if not nil, returns the login that a client certificate grants through AUTH EXTERNAL, or "".
	CertificateLogin func(*tls.ConnectionState) (login string)
	// Offers, if not nil, returns the client-specific extensions for a connection's context.
	Offers func(context.Context) Offers
	// Greet, if not nil, decides how to greet a client. With implicit TLS it is called after the handshake.
	Greet func(*Conn) Greeting
	// Now is the wall clock (default time.Now).
	Now func() time.Time
	// MaxMessageBytes is the maximum content size in bytes, announced by SIZE.
	MaxMessageBytes int64
	// MaxRecipients is announced by LIMITS. Further recipients get 452 4.5.3.
	MaxRecipients int
	// MaxCommandBytes is the maximum length of a command line, including CRLF.
	MaxCommandBytes int
	// MaxLineBytes is the maximum length of a content line, including CRLF.
	MaxLineBytes int
	// MaxErrors is the number of 5xx replies since the last accepted message that closes the connection.
	// Accepted recipients raise it for their transaction. Zero means no limit.
	MaxErrors int
	// IdleTimeout is the timeout for a command or for the next bytes of content.
	IdleTimeout time.Duration
	// MinBytesPerSecond is the minimum average rate of content in bytes per second, after a grace period of IdleTimeout
	// (default 500).
	MinBytesPerSecond int64
	// OnReply, if not nil, is called for each reply. verb is a known uppercase verb, "CONNECT" for the
	// greeting, "DOT" for the reply to content, or "?".
	OnReply func(verb string, code int)
	// OnRejected, if not nil, is called on the connection's goroutine for each reply that rejects or defers mail.
	OnRejected func(*Conn, Rejection)
	// OnFailed, if not nil, is called on the connection's goroutine at the end of a connection that failed for another
	// reason. The stage is tls or session, and Reply holds the cause.
	OnFailed func(*Conn, Rejection)
	// Log receives session panics and failed handshakes (default slog.Default).
	Log *slog.Logger

	buffers buffers // shared by the readers
}

const (
	defaultMinRate = 500
	// handshakeTimeout limits a TLS handshake.
	handshakeTimeout = 30 * time.Second
	// writeTimeout limits a write of replies.
	writeTimeout = time.Minute
	// drainingIdleTimeout caps IdleTimeout while the server is draining.
	drainingIdleTimeout = 30 * time.Second
)

// minRate returns MinBytesPerSecond or its default.
func (o *Options) minRate() int64 {
	if o.MinBytesPerSecond > 0 {
		return o.MinBytesPerSecond
	}
	return defaultMinRate
}

// greeting returns Greeting or its default.
func (o *Options) greeting() string {
	if o.Greeting == "" {
		return o.Hostname + " ESMTP quorumta"
	}
	return o.Greeting
}

// offers returns the result of Offers, or the zero value if it is nil.
func (o *Options) offers(ctx context.Context) Offers {
	if o.Offers == nil {
		return Offers{}
	}
	return o.Offers(ctx)
}

// now returns the time from Now, or from time.Now if it is nil.
func (o *Options) now() time.Time {
	if o.Now == nil {
		return time.Now()
	}
	return o.Now()
}

// log returns Log or its default.
func (o *Options) log() *slog.Logger {
	if o.Log != nil {
		return o.Log
	}
	return slog.Default()
}

// observe passes a reply to OnReply, if it is set.
func (o *Options) observe(verb string, code int) {
	if o.OnReply != nil {
		o.OnReply(verb, code)
	}
}
