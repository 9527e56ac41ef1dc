package group

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// Raft's errors about a restarting member or an idle shard are logged at debug level. Other errors remain warnings.
func TestPeerRestartLogsNoWarning(t *testing.T) {
	var out bytes.Buffer
	log := newRaftLogger(slog.New(slog.NewTextHandler(&out, nil)))
	for _, err := range []error{
		io.EOF, fmt.Errorf("read: %w", net.ErrClosed),
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, &net.OpError{Op: "read", Err: syscall.ECONNRESET},
	} {
		log.Error("failed to heartbeat to", "peer", "n2", "error", err)
	}
	log.Error("peer has newer term, stopping replication", "peer", "n2")
	log.Error("failed to take snapshot", "error", raft.ErrNothingNewToSnapshot)
	if out.Len() > 0 {
		t.Errorf("routine errors logged %s, want nothing", out.String())
	}
	log.Error("failed to decode incoming command", "error", errors.New("msgpack: bad byte"))
	log.Error("failed to get log", "index", 7, "error", io.ErrUnexpectedEOF)
	if strings.Count(out.String(), "level=WARN") != 2 {
		t.Errorf("log = %q, want two warnings", out.String())
	}
}
