// Package transcript records the SMTP dialogues of one node while an operator has asked for them.
//
// It never sees a connection's bytes. The SMTP server and client describe each command and reply to a Session, and
// pass neither SASL responses nor content. Transcripts exist only in memory, and are limited in time and size.
package transcript

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The limits of captures, on each node.
const (
	MaxDuration = time.Hour
	// Retention is how long a capture can be read after its time is up.
	Retention    = 15 * time.Minute
	maxLines     = 5000
	maxBytes     = 512 << 10
	maxLineBytes = 512
	maxRunning   = 8
	maxRetained  = 16
)

// ErrBusy means that the node runs as many captures as it allows.
var ErrBusy = errors.New("too many captures are running; stop one (see quorumta transcript --list) or wait until it ends")

// Capture describes a request for transcripts.
type Capture struct {
	ID string `json:"capture"`
	Selector
	By      string    `json:"by,omitempty"`
	Started time.Time `json:"started"`
	Seconds int       `json:"seconds"`
}

// Duration returns how long the capture runs, unless it is stopped or fills up.
func (c *Capture) Duration() time.Duration { return time.Duration(c.Seconds) * time.Second }

// State says whether a capture is running on a node, or why it has ended.
type State string

// The states of a capture.
const (
	Running State = "running"
	Expired State = "expired"
	Stopped State = "stopped"
	Full    State = "full"
)

// Snapshot is one node's part of a capture. It is the zero value if the node does not have the capture.
type Snapshot struct {
	Capture
	State State  `json:"state"`
	Lines []Line `json:"lines,omitempty"`
}

// recording is a capture on this node.
type recording struct {
	Capture
	// serial numbers the recordings of a Recorder.
	serial uint64

	// Recorder.mu guards these fields.
	state    State
	lines    []Line
	bytes    int
	sessions int
}

// Recorder holds the captures of a node. The zero value is ready, and is safe for concurrent use.
type Recorder struct {
	// running points to an immutable list, and is nil if that would be empty. Sessions read it without the lock.
	running atomic.Pointer[[]*recording]
	serial  atomic.Uint64

	mu  sync.Mutex   // guards all
	all []*recording // oldest first
}

// Start starts a capture, which ends by itself. Its time is measured from now, since the nodes' clocks may differ.
func (r *Recorder) Start(c Capture) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.findLocked(c.ID) != nil {
		return nil
	}
	if running := r.running.Load(); running != nil && len(*running) >= maxRunning {
		return ErrBusy
	}
	if len(r.all) >= maxRetained {
		r.deleteLocked(r.all[slices.IndexFunc(r.all, func(x *recording) bool { return x.state != Running })])
	}
	x := &recording{Capture: c, serial: r.serial.Add(1), state: Running}
	r.all = append(r.all, x)
	r.publishLocked()
	duration := min(c.Duration(), MaxDuration)
	time.AfterFunc(duration, func() { r.end(c.ID, Expired) })
	time.AfterFunc(duration+Retention, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.deleteLocked(x)
	})
	return nil
}

// Stop ends a capture. Its lines can still be read.
func (r *Recorder) Stop(id string) { r.end(id, Stopped) }

// Read returns a capture without its first skip lines.
func (r *Recorder) Read(id string, skip int) Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.findLocked(id)
	if x == nil {
		return Snapshot{}
	}
	skip = min(max(skip, 0), len(x.lines))
	return Snapshot{Capture: x.Capture, State: x.state, Lines: slices.Clone(x.lines[skip:])}
}

// List returns all captures, without their lines.
func (r *Recorder) List() (list []Snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.all {
		list = append(list, Snapshot{Capture: x.Capture, State: x.state})
	}
	return list
}

// end gives a running capture its final state.
func (r *Recorder) end(id string, state State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.findLocked(id); x != nil && x.state == Running {
		x.state = state
		r.publishLocked()
	}
}

// findLocked returns the recording with an ID, or nil.
func (r *Recorder) findLocked(id string) *recording {
	for _, x := range r.all {
		if x.ID == id {
			return x
		}
	}
	return nil
}

// deleteLocked removes a recording and frees its lines, although an idle session may still refer to it.
func (r *Recorder) deleteLocked(x *recording) {
	x.lines = nil
	r.all = slices.DeleteFunc(r.all, func(other *recording) bool { return other == x })
	r.publishLocked()
}

// publishLocked updates the list of running captures.
func (r *Recorder) publishLocked() {
	running := slices.DeleteFunc(slices.Clone(r.all), func(x *recording) bool { return x.state != Running })
	if len(running) == 0 {
		r.running.Store(nil)
		return
	}
	r.running.Store(&running)
}

// add appends the lines of a session to a recording, and returns the session's number, which is assigned if it is 0.
func (r *Recorder) add(x *recording, session int, lines ...Line) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if session == 0 {
		x.sessions++
		session = x.sessions
	}
	for _, line := range lines {
		if x.state != Running {
			break
		}
		line.Session = session
		x.lines = append(x.lines, line)
		x.bytes += len(line.Text)
		if len(x.lines) >= maxLines || x.bytes >= maxBytes {
			x.state = Full
			r.publishLocked()
		}
	}
	return session
}
