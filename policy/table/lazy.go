package table

import (
	"os"
	"sync/atomic"

	"quorumta/internal/fileutil"
)

// Lazy is a table whose file may not exist yet. Until it does, lookups fail temporarily.
type Lazy struct {
	path string
	o    Options
	file atomic.Pointer[File]
}

// OpenLazy returns a Lazy, and loads the file if it exists. Errors are as for Open.
func OpenLazy(path string, o Options) (*Lazy, error) {
	l := &Lazy{path: path, o: o}
	return l, l.open(nil)
}

// Path returns the path of the file.
func (l *Lazy) Path() string { return l.path }

// Lookup implements Table.
func (l *Lazy) Lookup(q Query) (Result, bool, error) {
	if f := l.file.Load(); f != nil {
		return f.Lookup(q)
	}
	return Result{}, false, LineError{File: l.path, Message: "the file does not exist yet"}
}

// Poll implements Table.
func (l *Lazy) Poll() error {
	if f := l.file.Load(); f != nil {
		return f.Poll()
	}
	if fileutil.IsBeingWritten(l.path) {
		return nil
	}
	return l.open(l.o.Admit)
}

// open loads the file if it exists, unless admit, which may be nil, rejects it.
func (l *Lazy) open(admit func(path string) error) error {
	if _, err := os.Stat(l.path); isAbsent(err) {
		return nil
	}
	if admit != nil {
		if err := admit(l.path); err != nil {
			return LineError{File: l.path, Message: err.Error()}
		}
	}
	f, err := Open(l.path, l.o)
	if err == nil {
		l.file.Store(f)
	}
	return err
}

// Skipped returns the invalid lines, which the table ignores.
func (l *Lazy) Skipped() LineErrors {
	if f := l.file.Load(); f != nil {
		return f.Skipped()
	}
	return nil
}

// IsCurrent implements Table.
func (l *Lazy) IsCurrent() bool {
	if f := l.file.Load(); f != nil {
		return f.IsCurrent()
	}
	_, err := os.Stat(l.path)
	return isAbsent(err)
}

// MayBlock implements Table.
func (l *Lazy) MayBlock() bool { return false }
