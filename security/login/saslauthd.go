package login

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"time"
)

// maxSASLRequests limits concurrent requests to saslauthd, which has five processes by default.
const maxSASLRequests = 32

// Saslauthd is a backend that uses Cyrus saslauthd, which supports PAM, Kerberos and other mechanisms.
type Saslauthd struct {
	socket string
	slots  chan struct{}
	probeCache
}

// NewSaslauthd returns a backend for the given socket, usually /run/saslauthd/mux.
func NewSaslauthd(socket string) *Saslauthd {
	return &Saslauthd{socket: socket, slots: make(chan struct{}, maxSASLRequests)}
}

// Close implements Backend.
func (s *Saslauthd) Close() error { return nil }

// Check implements Backend. saslauthd ignores the domain unless it runs with -r.
func (s *Saslauthd) Check(ctx context.Context, a Attempt) (Result, error) {
	x, err := s.verify(ctx, a)
	if err == nil && x.Login != "" {
		x, err = s.resolveAccount(ctx, a, x.Login, s.verify)
	}
	return x, err
}

// saslTemporaryFailure matches responses that mean that saslauthd or its backend could not check the password.
// A wrong password yields "NO", "NO PAM auth error" or similar.
var saslTemporaryFailure = regexp.MustCompile(`(?i)\[ALERT\]|internal|lookup failure|insufficient permission|start error|unavailable|verify_init_creds|temporar`)

// verify sends the credentials to saslauthd and classifies its response.
func (s *Saslauthd) verify(ctx context.Context, a Attempt) (Result, error) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return Result{}, fmt.Errorf("%s: too many logins are waiting for saslauthd", s.socket)
	}
	response, err := s.roundTrip(ctx, a)
	switch {
	case err != nil && ctx.Err() != nil:
		return Result{}, fmt.Errorf("%s: timed out waiting for a response", s.socket)
	case err != nil:
		return Result{}, fmt.Errorf("%s: %w", s.socket, err)
	case strings.HasPrefix(response, "OK"):
		return Result{Login: a.Login}, nil
	case strings.HasPrefix(response, "NO") && saslTemporaryFailure.MatchString(response):
		return Result{}, fmt.Errorf("%s: temporary failure in saslauthd: %s", s.socket, strings.TrimSpace(response[2:]))
	case strings.HasPrefix(response, "NO"):
		return Result{Reason: strings.TrimSpace(response[2:])}, nil
	}
	return Result{}, fmt.Errorf("%s: unexpected response; check that this is saslauthd's socket", s.socket)
}

// roundTrip sends user, password, service and realm as length-prefixed strings on a new connection, and
// returns the response string.
func (s *Saslauthd) roundTrip(ctx context.Context, a Attempt) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", s.socket)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	user := a.Login
	realm := ""
	if at := strings.LastIndexByte(user, '@'); at > 0 {
		// Split as libsasl does; saslauthd -r joins them.
		realm = user[at+1:]
		user = user[:at]
	}
	var request []byte
	for _, text := range []string{user, a.Password, "smtp", realm} {
		request = append(binary.BigEndian.AppendUint16(request, uint16(len(text))), text...)
	}
	if _, err := conn.Write(request); err != nil {
		return "", err
	}
	var length [2]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return "", translateEOF(err)
	}
	response := make([]byte, min(binary.BigEndian.Uint16(length[:]), 1024))
	_, err = io.ReadFull(conn, response)
	return string(response), translateEOF(err)
}

// translateEOF converts an end-of-file error to errClosedByServer.
func translateEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errClosedByServer
	}
	return err
}
