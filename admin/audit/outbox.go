package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"quorumta/internal/fileutil"
)

// PendingFileName is the name of the file, in the data directory, with the records that have not been replicated. Each line is
// a record in JSON, and replaces an earlier line with the same ID.
const PendingFileName = "audit-pending"

// maxPending is the maximum number of records of one class that wait for replication. Further ones are lost.
const maxPending = 10_000

// allPending is a limit that selects all waiting records.
const allPending = math.MaxInt

// outbox holds a node's records until they have been replicated. It is safe for concurrent use.
type outbox struct {
	// path is that of the file, or "" to keep the records only in memory.
	path string

	saveMu sync.Mutex // serializes the writes to the file, and guards appendable
	// appendable is set if the file exists and ends with a complete line.
	appendable bool

	mu      sync.Mutex // guards the fields below, the entries and the groups
	entries []*entry   // oldest first
	counts  map[Class]int
	groups  map[groupKey]*group
	// unsaved lists the entries to append to the file. outdated is set if the file differs in any other way.
	unsaved  []*entry
	outdated bool
}

// entry is a record in the outbox.
type entry struct {
	record Record
	// growsUntil is the time until which more requests can be added. The record is not replicated before.
	growsUntil time.Time
	unsaved    bool
	replicated bool
}

// canGrow reports whether more requests can be added to the entry.
func (e *entry) canGrow() bool { return time.Now().Before(e.growsUntil) }

// newOutbox returns an empty outbox.
func newOutbox(path string) *outbox {
	return &outbox{path: path, counts: map[Class]int{}, groups: map[groupKey]*group{}}
}

// load adds the records in a file. It returns the record of a loss if it cannot read all of them.
func (o *outbox) load(path string) *Record {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return new(NewLossRecord(0, "records that were waiting for replication", err.Error()))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	damaged := 0
	byID := map[uint64]*entry{}
	for line := range bytes.Lines(text) {
		var r Record
		switch {
		case json.Unmarshal(line, &r) != nil || !slices.Contains(Classes, r.Class):
			damaged++
		case byID[r.ID] != nil:
			byID[r.ID].record = r
		default:
			byID[r.ID] = &entry{record: r}
			o.entries = append(o.entries, byID[r.ID])
			o.counts[r.Class]++
		}
	}
	if damaged > 0 {
		return new(NewLossRecord(damaged, "records that were waiting for replication", "the file "+path+" is damaged"))
	}
	return nil
}

// appendLocked adds a record and returns its entry. If the class is full, it counts a loss and returns nil.
func (o *outbox) appendLocked(r Record, growsUntil time.Time) *entry {
	if r.Class != Loss && o.counts[r.Class] >= maxPending {
		loss := NewLossRecord(1, "class "+string(r.Class), fmt.Sprintf("%d records were already waiting for replication", maxPending))
		loss.fillDefaults(r.Node, r.At)
		g, _ := o.groupForLocked(groupKeyOf(&loss), time.Minute)
		o.addToGroupLocked(g, loss)
		return nil
	}
	e := &entry{record: r, growsUntil: growsUntil}
	o.entries = append(o.entries, e)
	o.counts[r.Class]++
	o.markUnsavedLocked(e)
	return e
}

// markUnsavedLocked makes the next save write an entry.
func (o *outbox) markUnsavedLocked(e *entry) {
	if !e.unsaved {
		e.unsaved = true
		o.unsaved = append(o.unsaved, e)
	}
}

// save makes the new records durable. With rewrite, it also updates counts and removes replicated records.
// Concurrent calls share a sync.
func (o *outbox) save(rewrite bool) error {
	o.saveMu.Lock()
	defer o.saveMu.Unlock()
	o.mu.Lock()
	list := o.unsaved
	for _, e := range list {
		e.unsaved = false
	}
	o.unsaved = nil
	rewrite = (rewrite && o.outdated) || (len(list) > 0 && !o.appendable)
	if rewrite {
		list = o.entries
		o.outdated = false
	}
	var text []byte
	for _, e := range list {
		text = append(append(text, e.record.encode()...), '\n')
	}
	o.mu.Unlock()
	var err error
	switch {
	case o.path == "" || (!rewrite && len(text) == 0):
		return nil
	case rewrite:
		err = fileutil.ReplaceAtomically(o.path, text)
	default:
		err = appendToFile(o.path, text)
	}
	o.appendable = err == nil
	if err != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.outdated = true
	}
	return err
}

// appendToFile durably appends text to an existing file.
func appendToFile(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// readyEntries returns up to limit entries that can be replicated, oldest first. Their records do not change afterward.
func (o *outbox) readyEntries(limit int) (list []*entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range o.entries {
		if len(list) < limit && !e.canGrow() {
			list = append(list, e)
		}
	}
	return list
}

// remove removes entries that have been replicated.
func (o *outbox) remove(list ...*entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range list {
		if !e.replicated { // the leader can collect a record that is being sent
			e.replicated = true
			o.counts[e.record.Class]--
		}
	}
	o.entries = slices.DeleteFunc(o.entries, func(e *entry) bool { return e.replicated })
	o.outdated = true
}

// isReplicated reports whether an entry has been replicated.
func (o *outbox) isReplicated(e *entry) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return e.replicated
}

// endGroups makes all records ready for replication.
func (o *outbox) endGroups() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.endGroupsLocked()
}

// evictEndedGroups frees the groups whose time is up.
func (o *outbox) evictEndedGroups() {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.groups, func(_ groupKey, g *group) bool { return !time.Now().Before(g.endsAt) })
}

// records returns a copy of all records.
func (o *outbox) records() (list []Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range o.entries {
		list = append(list, e.record)
	}
	return list
}

// hasLoss reports whether a record of a loss is waiting.
func (o *outbox) hasLoss() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.counts[Loss] > 0
}

// WritePending writes a node's file of waiting records, for an offline command. It has the records of the file from, if
// that exists, followed by the given ones.
func WritePending(path, from, node string, records ...Record) error {
	o := newOutbox(path)
	if loss := o.load(from); loss != nil {
		records = append(records, *loss)
	}
	for _, r := range records {
		r.fillDefaults(node, time.Now())
		o.add(r)
	}
	if err := o.save(true); err != nil {
		return fmt.Errorf("cannot write the audit record: %w", err)
	}
	return nil
}
