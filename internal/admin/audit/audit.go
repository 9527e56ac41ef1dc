// Package audit keeps what operators have done: who, when, why, and to what. Each act is a note of
// the cluster, so that all nodes have it, and backups too. No request changes or deletes one.
package audit

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/queue/notes"
)

// Act is what somebody did, or did several times in a row.
type Act struct {
	At time.Time `json:"at"`
	// Node is the one that takes the request.
	Node string `json:"node"`
	By   string `json:"by"`
	// What is named as its command is: "queue hold". How has the rest of the request.
	What string `json:"what"`
	How  string `json:"how,omitempty"`
	Why  string `json:"why,omitempty"`
	// Touched are the first of the messages, nodes or names that it was about, and Count is how many
	// there were.
	Touched []string `json:"touched,omitempty"`
	Count   int      `json:"count,omitempty"`
	// Error is why it was refused, or failed.
	Error string `json:"error,omitempty"`
	// Until is when it was last done, where that was several times.
	Until time.Time `json:"until,omitzero"`
}

// Notes are the cluster's, as the queue has them.
type Notes interface {
	Note(ctx context.Context, key, value string, until time.Time) error
	Unnote(ctx context.Context, key, by, why string) error
	// EachNote goes through the notes whose keys have a prefix, by key.
	EachNote(prefix string, f func(key, value string, until time.Time))
}

// The prefixes of the notes' keys. Acts on mail have a room of their own, so that a script which does
// many of them pushes no other act out.
const (
	prefix       = "audit/"
	mailPrefix   = prefix + "mail/"
	othersPrefix = prefix + "other/"
)

const (
	// Kept is for how long an act is kept. mostBytes bounds the notes of each room, some 5,000 acts: the
	// oldest give way.
	Kept      = 400 * 24 * time.Hour
	mostBytes = 1_500_000
	// An act keeps so many of the things that it touched, and so many octets of each text.
	mostTouched = 20
	longestText = 500
	// recordTime is how long an operator waits for the record. Without a majority it is made later.
	recordTime = time.Second
	// The same act on another message within burstGap goes into the same record, for burstTime at most.
	burstGap  = 10 * time.Second
	burstTime = 10 * time.Minute
)

// Trail has the acts of a cluster. Its methods are safe for concurrent use.
type Trail struct {
	node  string
	notes Notes
	now   func() time.Time
	log   *slog.Logger

	mu     sync.Mutex // guards bursts, and what they have
	bursts map[same]*burst
}

// same is what acts have in common that share a record.
type same struct{ by, what, how, why, failure string }

// burst is a record that may still grow. changed: it is going to be written anew.
type burst struct {
	key     string
	act     Act
	changed bool
	writing sync.Mutex // keeps the writes in order
}

// New makes the trail of a node.
func New(node string, in Notes, now func() time.Time, log *slog.Logger) *Trail {
	return &Trail{node: node, notes: in, now: now, log: log, bursts: map[same]*burst{}}
}

// Add records an act; its time and node are filled in.
func (t *Trail) Add(ctx context.Context, a Act) {
	if b := t.burstOf(a); b != nil {
		t.write(context.WithoutCancel(ctx), b)
		t.makeRoom(context.WithoutCancel(ctx), roomOf(&a))
	}
}

// write writes a record as it is now.
func (t *Trail) write(ctx context.Context, b *burst) {
	b.writing.Lock()
	defer b.writing.Unlock()
	t.mu.Lock()
	value, _ := json.Marshal(&b.act) // texts and numbers can be encoded
	until := b.act.At.Add(Kept)
	b.changed = false
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	err := t.notes.Note(ctx, b.key, string(value), until)
	if errors.Is(err, notes.ErrNoRoom) || errors.Is(err, notes.ErrTooLong) { // after other errors it is recorded later
		t.log.Error("failed to write audit record; the action is recorded only in this node's log", "act", string(value), "error", err)
	}
}

func roomOf(a *Act) string {
	if strings.HasPrefix(a.What, "queue ") {
		return mailPrefix
	}
	return othersPrefix
}

// burstOf puts an act into its record, and returns that if it is new. One that has grown is written
// anew in a moment.
func (t *Trail) burstOf(a Act) *burst {
	a.At, a.Node = t.now().UTC().Truncate(time.Millisecond), t.node
	a.Touched = slices.Clone(a.Touched[:min(len(a.Touched), mostTouched)])
	for _, text := range append([]*string{&a.By, &a.How, &a.Why, &a.Error}, pointers(a.Touched)...) {
		if len(*text) > longestText {
			*text = strings.ToValidUTF8((*text)[:longestText], "") + "…"
		}
	}
	k := same{a.By, a.What, a.How, a.Why, a.Error}
	if len(a.Touched) == 1 {
		k.failure = strings.ReplaceAll(a.Error, a.Touched[0], "")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for other, old := range t.bursts {
		if last := later(old.act.At, old.act.Until); a.At.Sub(last) > burstGap || a.At.Sub(old.act.At) > burstTime {
			delete(t.bursts, other)
		}
	}
	b := t.bursts[k]
	if b == nil || len(a.Touched) != 1 || slices.Contains(b.act.Touched, a.Touched[0]) {
		b = &burst{key: fmt.Sprintf("%s%013d-%.8s", roomOf(&a), a.At.UnixMilli(), rand.Text()), act: a}
		if roomOf(&a) == mailPrefix && len(a.Touched) == 1 {
			t.bursts[k] = b
		}
		return b
	}
	b.act.Until, b.act.Count = a.At, b.act.Count+a.Count
	b.act.Touched = append(b.act.Touched, a.Touched[:min(len(a.Touched), mostTouched-len(b.act.Touched))]...)
	if !b.changed {
		b.changed = true
		time.AfterFunc(recordTime, func() { t.write(context.Background(), b) })
	}
	return nil
}

func pointers(texts []string) (list []*string) {
	for i := range texts {
		list = append(list, &texts[i])
	}
	return list
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// makeRoom ends the oldest acts of a room that is too full.
func (t *Trail) makeRoom(ctx context.Context, room string) {
	ctx, cancel := context.WithTimeout(ctx, recordTime)
	defer cancel()
	total := 0
	for _, n := range slices.Backward(t.all(room)) {
		if total += len(n.Key) + len(n.Value); total > mostBytes && t.notes.Unnote(ctx, n.Key, "", "") != nil {
			return // the next act goes on
		}
	}
}

// all are the notes whose keys have a prefix, the oldest of each room first.
func (t *Trail) all(prefix string) (list []notes.Note) {
	t.notes.EachNote(prefix, func(key, value string, _ time.Time) { list = append(list, notes.Note{Key: key, Value: value}) })
	return list
}

// List lists the acts from a time on and before another one, the newest first. A zero time bounds nothing.
func (t *Trail) List(since, until time.Time) (list []Act) {
	grown := map[string]Act{}
	t.mu.Lock()
	for _, b := range t.bursts {
		grown[b.key] = b.act
	}
	t.mu.Unlock()
	for _, n := range t.all(prefix) {
		a, known := grown[n.Key]
		if (known || json.Unmarshal([]byte(n.Value), &a) == nil) && !later(a.At, a.Until).Before(since) && (until.IsZero() || a.At.Before(until)) {
			list = append(list, a)
		}
	}
	slices.SortStableFunc(list, func(a, b Act) int { return b.At.Compare(a.At) })
	return list
}
