package rejectlog

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// Options configures a Log. All fields are required, and the functions must be safe for concurrent use.
type Options struct {
	// Dir is a directory for the Log's exclusive use, and Node the name of this node.
	Dir, Node string
	// Discards makes it a log of discarded mail. The clients believe that mail to be sent, so no record is summarized
	// or waits for the next periodic write.
	Discards bool
	// Retention returns the retention period; 0 disables the log. Nothing expires until the period is known.
	Retention func() (period time.Duration, known bool)
	// Peers returns the other members and whether each is alive. Call sends an RPC to one.
	Peers func() map[string]bool
	Call  rpc.CallFunc
	// OnWritten is called after each write to a file.
	OnWritten func()
	Now       func() time.Time
	Log       *slog.Logger
}

const (
	// writeInterval is how often rejections are written. A crash loses those since the last write.
	writeInterval = time.Second
	// maxBufferedBytes limits the bytes that are buffered while the disk is stalled.
	maxBufferedBytes = 8 << 20
	// Of similar rejections, only the first maxSimilar per minute are stored individually. The rest are
	// summarized in one record every summaryInterval. maxGroups limits the groups that are tracked.
	maxSimilar      = 100
	summaryInterval = 10 * time.Second
	maxGroups       = 10_000
	// maxSimilarFailures replaces maxSimilar for failures, whose summary is written once a minute.
	maxSimilarFailures = 3
)

// Log is one node's log of rejections or discards. Its methods are safe for concurrent use.
type Log struct {
	o     Options
	files fileSet
	// urgent makes Run write without delay.
	urgent chan struct{}

	mu sync.Mutex // guards the fields below; not held during file I/O
	// buffered holds the lines that have not been written yet. newest is the time of the latest line in Unix
	// microseconds.
	buffered []byte
	newest   int64
	groups   map[groupKey]*groupCounter
	// droppedCount counts the rejections dropped from a full buffer since the last warning.
	droppedCount int
}

// groupKey holds the fields that similar rejections have in common.
type groupKey struct {
	client, login, assigned, from, rule, stage string
	code                                       [3]byte
	// cause is set only for failures.
	cause string
}

// groupCounter tracks one group during the current minute: seen rejections were stored, and counted summarizes the
// excess.
type groupCounter struct {
	storedCount int
	summary     *Rejection
}

// New returns a Log. Its files are not loaded until Run.
func New(o Options) *Log {
	return &Log{o: o, files: fileSet{dir: o.Dir, maxSize: maxBytes}, groups: map[groupKey]*groupCounter{}, urgent: make(chan struct{}, 1)}
}

// Add records a rejection or discard, filling in its time and count. It never waits for the disk.
func (l *Log) Add(r Rejection) {
	if l.o.Discards {
		l.addDiscard(r)
		return
	}
	if r.Stage == "connect" && r.Rule == "" && strings.HasPrefix(r.Reply, "421 4.3.2") { // every health check of an unready node
		l.AddFailure(r)
		return
	}
	k := groupKey{client: r.Client, login: r.Login, assigned: r.AssignedApp, from: r.From, rule: r.Rule, stage: r.Stage}
	if r.Stage == "auth" {
		k.login = strings.Clone(k.login[:min(len(k.login), maxTextBytes)]) // the client chooses the name and its length
	}
	copy(k.code[:], r.Reply)
	l.add(r, k, maxSimilar)
}

// AddFailure is like Add for a failed session or request. It stores far fewer of a client's repetitions, which a
// misconfigured health check produces without end. Details in parentheses do not make a cause different.
func (l *Log) AddFailure(r Rejection) {
	cause, _, _ := strings.Cut(r.Reply, " (")
	l.add(r, groupKey{client: r.Client, login: r.Login, assigned: cmp.Or(r.AssignedApp, r.App), stage: r.Stage, cause: cause}, maxSimilarFailures)
}

// addDiscard stores r, and has it written at once.
func (l *Log) addDiscard(r Rejection) {
	if period, _ := l.o.Retention(); period <= 0 {
		return
	}
	r.Count = 1
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendLocked(&r)
	select {
	case l.urgent <- struct{}{}:
	default:
	}
}

// add stores r, or only counts it if its group has used up its allowance for the current minute.
func (l *Log) add(r Rejection, k groupKey, allowance int) {
	if period, _ := l.o.Retention(); period <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.groups[k]
	if f == nil && len(l.groups) < maxGroups {
		f = new(groupCounter)
		l.groups[k] = f
	}
	if f == nil || f.storedCount < allowance {
		if f != nil {
			f.storedCount++
		}
		r.Count = 1
		l.appendLocked(&r)
		return
	}
	if f.summary == nil {
		f.summary = &Rejection{Since: l.o.Now()}
	}
	r.Count = f.summary.Count + 1
	r.Since = f.summary.Since
	*f.summary = r
}

// appendLocked gives r a unique timestamp and buffers its line. If the buffer is full, it counts r as lost.
func (l *Log) appendLocked(r *Rejection) {
	if len(l.buffered) >= maxBufferedBytes {
		l.droppedCount += r.Count
		return
	}
	now := l.o.Now().UnixMicro()
	if l.newest > now+time.Minute.Microseconds() { // a clock that was ahead has been corrected
		l.newest = 0
	}
	l.newest = max(l.newest+1, now)
	r.At = time.UnixMicro(l.newest)
	l.buffered = r.appendLine(l.buffered)
}

// flushSummaries buffers the summary record of each flood of rejections. With reset, it includes failures, and
// restarts every group's allowance of individual records.
func (l *Log) flushSummaries(reset bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, f := range l.groups {
		if f.summary != nil && (reset || k.cause == "") {
			l.appendLocked(f.summary)
			f.summary = nil
		}
	}
	if reset {
		l.groups = map[groupKey]*groupCounter{}
	}
}

// Run writes and prunes the log files until ctx is done. It always returns nil, because mail does not depend
// on them.
func (l *Log) Run(ctx context.Context) error {
	err := l.files.load()
	defer l.files.close()
	tick := timeutil.NewAlignedTicker(writeInterval)
	defer tick.Stop()
	var warnedAt time.Time
	for round := 1; ctx.Err() == nil; round++ {
		if err != nil && time.Since(warnedAt) > time.Hour {
			warnedAt = time.Now()
			l.o.Log.Warn("failed to store rejected mail records; they will be missing from searches", "records", l.recordNoun(), "error", err)
		}
		select {
		case <-tick.C:
		case <-l.urgent:
		case <-ctx.Done():
		}
		if ctx.Err() != nil || round%int(summaryInterval/writeInterval) == 0 {
			l.flushSummaries(ctx.Err() != nil || round%int(time.Minute/writeInterval) == 0)
		}
		err = l.flush()
	}
	return nil
}

// flush writes the buffered lines and prunes old files. Lines stay in the buffer until the write has returned,
// so that a search always finds them.
func (l *Log) flush() (err error) {
	l.mu.Lock()
	lines := l.buffered
	last := l.newest
	dropped := l.droppedCount
	l.droppedCount = 0
	l.mu.Unlock()
	if dropped > 0 {
		l.o.Log.Warn("dropped rejected mail records because the disk could not keep up; they will be missing from searches", "records", l.recordNoun(), "count", dropped)
	}
	if len(lines) > 0 {
		err = l.files.write(lines, last)
		l.o.OnWritten()
		l.mu.Lock()
		l.buffered = append([]byte(nil), l.buffered[len(lines):]...) // copy, since a search may be reading the old buffer
		l.mu.Unlock()
	}
	var expired int64
	if period, known := l.o.Retention(); known {
		expired = l.o.Now().Add(-period).UnixMicro()
	}
	if e := l.files.prune(expired); err == nil {
		err = e
	}
	return err
}
