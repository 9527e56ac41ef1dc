package raftlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func open(t testing.TB, fs vfs.FS) *MarkFile {
	t.Helper()
	f, err := OpenMarkFile(MarkFileOptions{FS: fs, Path: "marks", Log: slog.New(slog.DiscardHandler), Fail: func(err error) error {
		t.Errorf("Fail was called: %v", err)
		return err
	}})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func mustClose(t testing.TB, f *MarkFile) {
	t.Helper()
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

func shard(t testing.TB, f *MarkFile, id uint16) *HighWaterMark {
	t.Helper()
	m, err := f.OpenMark(id, false)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func want(t testing.TB, m *HighWaterMark, term, index uint64) {
	t.Helper()
	if gt, gi := m.Value(); gt != term || gi != index {
		t.Errorf("mark is (%d, %d), want (%d, %d)", gt, gi, term, index)
	}
}

func TestRaiseFollowsWithinLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		f := open(t, fs)
		dir, err := fs.OpenDir("/")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
			t.Fatal(err)
		}
		m, other := shard(t, f, 1), shard(t, f, 2)
		want(t, m, 0, 0)
		m.Raise(1, 5)
		m.Raise(2, 3)
		m.Raise(1, 9)
		other.Raise(7, 7)
		want(t, m, 0, 0)
		time.Sleep(markWriteDelay)
		synctest.Wait()
		want(t, m, 2, 3)
		want(t, other, 7, 7)
		if err := m.Lower(1, 7); err != nil {
			t.Fatal(err)
		}
		want(t, m, 1, 7)
		m.Raise(1, 8)
		lost := fs.CrashClone(vfs.CrashCloneCfg{})
		mustClose(t, f) // writes the raised mark
		f = open(t, fs)
		want(t, shard(t, f, 1), 1, 8)
		mustClose(t, f)
		f = open(t, lost)
		want(t, shard(t, f, 1), 1, 7)
		want(t, shard(t, f, 2), 7, 7)
		mustClose(t, f)
	})
}

// scribble overwrites part of the mark file.
func scribble(t *testing.T, fs vfs.FS, offset int64, b []byte) {
	t.Helper()
	f, err := fs.OpenReadWrite("marks", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(b, offset)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestTornWriteKeepsPreviousMark(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	m := shard(t, f, 1)
	if err := errors.Join(m.Lower(1, 10), m.Lower(1, 20)); err != nil {
		t.Fatal(err)
	}
	torn := markSlotOffset(1, m.seq)
	mustClose(t, f)
	scribble(t, fs, torn+20, []byte("torn"))
	f = open(t, fs)
	m = shard(t, f, 1)
	want(t, m, 1, 10)
	if err := m.Lower(1, 15); err != nil {
		t.Fatal(err)
	}
	mustClose(t, f)
	f = open(t, fs)
	want(t, shard(t, f, 1), 1, 15)
	mustClose(t, f)
}

func TestDamageIsAnError(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	m := shard(t, f, 1)
	if err := errors.Join(m.Lower(1, 10), m.Lower(1, 20)); err != nil {
		t.Fatal(err)
	}
	mustClose(t, f)
	for slot := range uint64(2) {
		scribble(t, fs, markSlotOffset(1, slot), []byte("damage"))
	}
	f = open(t, fs)
	defer mustClose(t, f)
	if _, err := f.OpenMark(1, false); !errors.Is(err, ErrMarkDamaged) {
		t.Errorf("Shard with both slots damaged = %v, want ErrDamaged", err)
	}
	if _, err := f.OpenMark(2, true); !errors.Is(err, ErrMarkDamaged) {
		t.Errorf("Shard with an expected mark missing = %v, want ErrDamaged", err)
	}
	want(t, shard(t, f, 3), 0, 0)
}

func TestNothingIsWrittenAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errorfs.Toggle{Injector: errorfs.ErrInjected.If(errorfs.Writes)}
		var fails []error
		f, err := OpenMarkFile(MarkFileOptions{
			FS: errorfs.Wrap(vfs.NewMem(), &broken), Path: "marks", Log: slog.New(slog.DiscardHandler), Fail: func(err error) error {
				fails = append(fails, err)
				return err
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		m := shard(t, f, 1)
		broken.On()
		m.Raise(1, 1)
		time.Sleep(markWriteDelay)
		synctest.Wait()
		broken.Off()
		if err := m.Lower(1, 2); err == nil || len(fails) != 1 {
			t.Errorf("after the failures %v, Lower = %v, want one failure and an error", fails, err)
		}
		want(t, m, 0, 0)
		if err := f.Close(); err == nil {
			t.Error("Close succeeded after a failed write")
		}
	})
}

// A version 1 slot has no ballots.
func TestFirstVersionIsRead(t *testing.T) {
	b := append(make([]byte, 0, markRecordSize), markMagic...)
	b = binary.BigEndian.AppendUint16(b, 1)
	b = binary.BigEndian.AppendUint16(b, 7)
	for _, n := range []uint64{5, 3, 99} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	for _, slot := range [][]byte{b, append(b, make([]byte, markRecordSize-len(b))...)} {
		seq, v, ok := decodeMark(slot, 7)
		if !ok || seq != 5 || v != (markValue{term: 3, index: 99}) {
			t.Errorf("decode = %d, %+v, %v, want sequence 5, term 3 and index 99", seq, v, ok)
		}
	}
	if _, _, ok := decodeMark(b, 8); ok {
		t.Error("decode accepted another shard's slot")
	}
}

func FuzzMarkDecode(f *testing.F) {
	f.Add(encodeMark(7, 9, markValue{1, 2, 3}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, v, ok := decodeMark(b, 7); !ok && v != (markValue{}) {
			t.Error("decode returned a value for an invalid slot")
		}
	})
}
