package aliases

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"quorumta/internal/system/textfile"
)

const (
	// maxFile is the largest file, and maxList the largest that is included, in
	// bytes.
	maxFile = 256 << 20
	maxList = 64 << 20
	// rest is for how long a file must not have changed to be read again: who
	// writes it may not be done, and an address that is missing for a moment
	// would bounce.
	rest = time.Second
	// patience is how long mail waits for a file that has changed, from when its
	// reading began; then it goes by the file as it was.
	patience = 250 * time.Millisecond
	// unused is how long a file is kept that nobody asks for.
	unused = time.Hour
	// maxIncludes is how deep files include each other, mostIncludes how many an
	// address may come to, and mostItems how many items.
	maxIncludes  = 5
	mostIncludes = 1000
	mostItems    = 250_000
)

// Files are files with aliases, read again when they have changed; safe for
// concurrent use.
type Files struct {
	// Now is the wall clock.
	Now func() time.Time
	// Told, if not nil, gets what is wrong in a file that was read.
	Told func(path string, faults []Fault)

	mu    sync.Mutex
	known map[use]*file
	// reading are those that are being read.
	reading map[use]*reading
}

// use is a file and what it is read as: one may be both.
type use struct {
	path string
	list bool
}

// file is one of them as it was read.
type file struct {
	size  int64
	at    time.Time
	asked time.Time // for the last time
	table *Table
	text  string // of an included file
	// replaced is when it came in the place of an older one; zero where there was none.
	replaced time.Time
}

// Lookup finds the entry under the first of the keys that the file has; they
// are folded. An error says that the file cannot be read.
func (f *Files) Lookup(path string, keys ...string) (key string, e Entry, ok bool, err error) {
	x, err := f.file(use{path: path})
	if err != nil {
		return "", Entry{}, false, err
	}
	for _, key := range keys {
		if e, ok := x.table.Find(key); ok {
			return key, e, true, nil
		}
	}
	return "", Entry{}, false, nil
}

// Ahead begins to read a file before anybody looks something up in it, and does not
// wait for it. What is wrong with it is told who does.
func (f *Files) Ahead(path string) { _, _, _ = f.look(use{path: path}) }

// Table reads a file as Lookup does.
func (f *Files) Table(path string) (*Table, error) {
	x, err := f.file(use{path: path})
	if err != nil {
		return nil, err
	}
	return x.table, nil
}

// Changing reports whether who has looked something up since a time may have missed what a
// file has by now: it has changed, and is not read yet, or was read after that.
func (f *Files) Changing(since time.Time) bool {
	f.mu.Lock()
	used := map[string]*file{}
	for u, x := range f.known {
		if !u.list && !x.asked.Before(since) {
			used[u.path] = x
		}
	}
	f.mu.Unlock()
	for path, x := range used {
		info, err := os.Stat(path)
		if !x.replaced.IsZero() && !x.replaced.Before(since) || err == nil && (!x.at.Equal(info.ModTime()) || x.size != info.Size()) {
			return true
		}
	}
	return false
}

// Include puts what included files say in the place of the items that name
// them. An error says which file cannot be read, or what in it is wrong.
func (f *Files) Include(items []Item) ([]Item, error) {
	if !slices.ContainsFunc(items, func(i Item) bool { return i.Kind == Include }) {
		return items, nil
	}
	in := inclusion{Files: f}
	all, err := in.include(items, 0)
	if len(all) == 1 && all[0].ends() {
		return all, err
	}
	return slices.DeleteFunc(all, func(i Item) bool { return i.Kind == Unknown && len(all) > 1 }), err
}

// inclusion is what one address comes to.
type inclusion struct {
	*Files
	files, items int
}

func (in *inclusion) include(items []Item, depth int) ([]Item, error) {
	var all []Item
	for _, item := range items {
		if item.Kind != Include {
			all = append(all, item)
			continue
		}
		if in.files++; depth == maxIncludes || in.files > mostIncludes {
			return nil, fmt.Errorf("%s: too many :include: files, or they are nested too deeply", item.Text)
		}
		x, err := in.file(use{item.Text, true})
		if err != nil {
			return nil, err
		}
		inner, _, err := ParseFile(x.text)
		if in.items += len(inner); err == nil && in.items > mostItems {
			err = errTooMany
		}
		var mistake *Mistake
		if errors.As(err, &mistake) { // its text is in the file: replies are read by others, too
			return nil, fmt.Errorf("%s:%d: %w", item.Text, mistake.Line, mistake.Err)
		}
		if err == nil {
			inner, err = in.include(inner, depth+1)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", item.Text, err)
		}
		if len(inner) == 1 && inner[0].ends() {
			return inner, nil
		}
		all = append(all, inner...)
	}
	return all, nil
}

// file gives a file as it is, or as it was while it is being changed or read
// again: for a large one that takes seconds, and nobody shall wait for it who can
// go on.
func (f *Files) file(u use) (*file, error) {
	x, r, err := f.look(u)
	if r == nil || x != nil && !r.over() {
		return x, err
	}
	<-r.done
	return r.file, r.err
}

// look gives a file as it is known, nil where it is not, and begins to read it where
// it is another by now.
func (f *Files) look(u use) (*file, *reading, error) {
	info, err := os.Stat(u.path)
	if err != nil {
		return nil, nil, err
	}
	most := int64(maxFile)
	if u.list {
		most = maxList
	}
	switch {
	case !info.Mode().IsRegular():
		return nil, nil, fmt.Errorf("%s: not a regular file", u.path)
	case info.Size() > most:
		return nil, nil, fmt.Errorf("%s: larger than %d bytes", u.path, most)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	x, r := f.known[u], f.reading[u]
	if x != nil {
		x.asked = f.Now()
		age := x.asked.Sub(info.ModTime())
		if x.at.Equal(info.ModTime()) && x.size == info.Size() || age >= 0 && age < rest {
			return x, nil, nil
		}
	}
	if r == nil {
		r = f.beginLocked(u, info, x)
	}
	return x, r, nil
}

// reading is a file that is being read. Its file and err are there when done is
// closed.
type reading struct {
	began time.Time
	done  chan struct{}
	file  *file
	err   error
}

// over waits for the end, but not for long.
func (r *reading) over() bool {
	timer := time.NewTimer(time.Until(r.began.Add(patience)))
	defer timer.Stop()
	select {
	case <-r.done:
		return true
	case <-timer.C:
		return false
	}
}

// beginLocked reads a file that is not known, or was as before. The reading goes on
// when nobody waits for it any more, and ends with the file.
func (f *Files) beginLocked(u use, info os.FileInfo, before *file) *reading {
	r := &reading{began: time.Now(), done: make(chan struct{})}
	if f.reading == nil {
		f.known, f.reading = map[use]*file{}, map[use]*reading{}
	}
	f.reading[u] = r
	go func() {
		defer close(r.done)
		r.file, r.err = f.read(u, info, before)
		f.mu.Lock()
		defer f.mu.Unlock()
		if delete(f.reading, u); r.err == nil {
			f.keepLocked(u, r.file)
		}
	}()
	return r
}

// keepLocked keeps a file, and forgets those that nobody has asked for of late.
func (f *Files) keepLocked(u use, x *file) {
	now := f.Now()
	x.asked = now
	if old := f.known[u]; old != nil && old != x {
		x.replaced = now
	}
	for other, known := range f.known {
		if now.Sub(known.asked) > unused {
			delete(f.known, other)
		}
	}
	f.known[u] = x
}

// read reads a file; before is how it was, if it was.
func (f *Files) read(u use, info os.FileInfo, before *file) (*file, error) {
	text, err := os.ReadFile(u.path)
	if err != nil {
		return nil, err
	}
	if int64(len(text)) != info.Size() {
		if before == nil {
			return nil, errors.New(u.path + ": the file changed while it was being read")
		}
		return before, nil
	}
	text = textfile.Decode(text)
	if textfile.Page(text) {
		return nil, errors.New(u.path + ": the file contains a web page instead of aliases; check the job that downloads it")
	}
	text = textfile.Blanks(text)
	faults := foreign(text)
	x := &file{size: info.Size(), at: info.ModTime()}
	var more []Fault
	if u.list {
		x.text = string(text)
		_, more, _ = ParseFile(x.text) // who includes a list that does not work is told why
	} else if x.table, more = ParseTable(string(text)); hardlyAny(len(x.table.places), x.table.unread) {
		return nil, fmt.Errorf("%s:%s (%d invalid lines, %d valid)", u.path, more[0], x.table.unread, len(x.table.places))
	}
	faults = append(faults, more...)
	if f.Told != nil && len(faults) > 0 {
		f.Told(u.path, faults)
	}
	return x, nil
}

// foreign finds lines that are not UTF-8: who is named there is found by nobody.
func foreign(text []byte) []Fault {
	var faults []Fault
	for _, f := range textfile.Foreign(text, "#") {
		faults = append(faults, Fault{f.Line, f.What})
	}
	return faults
}
