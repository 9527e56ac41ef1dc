package table

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Domain stands in the path of a file for the domain of the key.
const Domain = "${domain}"

const (
	// mostFiles is how many files of a Domains are kept in memory, mostText how large
	// they are together.
	mostFiles = 1000
	mostText  = 256 << 20
	// mostFaulty is how many files are told of at once.
	mostFaulty = 100
)

// Domains is a table with a file for each domain, in which the local-part is a key, too.
type Domains struct {
	path string
	o    Options

	mu    sync.Mutex
	known map[string]*used
	// broken are files that cannot be read: what is asked of them waits.
	broken map[string]broken
	// lost: all files are gone at once, as where a volume is away.
	lost bool
}

// used is a file, and when it was asked for the last time.
type used struct {
	*File
	at time.Time
}

// broken is a file as it was when it could not be read, and why.
type broken struct {
	stamp  stamp
	faults Faults
}

// name is what a domain must be to stand in a path.
var name = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9_])?$`)

// OpenDomains opens a table whose path has Domain in it, and reads those files over that
// are there. One that cannot be read is in nobody's way but its domain's. The error is Faults.
func OpenDomains(path string, o Options) (*Domains, error) {
	o.Locals = true
	d := &Domains{path: path, o: o, known: map[string]*used{}, broken: map[string]broken{}}
	if _, err := os.Stat(filepath.Dir(path[:strings.Index(path, Domain)] + "x")); err != nil {
		return nil, Faults{{File: path, What: "cannot read the per-domain files: their directory does not exist"}}
	}
	for _, path := range d.files() {
		_, _ = d.open(path)
	}
	return d, nil
}

// open reads a file that is not known.
func (d *Domains) open(path string) (*File, error) {
	f, err := Open(path, d.o)
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.broken, path)
	if err != nil {
		if s, gone := (&File{path: path}).stat(); gone == nil && len(d.broken) < mostFaulty {
			d.broken[path] = broken{s, FaultsOf(err)}
		}
		return nil, err
	}
	if u := d.known[path]; u != nil { // somebody else was faster
		return u.File, nil
	}
	d.keepLocked(path, f)
	return f, nil
}

// Skipped are the lines that cannot be read, and the files of which nothing can.
func (d *Domains) Skipped() (all Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(d.broken)) {
		all = append(all, d.broken[path].faults...)
	}
	for _, path := range slices.Sorted(maps.Keys(d.known)) {
		if len(all) < mostFaulty {
			all = append(all, d.known[path].Skipped()...)
		}
	}
	return all
}

// mend reads those files again that could not be read, and have changed.
func (d *Domains) mend() {
	d.mu.Lock()
	files := maps.Clone(d.broken)
	d.mu.Unlock()
	for path, b := range files {
		if s, err := (&File{path: path}).stat(); err != nil || s != b.stamp {
			_, _ = d.open(path)
		}
	}
}

// FaultsOf are those of an error of this package.
func FaultsOf(err error) Faults {
	var many Faults
	var one Fault
	switch {
	case errors.As(err, &many):
		return many
	case errors.As(err, &one):
		return Faults{one}
	case err == nil:
		return nil
	}
	return Faults{{What: err.Error()}}
}

// files are those that are there, as many as are kept.
func (d *Domains) files() []string {
	escaped := regexp.MustCompile(`[*?\[\\]`).ReplaceAllString(d.path, `\$0`)
	found, _ := filepath.Glob(strings.ReplaceAll(escaped, Domain, "*")) // of a pattern that is right
	before, after, _ := strings.Cut(d.path, Domain)
	found = slices.DeleteFunc(found, func(path string) bool {
		middle := strings.TrimSuffix(strings.TrimPrefix(path, before), after)
		return d.of(middle) != path
	})
	return found[:min(len(found), mostFiles)]
}

// of is the file of a domain; "" where it is no name.
func (d *Domains) of(domain string) string {
	if !name.MatchString(domain) || strings.Contains(domain, "..") {
		return ""
	}
	return strings.ReplaceAll(d.path, Domain, domain)
}

// Lookup implements Table.
func (d *Domains) Lookup(q Question) (Answer, bool, error) {
	key := fold(nil, []byte(q.Key))
	path := d.of(string(key[bytes.LastIndexByte(key, '@')+1:]))
	if path == "" {
		return Answer{}, false, nil
	}
	f, err := d.file(path)
	if f == nil || err != nil {
		return Answer{}, false, err
	}
	return f.Lookup(q)
}

// file is that of a path; nil where there is none.
func (d *Domains) file(path string) (*File, error) {
	d.mu.Lock()
	if u := d.known[path]; u != nil {
		u.at = time.Now()
		d.mu.Unlock()
		return u.File, nil
	}
	lost := d.lost
	d.mu.Unlock()
	if _, err := os.Stat(path); absent(err) {
		if lost {
			return nil, errLost(d.path)
		}
		return nil, nil
	}
	return d.open(path)
}

// keepLocked keeps a file, and forgets those that were asked for the longest ago.
func (d *Domains) keepLocked(path string, f *File) {
	d.known[path] = &used{f, time.Now()}
	size := int64(0)
	for _, u := range d.known {
		size += u.now.Load().stamp.size
	}
	if len(d.known) <= mostFiles && size <= mostText {
		return
	}
	var old []string
	for other := range d.known {
		if other != path {
			old = append(old, other)
		}
	}
	slices.SortFunc(old, func(a, b string) int { return cmp.Compare(d.known[a].at.UnixNano(), d.known[b].at.UnixNano()) })
	for _, other := range old {
		if len(d.known) <= mostFiles*9/10 && size <= mostText*9/10 {
			return
		}
		size -= d.known[other].now.Load().stamp.size
		delete(d.known, other)
	}
}

func errLost(path string) error {
	return Fault{File: path, What: "all per-domain files have disappeared; the entries already loaded remain in use"}
}

// Look implements Table. A file that is gone is forgotten, for the domain has no entries
// then; but not if all are.
func (d *Domains) Look() error {
	d.mend()
	d.mu.Lock()
	files := make(map[string]*File, len(d.known))
	for path, u := range d.known {
		files[path] = u.File
	}
	d.mu.Unlock()
	gone := map[string]bool{}
	for path := range files {
		if _, err := os.Stat(path); absent(err) {
			gone[path] = true
		}
	}
	if lost, told := d.away(len(files) > 0 && len(gone) == len(files)); lost {
		if told {
			return nil
		}
		return errLost(d.path)
	}
	var all Faults
	for path, f := range files {
		if gone[path] && f.pending.size == -1 { // for the second time
			d.mu.Lock()
			delete(d.known, path)
			d.mu.Unlock()
			continue
		}
		all = append(all, FaultsOf(f.Look())...)
	}
	if len(all) > 0 {
		return all
	}
	return nil
}

// away notes whether all files are gone, where all that are known are, and whether that
// was so before.
func (d *Domains) away(known bool) (lost, told bool) {
	lost = known && len(d.files()) == 0
	d.mu.Lock()
	defer d.mu.Unlock()
	told, d.lost = d.lost, lost
	return lost, told
}

// Fresh implements Table.
func (d *Domains) Fresh() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range d.known {
		if !u.Fresh() {
			return false
		}
	}
	return true
}

// Waits implements Table: a file may have to be read first.
func (d *Domains) Waits() bool { return true }
