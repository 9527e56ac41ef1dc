package sim_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/mail"
)

// runLog collects a run's log output, the messages logged as unsettled, and the violations found. It is safe
// for concurrent use.
type runLog struct {
	mu         sync.Mutex
	startedAt  time.Time
	text       bytes.Buffer
	copy       *os.File // may be nil
	buffered   *bufio.Writer
	unsettled  map[mail.MessageID]bool
	leaderless bool // deduplication was suspended at some point
	// The history between rolledBackTo and rolledBackAt was lost when a majority of the disks were rolled back.
	rolledBackTo, rolledBackAt time.Time
	complaints                 []string
	received                   func(on, shard, message string) // observer set by listen; may be nil
	// leftBehind is set if a store was abandoned, whose goroutines never exit.
	leftBehind atomic.Bool
}

const (
	// maxLogBytes limits the log text kept in memory.
	maxLogBytes = 16 << 20
	// maxExcerptLines limits the log lines shown for a failed run.
	maxExcerptLines = 150
	// maxLineBytes limits the length of each line shown.
	maxLineBytes = 400
	// maxComplaints limits the violations shown.
	maxComplaints = 20
)

// newRunLog returns the log for a run. With -simlog it also writes a full copy to a file.
func newRunLog(t *testing.T) *runLog {
	d := &runLog{unsettled: map[mail.MessageID]bool{}}
	if *logTo == "" {
		return d
	}
	name := strings.NewReplacer("/", "-", " ", "-").Replace(t.Name()) + ".log"
	f, err := os.Create(filepath.Join(*logTo, name))
	if err != nil {
		t.Fatal(err)
	}
	d.copy, d.buffered = f, bufio.NewWriter(f)
	t.Cleanup(func() {
		_ = d.buffered.Flush()
		_ = f.Close()
	})
	return d
}

// begin makes the current virtual time the zero of the log's timestamps.
func (d *runLog) begin() { d.startedAt = time.Now() }

// logf writes a line to the log.
func (d *runLog) logf(format string, args ...any) {
	_, _ = d.Write(fmt.Appendf(nil, "%s --- "+format+"\n", append([]any{d.clock(time.Now())}, args...)...))
}

// clock formats a time as seconds since the start of the run.
func (d *runLog) clock(at time.Time) string {
	return fmt.Sprintf("%8.3f", at.Sub(d.startedAt).Seconds())
}

// complain records a violation, which fails the run.
func (d *runLog) complain(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	d.logf("WRONG: %s", text)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.complaints = append(d.complaints, text)
}

// complainAll records each of the violations.
func (d *runLog) complainAll(faults []string) {
	for _, f := range faults {
		d.complain("%s", f)
	}
}

// failed reports whether any violation has been recorded.
func (d *runLog) failed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.complaints) > 0
}

// report fails the test if there were violations. It prints them before the relevant log lines, because long
// output may be truncated.
func (d *runLog) report(t *testing.T) {
	if !d.failed() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	hint := "-simlog DIR keeps all of it"
	if d.copy != nil {
		hint = "all of it is in " + d.copy.Name()
	}
	for i, c := range d.complaints {
		if i == maxComplaints {
			t.Errorf("and %d more", len(d.complaints)-i)
			break
		}
		t.Error(c)
	}
	t.Logf("of the log (%s):\n%s", hint, excerpt(d.text.String(), d.complaints))
}

var (
	messageIDs = regexp.MustCompile(`\b[0-9a-z]{20}\b`)
	shards     = regexp.MustCompile(`\bshard (\d+)`)
	times      = regexp.MustCompile(`\bat +(\d+\.\d{3})\b`)
	lineTime   = regexp.MustCompile(`^(?:t=")? *(\d+\.\d{3})`)
	// others matches routine lines about single messages or unreachable nodes.
	others = regexp.MustCompile(`msg=(accepted|delivered|deferred|failed) |failed to (heartbeat|contact|append)`)
)

// contextSeconds is how much log is shown before and after each time that a violation mentions.
const contextSeconds = 1.5

// excerpt returns the log lines about the messages, shards and times that the violations mention, and about
// injected faults. It keeps only the last maxExcerptLines.
func excerpt(text string, complaints []string) string {
	all := strings.Join(complaints, "\n")
	words := messageIDs.FindAllString(all, -1)
	for _, m := range shards.FindAllStringSubmatch(all, -1) {
		words = append(words, "shard="+m[1]+" ")
	}
	var near []float64
	for _, m := range times.FindAllStringSubmatch(all, -1) {
		at, _ := strconv.ParseFloat(m[1], 64)
		near = append(near, at)
	}
	var lines []string
	for line := range strings.Lines(text) {
		if concerns(line, words, near) {
			if len(line) > maxLineBytes {
				line = line[:maxLineBytes] + "…\n"
			}
			lines = append(lines, line)
		}
	}
	if left := len(lines) - maxExcerptLines; left > 0 {
		lines = append([]string{fmt.Sprintf("(%d lines before)\n", left)}, lines[left:]...)
	}
	return strings.Join(lines, "")
}

func concerns(line string, words []string, near []float64) bool {
	if strings.Contains(line, " --- ") {
		return true
	}
	for _, w := range words {
		if strings.Contains(line, w) {
			return true
		}
	}
	m := lineTime.FindStringSubmatch(line)
	if m == nil || others.MatchString(line) {
		return false
	}
	at, _ := strconv.ParseFloat(m[1], 64)
	for _, n := range near {
		if at > n-contextSeconds && at < n+contextSeconds {
			return true
		}
	}
	return false
}

// listen calls f synchronously for each later log record of any node. f must not write to the log.
func (d *runLog) listen(f func(on, shard, message string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.received = f
}

func (d *runLog) listener() func(on, shard, message string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.received
}

// Write implements io.Writer.
func (d *runLog) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copy != nil {
		_, _ = d.buffered.Write(p)
	}
	if d.text.Len()+len(p) > maxLogBytes {
		d.text.Next(maxLogBytes / 2)
	}
	return d.text.Write(p)
}

func (d *runLog) isUnsettled(id mail.MessageID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unsettled[id]
}

func (d *runLog) isLeaderless() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leaderless
}

// recordRollback records that a majority of the disks are now being rolled back, at most as far as to.
func (d *runLog) recordRollback(to time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rolledBackTo, d.rolledBackAt = to, time.Now()
}

// precedesRollback reports whether the message was submitted before a majority of the disks were rolled back.
func (d *runLog) precedesRollback(l *testMessage) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.rolledBackAt.IsZero() && !l.at.After(d.rolledBackAt)
}

// mayBeRolledBack reports whether a rollback of a majority may have undone the message's acceptance.
func (d *runLog) mayBeRolledBack(l *testMessage) bool {
	precedes := d.precedesRollback(l)
	d.mu.Lock()
	defer d.mu.Unlock()
	return precedes && !l.at.Add(l.pause+l.elapsed).Before(d.rolledBackTo)
}

// handlerFor returns the log handler for a node.
func (d *runLog) handlerFor(name string) slog.Handler {
	text := slog.NewTextHandler(d, &slog.HandlerOptions{
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.String("t", d.clock(time.Now()))
			}
			return a
		},
	})
	return listener{Handler: text.WithAttrs([]slog.Attr{slog.String("on", name)}), diary: d, on: name}
}

// differing is the log message for diverged replicas. The node then rebuilds the wrong replica, so the final
// comparison would not notice.
const differing = "the replicas of a shard differ"

// listener is a log handler that records unsettled messages and diverged replicas, and notifies the observer.
type listener struct {
	slog.Handler
	diary     *runLog
	on, shard string
}

// Enabled implements slog.Handler. Debug records are enabled only while there is an observer.
func (l listener) Enabled(ctx context.Context, level slog.Level) bool {
	return l.Handler.Enabled(ctx, level) || (level >= slog.LevelDebug && l.diary.listener() != nil)
}

// Handle implements slog.Handler.
func (l listener) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "unsettled" {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "id" {
				l.diary.mu.Lock()
				l.diary.unsettled[mail.MessageID(a.Value.String())] = true
				l.diary.mu.Unlock()
			}
			return true
		})
	}
	if strings.HasPrefix(r.Message, "deduplication is suspended") {
		l.diary.mu.Lock()
		l.diary.leaderless = true
		l.diary.mu.Unlock()
	}
	err := l.Handler.Handle(ctx, r)
	if strings.HasPrefix(r.Message, differing) {
		l.diary.complain("%s says: %s", l.on, r.Message)
	}
	if received := l.diary.listener(); received != nil {
		received(l.on, l.shard, r.Message)
	}
	return err
}

// WithAttrs implements slog.Handler.
func (l listener) WithAttrs(attrs []slog.Attr) slog.Handler {
	shard := l.shard
	for _, a := range attrs {
		if a.Key == "shard" {
			shard = a.Value.String()
		}
	}
	return listener{l.Handler.WithAttrs(attrs), l.diary, l.on, shard}
}

// WithGroup implements slog.Handler.
func (l listener) WithGroup(name string) slog.Handler {
	return listener{l.Handler.WithGroup(name), l.diary, l.on, l.shard}
}
