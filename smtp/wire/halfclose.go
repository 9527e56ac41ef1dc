package wire

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// A FIN does not say whether the client still reads. A script such as "nc -N" sends it right after its QUIT, without
// having waited for a reply. A client that gives up has waited first, so its QUIT or its FIN comes later.
const (
	// maxQuitDelay is how long after the end of a message a script's QUIT may arrive. It covers a delayed ACK.
	maxQuitDelay = 500 * time.Millisecond
	// maxCloseDelay is how long after its last input a script's FIN may arrive.
	maxCloseDelay = 1500 * time.Millisecond
	// readAheadTimeout limits reading the input that precedes a FIN, all of which has already arrived.
	readAheadTimeout = 5 * time.Second
)

var (
	quitCommand    = regexp.MustCompile(`(?im)^QUIT[ \t\r]*$`)
	messageAndQuit = regexp.MustCompile(`(?ims)^(\.|BDAT \d+ LAST)\r*$.*^QUIT[ \t\r]*$`)
)

// peerState is what Suspend has learned about the client's end of the connection.
type peerState uint8

const (
	peerOpen       peerState = iota
	peerHalfClosed           // it has sent all of its input, and reads the replies
	peerGone
)

// finalInput describes the input of a client that has closed its sending side.
type finalInput struct {
	unread []byte
	// afterMessage is set if unread follows a message that awaits its reply.
	afterMessage bool
	// inputDelay is the time from our last read to the arrival of the last input, and closeDelay from then to the FIN.
	inputDelay, closeDelay time.Duration
}

// isScript reports whether the client has finished its session without waiting for our replies.
func (in finalInput) isScript() bool {
	switch {
	case in.closeDelay > maxCloseDelay:
		return false
	case in.afterMessage && in.inputDelay <= maxQuitDelay:
		return quitCommand.Match(in.unread)
	}
	return messageAndQuit.Match(in.unread)
}

// classifyClose returns the state of a client that has closed or reset the connection. justClosed says whether that
// has happened during this wait; otherwise its time is unknown.
func (c *Conn) classifyClose(watcher closeWatcher, justClosed bool) peerState {
	socket, ok := watcher.(socketWatcher)
	if !ok || socket.onlyResets().PeerClosed() {
		return peerGone
	}
	idle, err := socket.sinceLastInput()
	if err != nil {
		return peerGone
	}
	in := finalInput{afterMessage: c.tx.open, inputDelay: time.Since(c.in.readAt) - idle}
	if justClosed {
		in.closeDelay = idle
	}
	_ = c.conn.SetReadDeadline(time.Now().Add(readAheadTimeout))
	in.unread, err = c.in.readAhead()
	if err != nil || !in.isScript() {
		return peerGone
	}
	return peerHalfClosed
}

// readAhead returns all unread input without consuming it. The client must have closed its sending side, so that the
// socket's receive buffer limits the size.
func (r *reader) readAhead() ([]byte, error) {
	rest, err := io.ReadAll(r.src)
	r.src = bytes.NewReader(rest)
	return slices.Concat(r.buffered(), rest), err
}

// sinceLastInput returns the time since a TCP socket last received data. A FIN does not count.
func (w socketWatcher) sinceLastInput() (time.Duration, error) {
	var info *unix.TCPInfo
	var infoErr error
	err := w.raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil {
		return 0, err
	}
	if infoErr != nil {
		return 0, infoErr
	}
	return time.Duration(info.Last_data_recv) * time.Millisecond, nil
}
