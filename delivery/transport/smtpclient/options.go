package smtpclient

import (
	"time"
)

// Options configures a Conn.
type Options struct {
	// Hostname is the argument of EHLO: a name, or an address literal.
	Hostname string
	Timeouts Timeouts
	// LMTP selects LMTP (RFC 2033), in which the server sends a final reply for each recipient.
	LMTP bool
	// MinBDATBytes is the minimum size in bytes for using BDAT (RFC 3030). 0 means 256 KiB, and a negative value
	// disables BDAT.
	MinBDATBytes int64
}

// Timeouts limits each phase of a session. A zero field selects the default shown, following RFC 5321, section
// 4.5.3.2.
type Timeouts struct {
	Greeting time.Duration // 5 min, for the greeting
	Hello    time.Duration // 5 min, for EHLO, HELO, STARTTLS and RSET
	TLS      time.Duration // 1 min, for the handshake
	Mail     time.Duration // 5 min
	Rcpt     time.Duration // 5 min
	Data     time.Duration // 2 min, for the reply to DATA
	Block    time.Duration // 3 min, for each block that is written, and the reply to a chunk
	Dot      time.Duration // 10 min, for the reply to the final dot
	Quit     time.Duration // 5 s: nothing depends on it
}

// withDefaults returns t with zero fields set to their defaults.
func (t Timeouts) withDefaults() Timeouts {
	for _, f := range []struct {
		d     *time.Duration
		value time.Duration
	}{
		{&t.Greeting, 5 * time.Minute},
		{&t.Hello, 5 * time.Minute},
		{&t.TLS, time.Minute},
		{&t.Mail, 5 * time.Minute},
		{&t.Rcpt, 5 * time.Minute},
		{&t.Data, 2 * time.Minute},
		{&t.Block, 3 * time.Minute},
		{&t.Dot, 10 * time.Minute},
		{&t.Quit, 5 * time.Second},
	} {
		if *f.d == 0 {
			*f.d = f.value
		}
	}
	return t
}
