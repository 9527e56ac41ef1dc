package group

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger forwards Raft's log to slog one level lower, because Raft's errors, such as a failed heartbeat,
// are routine for an operator.
type raftLogger struct {
	hclog.Logger // provides the methods that Raft does not use
	log          *slog.Logger
}

// newRaftLogger returns an hclog.Logger that writes to a slog.Logger.
func newRaftLogger(to *slog.Logger) hclog.Logger {
	return &raftLogger{hclog.NewNullLogger(), to}
}

// Log implements hclog.Logger. It logs each message one level lower than Raft requests, and routine errors at debug
// level.
func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	slogLevel := slog.LevelDebug
	switch level {
	case hclog.Error:
		slogLevel = slog.LevelWarn
		if isRoutineError(msg, args) {
			slogLevel = slog.LevelDebug
		}
	case hclog.Warn:
		slogLevel = slog.LevelInfo
	case hclog.Trace, hclog.Debug:
		slogLevel = slog.LevelDebug - 4
	}
	if !l.log.Enabled(context.Background(), slogLevel) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = f[1:]
		}
	}
	l.log.Log(context.Background(), slogLevel, "raft: "+msg, args...)
}

// networkFailurePrefixes lists the prefixes of Raft's log messages about failed communication with a peer.
var networkFailurePrefixes = []string{
	"failed to heartbeat", "failed to appendEntries", "failed to pipeline", "failed to start pipeline", "failed to make request",
	"failed to decode incoming", "failed to flush response",
}

// isRoutineError reports whether a Raft error message is about the snapshot of an idle shard, or is one that every
// shard logs several times a second while a member restarts. The leader logs the outage separately.
func isRoutineError(msg string, args []any) bool {
	if strings.HasPrefix(msg, "peer has newer term") || slices.Contains(args, any(raft.ErrNothingNewToSnapshot)) {
		return true
	}
	if !slices.ContainsFunc(networkFailurePrefixes, func(begin string) bool { return strings.HasPrefix(msg, begin) }) {
		return false
	}
	for _, a := range args {
		err, ok := a.(error)
		var netErr net.Error
		if ok && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.As(err, &netErr)) {
			return true
		}
	}
	return false
}

// Trace implements hclog.Logger.
func (l *raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (l *raftLogger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (l *raftLogger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

// With implements hclog.Logger.
func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{l.Logger, l.log.With(args...)}
}

// Named implements hclog.Logger.
func (l *raftLogger) Named(string) hclog.Logger { return l }
