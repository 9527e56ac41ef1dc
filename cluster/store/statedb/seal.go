package statedb

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// SealedFile is a bulk file that receives no more values.
type SealedFile struct {
	Number   uint64
	SealedAt time.Time // when it was sealed
}

// Sealed returns the sealed files whose values are all synced, oldest first.
func (f *BulkFiles) Sealed() []SealedFile {
	f.mu.Lock()
	defer f.mu.Unlock()
	var sealed []SealedFile
	for number, bulk := range f.files {
		if bulk != f.newest && bulk.unsynced == 0 {
			sealed = append(sealed, SealedFile{number, bulk.sealedAt})
		}
	}
	slices.SortFunc(sealed, func(a, b SealedFile) int { return cmp.Compare(a.Number, b.Number) })
	// A file with a pending append hides all later ones: callers treat a number as "up to".
	for number, bulk := range f.files {
		if bulk.unsynced > 0 {
			sealed = slices.DeleteFunc(sealed, func(s SealedFile) bool { return s.Number > number })
		}
	}
	return sealed
}

// Seal makes the next Append start a new file, and deletes the spare files. None of the
// existing files will be recycled, so Remove deletes their content.
func (f *BulkFiles) Seal() error {
	f.mu.Lock()
	f.sealNewestLocked()
	spares := f.spares
	f.spares = nil
	f.recycleFrom = f.lastNumber + 1
	f.mu.Unlock()
	var errs []error
	for _, s := range spares {
		if err := f.fs.Remove(f.fs.PathJoin(f.dir, s.name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("cannot remove a spare message data file: %w", err))
		}
	}
	return errors.Join(errs...)
}

// sealNewestLocked stops appending to the newest file and records the time.
func (f *BulkFiles) sealNewestLocked() {
	if f.newest != nil {
		f.newest.sealedAt = time.Now()
		f.newest = nil
	}
}

// Empty reports whether there are no bulk files, including spare ones.
func (f *BulkFiles) Empty() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.files) == 0 && len(f.spares) == 0
}
