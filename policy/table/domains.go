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

	"quorumta/internal/fileutil"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/memo"
)

// DomainPlaceholder is the placeholder in a file path for the domain of the key.
const DomainPlaceholder = "${domain}"

const (
	// maxCachedFiles and maxCachedBytes limit the number and total size of the files that a Domains keeps in
	// memory.
	maxCachedFiles = 1000
	maxCachedBytes = 256 << 20
	// maxBrokenFiles limits how many files with errors are tracked and reported.
	maxBrokenFiles = 100
)

// Domains is a table with one file per domain, in which a bare local-part is also a key.
type Domains struct {
	path string
	o    Options

	mu    sync.Mutex
	files map[string]*cachedFile
	// broken holds the files that cannot be loaded. Lookups in them fail temporarily.
	broken map[string]brokenFile
	// allMissing reports that all files have disappeared at once, as when a volume is unmounted.
	allMissing bool
}

// cachedFile is a loaded file and the time of its last lookup.
type cachedFile struct {
	*File
	lastUsedAt time.Time
}

// brokenFile holds the stamp and the errors of a file that could not be loaded.
type brokenFile struct {
	stamp fileutil.Stamp
	errs  LineErrors
}

// domainName matches the domains that may be substituted into a path.
var domainName = lazyregexp.New(`^[a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9_])?$`)

// OpenDomains opens a table whose path contains DomainPlaceholder, and loads the existing files. An invalid file affects
// only its own domain. The error is a LineErrors.
func OpenDomains(path string, o Options) (*Domains, error) {
	o.BareLocalParts = true
	d := &Domains{path: path, o: o, files: map[string]*cachedFile{}, broken: map[string]brokenFile{}}
	if _, err := os.Stat(filepath.Dir(path[:strings.Index(path, DomainPlaceholder)] + "x")); err != nil {
		return nil, LineErrors{{File: path, Message: "cannot read the per-domain files: their directory does not exist"}}
	}
	for _, path := range d.listFiles() {
		_, _ = d.loadAndCache(path)
	}
	return d, nil
}

// loadAndCache loads a file and caches it, or records it as broken.
func (d *Domains) loadAndCache(path string) (*File, error) {
	f, err := Open(path, d.o)
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.broken, path)
	if err != nil {
		if s, statErr := (&File{path: path}).stat(); statErr == nil && len(d.broken) < maxBrokenFiles && !errors.Is(err, memo.ErrChanging) {
			d.broken[path] = brokenFile{s, ErrorsOf(err)}
		}
		return nil, err
	}
	if u := d.files[path]; u != nil { // another goroutine loaded it first
		return u.File, nil
	}
	d.cacheLocked(path, f)
	return f, nil
}

// Skipped returns the errors of unloadable files and of invalid lines.
func (d *Domains) Skipped() (all LineErrors) {
	all = d.brokenFiles()
	for _, f := range d.loadedFiles() {
		if len(all) < maxBrokenFiles {
			all = append(all, f.Skipped()...)
		}
	}
	return all
}

// brokenFiles returns the errors of the files that cannot be loaded.
func (d *Domains) brokenFiles() (all LineErrors) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(d.broken)) {
		all = append(all, d.broken[path].errs...)
	}
	return all
}

// loadedFiles returns the cached files, ordered by path.
func (d *Domains) loadedFiles() (files []*File) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(d.files)) {
		files = append(files, d.files[path].File)
	}
	return files
}

// retryBroken reloads the broken files that have changed.
func (d *Domains) retryBroken() {
	d.mu.Lock()
	files := maps.Clone(d.broken)
	d.mu.Unlock()
	for path, b := range files {
		if s, err := (&File{path: path}).stat(); err != nil || s != b.stamp {
			_, _ = d.loadAndCache(path)
		}
	}
}

// ErrorsOf converts an error from this package to LineErrors. It returns nil for nil.
func ErrorsOf(err error) LineErrors {
	var errs LineErrors
	var one LineError
	switch {
	case errors.As(err, &errs):
		return errs
	case errors.As(err, &one):
		return LineErrors{one}
	case err == nil:
		return nil
	}
	return LineErrors{{Message: err.Error()}}
}

// listFiles returns the paths of up to maxCachedFiles existing per-domain files.
func (d *Domains) listFiles() []string {
	escaped := regexp.MustCompile(`[*?\[\\]`).ReplaceAllString(d.path, `\$0`)
	found, _ := filepath.Glob(strings.ReplaceAll(escaped, DomainPlaceholder, "*")) // the pattern is always valid
	before, after, _ := strings.Cut(d.path, DomainPlaceholder)
	found = slices.DeleteFunc(found, func(path string) bool {
		middle := strings.TrimSuffix(strings.TrimPrefix(path, before), after)
		return d.pathFor(middle) != path
	})
	return found[:min(len(found), maxCachedFiles)]
}

// pathFor returns the file path for a domain, or "" if the domain is not a valid name.
func (d *Domains) pathFor(domain string) string {
	if !domainName.MatchString(domain) || strings.Contains(domain, "..") {
		return ""
	}
	return strings.ReplaceAll(d.path, DomainPlaceholder, domain)
}

// Lookup implements Table.
func (d *Domains) Lookup(q Query) (Result, bool, error) {
	key := normalizeKey(nil, []byte(q.Key))
	path := d.pathFor(string(key[bytes.LastIndexByte(key, '@')+1:]))
	if path == "" {
		return Result{}, false, nil
	}
	f, err := d.loadFile(path)
	if f == nil || err != nil {
		return Result{}, false, err
	}
	return f.Lookup(q)
}

// loadFile returns the cached file for path, loading it if necessary. It returns nil if the file does not
// exist.
func (d *Domains) loadFile(path string) (*File, error) {
	d.mu.Lock()
	if u := d.files[path]; u != nil {
		u.lastUsedAt = time.Now()
		d.mu.Unlock()
		return u.File, nil
	}
	allMissing := d.allMissing
	d.mu.Unlock()
	if _, err := os.Stat(path); isAbsent(err) {
		if allMissing {
			return nil, errAllFilesMissing(d.path)
		}
		return nil, nil
	}
	return d.loadAndCache(path)
}

// cacheLocked caches a file, and evicts the least recently used ones if a limit is exceeded.
func (d *Domains) cacheLocked(path string, f *File) {
	d.files[path] = &cachedFile{f, time.Now()}
	size := int64(0)
	for _, u := range d.files {
		size += u.current.Load().stamp.Size
	}
	if len(d.files) <= maxCachedFiles && size <= maxCachedBytes {
		return
	}
	var candidates []string
	for other := range d.files {
		if other != path {
			candidates = append(candidates, other)
		}
	}
	slices.SortFunc(candidates, func(a, b string) int {
		return cmp.Compare(d.files[a].lastUsedAt.UnixNano(), d.files[b].lastUsedAt.UnixNano())
	})
	// Evict down to 90% of the limits, so that the next file does not cause another eviction.
	for _, other := range candidates {
		if len(d.files) <= maxCachedFiles*9/10 && size <= maxCachedBytes*9/10 {
			return
		}
		size -= d.files[other].current.Load().stamp.Size
		delete(d.files, other)
	}
}

// errAllFilesMissing returns the error for the disappearance of all per-domain files.
func errAllFilesMissing(path string) error {
	return LineError{File: path, Message: "all per-domain files have disappeared; the entries already loaded remain in use"}
}

// Poll implements Table. A deleted file is evicted, which leaves its domain without entries, unless all files
// have disappeared.
func (d *Domains) Poll() error {
	d.retryBroken()
	d.mu.Lock()
	files := make(map[string]*File, len(d.files))
	for path, u := range d.files {
		files[path] = u.File
	}
	d.mu.Unlock()
	missing := map[string]bool{}
	for path := range files {
		if _, err := os.Stat(path); isAbsent(err) {
			missing[path] = true
		}
	}
	if allMissing, wasMissing := d.updateAllMissing(len(files) > 0 && len(missing) == len(files)); allMissing {
		if wasMissing {
			return nil
		}
		return errAllFilesMissing(d.path)
	}
	var all LineErrors
	for path, f := range files {
		if missing[path] && f.pendingStamp.Size == -1 { // missing in two consecutive polls
			d.mu.Lock()
			delete(d.files, path)
			d.mu.Unlock()
			continue
		}
		all = append(all, ErrorsOf(f.Poll())...)
	}
	if len(all) > 0 {
		return all
	}
	return nil
}

// updateAllMissing records whether all files have disappeared, and returns the new and the previous state. known
// reports that all cached files are missing.
func (d *Domains) updateAllMissing(known bool) (allMissing, wasMissing bool) {
	allMissing = known && len(d.listFiles()) == 0
	d.mu.Lock()
	defer d.mu.Unlock()
	wasMissing = d.allMissing
	d.allMissing = allMissing
	return allMissing, wasMissing
}

// IsCurrent implements Table.
func (d *Domains) IsCurrent() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range d.files {
		if !u.IsCurrent() {
			return false
		}
	}
	return true
}

// MayBlock implements Table. A lookup may have to load a file.
func (d *Domains) MayBlock() bool { return true }
