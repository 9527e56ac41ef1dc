package postfix

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"

	"quorumta/internal/lazyregexp"
)

// mailLog receives an instance's log in place of postlogd(8). One goroutine owns the lines.
type mailLog struct {
	conn *net.UnixConn
	path string
	// snapshots carries the lines received so far, in response to snapshotRequest. It is closed when the
	// goroutine ends.
	snapshots chan []string
	// broken ends once a daemon that SMTP sessions depend on has logged a fatal error.
	broken     context.Context
	markBroken context.CancelFunc
}

// sessionFailure matches a fatal error after which master(8) leaves clients waiting instead of disconnecting them.
var sessionFailure = lazyregexp.New(`/(smtpd|cleanup|trivial-rewrite|proxymap)\[\d+\]: fatal: `)

// snapshotRequest is the datagram that asks for the lines. It is not empty, because an empty write fails
// instead of waiting when the socket is busy.
const snapshotRequest = "\x00"

// listenForLog starts receiving log records on the datagram socket at path.
func listenForLog(path string) (*mailLog, error) {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil { // its directory restricts access
		return nil, errors.Join(err, conn.Close())
	}
	l := &mailLog{conn: conn, path: path, snapshots: make(chan []string, 1)}
	l.broken, l.markBroken = context.WithCancel(context.Background())
	go l.receive()
	return l, nil
}

// receive collects records until the socket is closed. It drops the warnings that the forced settings cause.
func (l *mailLog) receive() {
	defer close(l.snapshots)
	var all []string
	for buffer := make([]byte, 1<<16); ; {
		n, err := l.conn.Read(buffer)
		switch line := string(buffer[:max(n, 0)]); {
		case err != nil:
			return
		case line == snapshotRequest:
			l.snapshots <- all
		case !strings.Contains(line, "overriding earlier entry"):
			all = append(all, line)
			if sessionFailure.MatchString(line) {
				l.markBroken()
			}
		}
	}
}

// lines returns every record that was sent before the call. Calls must not overlap.
func (l *mailLog) lines() []string {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: l.path, Net: "unixgram"})
	if err != nil {
		return nil
	}
	defer conn.Close()
	if _, err := conn.Write([]byte(snapshotRequest)); err != nil {
		return nil
	}
	return <-l.snapshots
}

// close closes the socket and waits for the goroutine.
func (l *mailLog) close() {
	_ = l.conn.Close()
	for range l.snapshots {
	}
}
