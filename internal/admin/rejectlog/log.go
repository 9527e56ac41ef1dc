package rejectlog

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"quorumta/queue/call"
)

// Options say what a Log works with. All fields are needed; the functions are called from many goroutines.
type Options struct {
	// Dir is a folder for it alone, Node the name of its node.
	Dir, Node string
	// Keep is for how long refusals are kept; 0: none is.
	Keep time.Duration
	// Others are the other members, and whether they live. Call asks one.
	Others func() map[string]bool
	Call   call.Func
	// Written is called each time that refusals were written to a file.
	Written func()
	Now     func() time.Time
	Log     *slog.Logger
}

const (
	// writeEvery is how often refusals are written: a process that is killed loses those since.
	writeEvery = time.Second
	// mostWaiting bounds the octets that wait for a disk which hangs.
	mostWaiting = 8 << 20
	// Of refusals that differ in their recipients alone, the first mostAlike of a minute are kept. The
	// others are counted, and written as one each countEvery. mostKinds bounds what is watched so.
	mostAlike  = 100
	countEvery = 10 * time.Second
	mostKinds  = 10_000
)

// Log has the refusals of a node. Its methods are safe for concurrent use.
type Log struct {
	o     Options
	files files

	mu sync.Mutex // guards all below; not held while files are used
	// waiting are lines that are in no file yet, and newest is the time of the last of all, in microseconds.
	waiting []byte
	newest  int64
	alike   map[kind]*flood
	// lost counts refusals that found no room among those that wait, until the log has said so.
	lost int
}

// kind is what refusals have in common that are counted together.
type kind struct {
	client, login, from, rule, stage string
	code                             [3]byte
}

// flood is how many of a kind have come in this minute; counted are those that are not written.
type flood struct {
	seen    int
	counted *Refusal
}

// New makes a log. Run reads its files.
func New(o Options) *Log {
	return &Log{o: o, files: files{dir: o.Dir, most: mostBytes}, alike: map[kind]*flood{}}
}

// Add notes a refusal; its times, count and node are filled in. It waits for no disk.
func (l *Log) Add(r Refusal) {
	if l.o.Keep <= 0 {
		return
	}
	k := kind{client: r.Client, login: r.Login, from: r.From, rule: r.Rule, stage: r.Stage}
	copy(k.code[:], r.Reply)
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.alike[k]
	if f == nil && len(l.alike) < mostKinds {
		f = new(flood)
		l.alike[k] = f
	}
	if f == nil || f.seen < mostAlike {
		if f != nil {
			f.seen++
		}
		r.Count = 1
		l.appendLocked(&r)
		return
	}
	if f.counted == nil {
		f.counted = &Refusal{Since: l.o.Now()}
	}
	r.Count, r.Since = f.counted.Count+1, f.counted.Since
	*f.counted = r
}

func (l *Log) appendLocked(r *Refusal) {
	if len(l.waiting) >= mostWaiting {
		l.lost += r.Count
		return
	}
	now := l.o.Now().UnixMicro()
	if l.newest > now+time.Minute.Microseconds() { // a clock that was ahead has been corrected
		l.newest = 0
	}
	l.newest = max(l.newest+1, now)
	r.At = time.UnixMicro(l.newest)
	l.waiting = r.appendLine(l.waiting)
}

// endFloods writes down what was counted. With anew, each kind may have its first ones kept again.
func (l *Log) endFloods(anew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.alike {
		if f.counted != nil {
			l.appendLocked(f.counted)
			f.counted = nil
		}
	}
	if anew {
		l.alike = map[kind]*flood{}
	}
}

// Run writes and deletes files until ctx ends. It returns nil: mail goes on without them.
func (l *Log) Run(ctx context.Context) error {
	err := l.files.load()
	defer l.files.close()
	tick := time.NewTicker(writeEvery)
	defer tick.Stop()
	var warned time.Time
	for turn := 1; ctx.Err() == nil; turn++ {
		if err != nil && time.Since(warned) > time.Hour {
			warned = time.Now()
			l.o.Log.Warn("failed to store rejected mail records; they will be missing from searches", "error", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if ctx.Err() != nil || turn%int(countEvery/writeEvery) == 0 {
			l.endFloods(turn%int(time.Minute/writeEvery) == 0)
		}
		err = l.write()
	}
	return nil
}

// write writes what waits. Lines wait until their file has them, so that a search finds them somewhere.
func (l *Log) write() (err error) {
	l.mu.Lock()
	lines, last, lost := l.waiting, l.newest, l.lost
	l.lost = 0
	l.mu.Unlock()
	if lost > 0 {
		l.o.Log.Warn("dropped rejected mail records because the disk could not keep up; they will be missing from searches", "count", lost)
	}
	if len(lines) > 0 {
		err = l.files.write(lines, last)
		l.o.Written()
		l.mu.Lock()
		l.waiting = append([]byte(nil), l.waiting[len(lines):]...) // a search may be reading the old ones
		l.mu.Unlock()
	}
	if e := l.files.prune(l.o.Now().Add(-l.o.Keep).UnixMicro()); err == nil {
		err = e
	}
	return err
}
