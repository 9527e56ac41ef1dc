package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// recordingWriter records the log's output and the number of writes.
type recordingWriter struct {
	mu sync.Mutex
	bytes.Buffer
	writes int
}

func (s *recordingWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	return s.Buffer.Write(p)
}

// messages returns the logged messages in order, separated by spaces.
func (s *recordingWriter) messages() string {
	var all []string
	for line := range strings.Lines(s.String()) {
		_, rest, _ := strings.Cut(line, "msg=")
		all = append(all, strings.Fields(rest)[0])
	}
	return strings.Join(all, " ")
}

// TestLinesAreBatched checks that lines wait at most lineDelay, and that a warning flushes them at once.
func TestLinesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s recordingWriter
		log, lines, err := newLog(Options{LogFormat: "text", LogTo: &s})
		if err != nil {
			t.Fatal(err)
		}
		expect := func(stage, want string, writes int) {
			t.Helper()
			synctest.Wait()
			s.mu.Lock()
			defer s.mu.Unlock()
			if got := s.messages(); got != want || s.writes != writes {
				t.Errorf("%s: got %q in %d writes, want %q in %d", stage, got, s.writes, want, writes)
			}
		}
		for range 2 {
			s = recordingWriter{}
			log.Info("a")
			log.With("x", 1).Info("b")
			expect("at once", "", 0)
			time.Sleep(lineDelay)
			expect("after the delay", "a b", 1)
		}
		log.Info("c")
		log.With("x", 1).WithGroup("g").Warn("d")
		expect("a warning", "a b c d", 2)
		log.Info("e")
		time.Sleep(lineDelay - 1)
		expect("just before the delay", "a b c d", 2)
		lines.Flush()
		expect("flushed", "a b c d e", 3)
		time.Sleep(lineDelay)
		expect("nothing waits", "a b c d e", 3)
	})
}

func TestFullBatchIsWrittenImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s recordingWriter
		log, _, err := newLog(Options{LogTo: &s})
		if err != nil {
			t.Fatal(err)
		}
		long := strings.Repeat("x", batchBytes/4)
		for range 4 {
			log.LogAttrs(context.Background(), slog.LevelInfo, long)
		}
		synctest.Wait()
		if n := strings.Count(s.String(), long); n != 4 || s.writes != 1 {
			t.Errorf("got %d lines in %d writes, want 4 in 1", n, s.writes)
		}
		time.Sleep(lineDelay)
	})
}

// stalledWriter blocks every write until let is closed.
type stalledWriter struct {
	recordingWriter
	let chan struct{}
}

func (s *stalledWriter) Write(p []byte) (int, error) {
	<-s.let
	return s.recordingWriter.Write(p)
}

// TestStalledDestinationDoesNotBlockLogging also checks that memory is limited, and that dropped lines are
// counted and reported later.
func TestStalledDestinationDoesNotBlockLogging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stalledWriter{let: make(chan struct{})}
		log, lines, err := newLog(Options{LogTo: s})
		if err != nil {
			t.Fatal(err)
		}
		log.Warn("the first line")
		time.Sleep(lineDelay + stallTimeout)
		start := time.Now()
		const n = 30
		for range n {
			log.Warn(strings.Repeat("x", maxBufferedBytes/10))
		}
		lines.mu.Lock()
		size := cap(lines.current) + cap(lines.spare) + len(lines.fullBuffers)*maxBufferedBytes
		lines.mu.Unlock()
		if elapsed := time.Since(start); elapsed != 0 || size > 3*maxBufferedBytes {
			t.Errorf("logging took %v and %d bytes, want no time and a limited buffer", elapsed, size)
		}
		lines.Flush()
		if elapsed := time.Since(start); elapsed != flushTimeout {
			t.Errorf("Flush() took %v, want flushTimeout", elapsed)
		}
		lost := lines.Dropped()
		if lost < n/2 || lost >= n {
			t.Errorf("Dropped() = %d of %d lines, want at least half but not all", lost, n)
		}
		close(s.let)
		lines.Flush()
		text := s.String()
		if got := int64(strings.Count(text, "xxx\"")); got != n-lost || !strings.Contains(text, fmt.Sprintf(`"dropped":%d}`, lost)) {
			t.Errorf("%d of %d lines written and %d dropped, want the rest written and the loss reported: %.300s",
				got, n, lost, text[strings.LastIndex(text, `{"time`):])
		}
		if lines.Dropped() != lost {
			t.Errorf("Dropped() = %d after recovery, want it unchanged", lines.Dropped())
		}
	})
}

// A burst that is many times the size of a buffer arrives complete and in order, although the writer falls behind. Even
// before a stall is detected, memory is limited.
func TestBurstIsNotDroppedWhileDestinationKeepsUp(t *testing.T) {
	const lineBytes, perBuffer = 1024, maxBufferedBytes / 1024
	for buffers, complete := range map[int]bool{10: true, 2 * maxFullBuffers: false} {
		synctest.Test(t, func(t *testing.T) {
			s := &stalledWriter{let: make(chan struct{})}
			lines := newLineWriter(s)
			var want strings.Builder
			start := time.Now()
			for i := range buffers * perBuffer {
				line := fmt.Sprintf("%*d\n", lineBytes-1, i)
				want.WriteString(line)
				lines.WriteLevel(slog.LevelInfo, []byte(line))
			}
			if elapsed := time.Since(start); elapsed != 0 {
				t.Errorf("logging waited for %v", elapsed)
			}
			close(s.let)
			lines.Flush()
			got, lost := s.String(), int(lines.Dropped())
			if complete && (got != want.String() || lost != 0) {
				t.Errorf("%d of %d bytes were written and %d lines dropped, want all lines in order", len(got), want.Len(), lost)
			}
			if len(got) > (maxFullBuffers+2)*maxBufferedBytes || len(got)+lost*lineBytes != want.Len() {
				t.Errorf("%d of %d bytes were written and %d lines dropped, want a limited backlog and the rest counted", len(got), want.Len(), lost)
			}
		})
	}
}

// brokenPipe is a destination whose reader has exited.
type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestFailedWritesAreCountedAsDropped(t *testing.T) {
	clearOTelEnv(t)
	tel := start(t, Options{Service: "quorumta", LogTo: brokenPipe{}})
	if _, page := get(t, tel.Handler(func() error { return nil }), "/metrics"); !strings.Contains(page, "quorumta_log_dropped_lines_total 0") {
		t.Errorf("/metrics lacks a zero count of dropped lines:\n%s", page)
	}
	tel.Log().Warn("a")
	tel.Log().Info("b")
	if err := tel.Flush(t.Context()); err != nil {
		t.Error(err)
	}
	if _, page := get(t, tel.Handler(func() error { return nil }), "/metrics"); !strings.Contains(page, "quorumta_log_dropped_lines_total 2") {
		t.Errorf("/metrics does not count 2 dropped lines:\n%s", page)
	}
}
