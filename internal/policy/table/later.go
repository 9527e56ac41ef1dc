package table

import (
	"os"
	"sync/atomic"
)

// Later is a table whose file may not exist yet. Until it does, lookups fail temporarily.
type Later struct {
	path string
	o    Options
	file atomic.Pointer[File]
}

// OpenLater returns a Later, and loads the file if it exists. Errors are as for Open.
func OpenLater(path string, o Options) (*Later, error) {
	l := &Later{path: path, o: o}
	return l, l.Look()
}

// Lookup implements Table.
func (l *Later) Lookup(q Question) (Answer, bool, error) {
	if f := l.file.Load(); f != nil {
		return f.Lookup(q)
	}
	return Answer{}, false, Fault{File: l.path, What: "the file does not exist yet"}
}

// Look implements Table.
func (l *Later) Look() error {
	if f := l.file.Load(); f != nil {
		return f.Look()
	}
	if _, err := os.Stat(l.path); isAbsent(err) {
		return nil
	}
	f, err := Open(l.path, l.o)
	if err == nil {
		l.file.Store(f)
	}
	return err
}

// Skipped returns the invalid lines, which the table ignores.
func (l *Later) Skipped() Faults {
	if f := l.file.Load(); f != nil {
		return f.Skipped()
	}
	return nil
}

// Dead is like File.Dead.
func (l *Later) Dead() Faults {
	if f := l.file.Load(); f != nil {
		return f.Dead()
	}
	return nil
}

// Fresh implements Table.
func (l *Later) Fresh() bool {
	if f := l.file.Load(); f != nil {
		return f.Fresh()
	}
	_, err := os.Stat(l.path)
	return isAbsent(err)
}

// Waits implements Table.
func (l *Later) Waits() bool { return false }
