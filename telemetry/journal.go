package telemetry

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"syscall"
)

// isJournalStream reports whether f is connected to the systemd journal, as indicated by
// JOURNAL_STREAM=device:inode (systemd.exec(5)).
func isJournalStream(f *os.File, getenv func(string) string) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", s.Dev, s.Ino)
}

// priorities maps level names to syslog priority prefixes (sd-daemon(3)).
var priorities = []struct{ level, prefix string }{
	{"ERROR", "<3>"}, {"WARN", "<4>"}, {"INFO", "<6>"}, {"DEBUG", "<7>"},
}

// levelPriority returns the syslog priority prefix for a level.
func levelPriority(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "<3>"
	case level >= slog.LevelWarn:
		return "<4>"
	case level >= slog.LevelInfo:
		return "<6>"
	}
	return "<7>"
}

// linePriority returns the syslog priority prefix for a formatted line. In both formats the level follows the
// time.
func linePriority(line []byte) string {
	const maxOffset = 64
	line = line[:min(len(line), maxOffset)]
	for _, key := range []string{`"level":"`, "level="} {
		_, rest, found := bytes.Cut(line, []byte(key))
		for _, p := range priorities {
			if found && bytes.HasPrefix(rest, []byte(p.level)) {
				return p.prefix
			}
		}
	}
	return "<6>"
}
