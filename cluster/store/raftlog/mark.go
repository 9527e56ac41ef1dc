package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// markWriteDelay is the delay between Raise and the write to the file.
const markWriteDelay = 100 * time.Millisecond

// The file has two 4 KiB slots per shard, at offset (2·shard + slot)·4096. They are written alternately, so a
// write torn by a crash leaves the previous one intact:
//
//	magic 4 · version 2 · shard 2 · sequence 8 · term 8 · index 8 · ballots 8 · CRC32C 4
//
// Numbers are big-endian, and the checksum covers all preceding bytes. Version 1 had no ballots. The valid
// slot with the higher sequence number is current. An unused slot is all zeros or beyond the end of the file.
const (
	markMagic        = "QTMK"
	markVersion      = 2
	markSlotSize     = 4096
	markRecordSize   = 4 + 2 + 2 + 8 + 8 + 8 + 8 + 4
	markRecordSizeV1 = markRecordSize - 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrMarkDamaged means that a shard's mark is missing or unreadable, so the loss of its log's tail could go
// unnoticed. The replica must rejoin as new.
var ErrMarkDamaged = errors.New("this file is damaged or incomplete, so the node cannot detect lost disk writes; run quorumta cluster rejoin")

// MarkFileOptions configures a MarkFile. Every field is required.
type MarkFileOptions struct {
	FS   vfs.FS
	Path string
	Log  *slog.Logger
	// Fail is called, from any goroutine, with the error of a failed read, write or sync. Nothing is written
	// after a failed write or sync.
	Fail func(error) error
}

// MarkFile holds the marks of all shards. A background goroutine writes the raised marks with one shared sync.
type MarkFile struct {
	o    MarkFileOptions
	file vfs.File
	wake chan struct{}
	stop chan struct{}
	done chan struct{}

	writeMu  sync.Mutex // serializes writes; guards failed and each HighWaterMark.seq
	writeErr error
	mu       sync.Mutex // guards marks and the values in them
	marks    map[uint16]*HighWaterMark
}

// HighWaterMark is one shard's high-water mark. It is safe for concurrent use.
type HighWaterMark struct {
	file    *MarkFile
	shard   uint16
	seq     uint64
	pending markValue
	onDisk  markValue
}

type markValue struct{ term, index, stableWrites uint64 }

// less orders marks by term and then index.
func (v markValue) less(w markValue) bool {
	return v.term < w.term || (v.term == w.term && v.index < w.index)
}

// OpenMarkFile opens or creates the file and starts its writer, which Close stops.
func OpenMarkFile(o MarkFileOptions) (*MarkFile, error) {
	f, err := o.FS.OpenReadWrite(o.Path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("cannot open the high-water mark file, which the node uses to detect lost disk writes: %w", err)
	}
	m := &MarkFile{
		o:     o,
		file:  f,
		wake:  make(chan struct{}, 1),
		stop:  make(chan struct{}),
		done:  make(chan struct{}),
		marks: map[uint16]*HighWaterMark{},
	}
	go m.run()
	return m, nil
}

// run writes raised marks until Close.
func (f *MarkFile) run() {
	defer close(f.done)
	for {
		select {
		case <-f.wake:
		case <-f.stop:
			return
		}
		select {
		case <-time.After(markWriteDelay):
		case <-f.stop:
			return
		}
		if f.writeRaised() != nil {
			return
		}
	}
}

// IsFlushed reports whether all raised marks are on disk.
func (f *MarkFile) IsFlushed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.marks {
		if m.pending != m.onDisk {
			return false
		}
	}
	return true
}

// Close stops the writer, writes any raised marks and closes the file.
func (f *MarkFile) Close() error {
	close(f.stop)
	<-f.done
	return errors.Join(f.writeRaised(), f.file.Close())
}

// writeRaised writes the marks that have changed and syncs them.
func (f *MarkFile) writeRaised() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.mu.Lock()
	changed := map[*HighWaterMark]markValue{}
	for _, m := range f.marks {
		if m.pending != m.onDisk {
			changed[m] = m.pending
		}
	}
	f.mu.Unlock()
	return f.syncLocked(changed)
}

// syncLocked writes and syncs the values. After one error, every call fails.
func (f *MarkFile) syncLocked(values map[*HighWaterMark]markValue) error {
	if len(values) == 0 || f.writeErr != nil {
		return f.writeErr
	}
	for m, v := range values {
		m.seq++
		if _, err := f.file.WriteAt(encodeMark(m.shard, m.seq, v), markSlotOffset(m.shard, m.seq)); err != nil {
			f.writeErr = f.o.Fail(fmt.Errorf("cannot write the high-water mark file, which the node uses to detect lost disk writes: %w", err))
			return f.writeErr
		}
	}
	if err := f.file.SyncData(); err != nil {
		f.writeErr = f.o.Fail(fmt.Errorf("cannot sync the high-water mark file, which the node uses to detect lost disk writes: %w", err))
		return f.writeErr
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for m, v := range values {
		m.onDisk = v
	}
	return nil
}

// markSlotOffset returns the file offset of the slot for a shard's sequence number.
func markSlotOffset(shard uint16, seq uint64) int64 {
	return (2*int64(shard) + int64(seq%2)) * markSlotSize
}

// encodeMark returns the contents of a slot.
func encodeMark(shard uint16, seq uint64, v markValue) []byte {
	b := append(make([]byte, 0, markRecordSize), markMagic...)
	b = binary.BigEndian.AppendUint16(b, markVersion)
	b = binary.BigEndian.AppendUint16(b, shard)
	for _, n := range []uint64{seq, v.term, v.index, v.stableWrites} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeMark parses one of the two on-disk copies of a shard's high-water mark. ok is false if it is invalid or belongs
// to another shard.
func decodeMark(b []byte, shard uint16) (seq uint64, v markValue, ok bool) {
	if len(b) < 8 || string(b[:4]) != markMagic || binary.BigEndian.Uint16(b[6:]) != shard {
		return 0, markValue{}, false
	}
	length := markRecordSize
	switch binary.BigEndian.Uint16(b[4:]) {
	case 1:
		length = markRecordSizeV1
	case markVersion: // the current format has the full size
	default:
		return 0, markValue{}, false
	}
	if len(b) < length || binary.BigEndian.Uint32(b[length-4:]) != crc32.Checksum(b[:length-4], castagnoli) {
		return 0, markValue{}, false
	}
	v = markValue{term: binary.BigEndian.Uint64(b[16:]), index: binary.BigEndian.Uint64(b[24:])}
	if length == markRecordSize {
		v.stableWrites = binary.BigEndian.Uint64(b[32:])
	}
	return binary.BigEndian.Uint64(b[8:]), v, true
}

// OpenMark opens or creates a shard's mark. If expected is true, a missing mark is ErrMarkDamaged; otherwise a lost
// file would look like a new one. All calls for one shard return the same HighWaterMark.
func (f *MarkFile) OpenMark(shard uint16, expected bool) (*HighWaterMark, error) {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.mu.Lock()
	m := f.marks[shard]
	f.mu.Unlock()
	if m != nil {
		return m, nil
	}
	m = &HighWaterMark{file: f, shard: shard}
	found, err := m.loadLocked()
	switch {
	case err != nil:
		return nil, err
	case !found && expected:
		return nil, fmt.Errorf("shard %d: %s: %w", shard, f.o.Path, ErrMarkDamaged)
	case !found:
		if err := f.syncLocked(map[*HighWaterMark]markValue{m: {}}); err != nil {
			return nil, err
		}
	}
	f.mu.Lock()
	f.marks[shard] = m
	f.mu.Unlock()
	return m, nil
}

// loadLocked reads both on-disk copies of the mark and adopts the newer valid one, if there is one. It returns
// ErrMarkDamaged if a copy is damaged and none is valid.
func (m *HighWaterMark) loadLocked() (found bool, err error) {
	damaged := false
	for slot := range uint64(2) {
		b := make([]byte, markRecordSize)
		n, err := m.file.file.ReadAt(b, markSlotOffset(m.shard, slot))
		if err != nil && !errors.Is(err, io.EOF) {
			return false, m.file.o.Fail(fmt.Errorf("cannot read the high-water mark file, which the node uses to detect lost disk writes: %w", err))
		}
		seq, v, ok := decodeMark(b[:n], m.shard)
		switch {
		case !ok:
			damaged = damaged || [markRecordSize]byte(b) != [markRecordSize]byte{} // all zeros means never written
		case !found || seq > m.seq:
			found = true
			m.seq = seq
			m.pending = v
			m.onDisk = v
		}
	}
	if damaged && !found {
		return false, fmt.Errorf("shard %d: %s: %w", m.shard, m.file.o.Path, ErrMarkDamaged)
	}
	if damaged {
		m.file.o.Log.Warn("the record of the last synced log entry was only partly written; using the previous record",
			"shard", m.shard, "term", m.pending.term, "index", m.pending.index)
	}
	return found, nil
}

// Drop durably erases a shard's mark. Lower on the old HighWaterMark fails from then on.
func (f *MarkFile) Drop(shard uint16) error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.mu.Lock()
	delete(f.marks, shard)
	f.mu.Unlock()
	if f.writeErr != nil {
		return f.writeErr
	}
	for slot := range uint64(2) {
		if _, err := f.file.WriteAt(make([]byte, markRecordSize), markSlotOffset(shard, slot)); err != nil {
			f.writeErr = f.o.Fail(fmt.Errorf("cannot remove a shard from the high-water mark file, which the node uses to detect lost disk writes: %w", err))
			return f.writeErr
		}
	}
	if err := f.file.SyncData(); err != nil {
		f.writeErr = f.o.Fail(fmt.Errorf("cannot sync the high-water mark file, which the node uses to detect lost disk writes: %w", err))
	}
	return f.writeErr
}

// Value returns the mark as it is on disk.
func (m *HighWaterMark) Value() (term, index uint64) {
	m.file.mu.Lock()
	defer m.file.mu.Unlock()
	return m.onDisk.term, m.onDisk.index
}

// Raise records a synced entry, and the file is written after markWriteDelay. An entry that is not above the mark, by
// term and then index, is ignored.
func (m *HighWaterMark) Raise(term, index uint64) {
	m.raise(func(v *markValue) {
		if v.less(markValue{term: term, index: index}) {
			v.term = term
			v.index = index
		}
	})
}

// StableWrites returns the number of synced term and vote writes, as it is on disk.
func (m *HighWaterMark) StableWrites() uint64 {
	m.file.mu.Lock()
	defer m.file.mu.Unlock()
	return m.onDisk.stableWrites
}

// RecordStableWrites records the number of synced term and vote writes, and the file is written after markWriteDelay. The count
// never decreases.
func (m *HighWaterMark) RecordStableWrites(n uint64) {
	m.raise(func(v *markValue) { v.stableWrites = max(v.stableWrites, n) })
}

// raise applies change to the pending value and wakes the writer if it differs.
func (m *HighWaterMark) raise(change func(*markValue)) {
	m.file.mu.Lock()
	before := m.pending
	change(&m.pending)
	changed := m.pending != before
	m.file.mu.Unlock()
	if !changed {
		return
	}
	select {
	case m.file.wake <- struct{}{}:
	default: // the writer has already been woken
	}
}

// Lower sets the mark's term and index and waits for the sync. It must precede every legitimate truncation of
// the log's tail.
func (m *HighWaterMark) Lower(term, index uint64) error {
	m.file.writeMu.Lock()
	defer m.file.writeMu.Unlock()
	m.file.mu.Lock()
	dropped := m.file.marks[m.shard] != m
	m.pending.term = term
	m.pending.index = index
	v := m.pending
	m.file.mu.Unlock()
	if dropped {
		return fmt.Errorf("shard %d has already been deleted from this node", m.shard)
	}
	return m.file.syncLocked(map[*HighWaterMark]markValue{m: v})
}
