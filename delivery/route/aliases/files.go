package aliases

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

const (
	// maxFileBytes and maxListBytes are the maximum sizes in bytes of an alias file and an included file.
	maxFileBytes = 256 << 20
	maxListBytes = 64 << 20
	// settleTime is how long a file must be unchanged before it is reloaded. A script may open it again for each line,
	// and mail to a briefly missing address would bounce.
	settleTime = time.Second
	// reloadWait is how long after the start of a reload lookups wait for it. After that they use the old
	// version.
	reloadWait = 250 * time.Millisecond
	// unusedTTL is how long an unused file stays cached.
	unusedTTL = time.Hour
	// maxIncludeDepth limits the nesting of includes. maxIncludeFiles and maxItems limit the included files
	// and items per address.
	maxIncludeDepth = 5
	maxIncludeFiles = 1000
	maxItems        = 250_000
)

// Files caches alias files and reloads them when they change. It is safe for concurrent use.
type Files struct {
	// Now is the wall clock.
	Now func() time.Time
	// OnErrors, if set, receives the problems found when a file is loaded.
	OnErrors func(path string, errs []LineProblem)
	// Admit, if set, returns an error if a changed alias file must not replace its loaded version. Alias files then
	// stay cached until Evict is called.
	Admit func(path string) error
	// Memo, if set, shares parsed files with its other users.
	Memo *memo.Store

	mu    sync.Mutex
	cache map[fileKey]*file
	// loads holds the loads in progress.
	loads map[fileKey]*fileLoad
}

// fileKey identifies a file and whether it is parsed as an included list or a table. One path may be both.
type fileKey struct {
	path string
	list bool
}

// file is one loaded version of a file.
type file struct {
	stamp    fileutil.Stamp
	lastUsed time.Time // time of the last use
	table    *Table
	text     string // content of an included file
	// parsed is the source of table and text, and digest that of the file's bytes.
	parsed *parsedFile
	digest memo.Digest
	// replacedAt is when this version replaced an older one, or zero.
	replacedAt time.Time
	// rejected is the stamp of a later version that was not admitted. Files.mu guards it.
	rejected fileutil.Stamp
	// complete is the stamp of a later version that need not settle. Files.mu guards it.
	complete fileutil.Stamp
}

// Lookup returns the entry for the first of keys that the file contains. The keys must be normalized with
// Fold. An error means that the file cannot be read.
func (f *Files) Lookup(path string, keys ...string) (key string, e Entry, ok bool, err error) {
	x, err := f.get(fileKey{path: path})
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

// Preload starts loading a file in the background. Any error is reported by later lookups.
func (f *Files) Preload(path string) { _, _, _ = f.refresh(fileKey{path: path}) }

// Revalidate makes the next use of an alias file load its present version, even if the edit is less than settleTime old,
// or has preserved its size and modification time.
func (f *Files) Revalidate(path string) {
	u := fileKey{path: path}
	digest, err := f.Memo.FileDigest(path)
	stamp, _ := fileutil.ReadStamp(path) // the zero stamp matches no file
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.cache[u]
	if x == nil || err != nil {
		return
	}
	x.complete = stamp
	if x.stamp == stamp && x.digest != digest {
		x.stamp = fileutil.Stamp{}
	}
}

// Evict evicts an alias file from the cache.
func (f *Files) Evict(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.cache, fileKey{path: path})
}

// Table returns the parsed file, loading it as Lookup does.
func (f *Files) Table(path string) (*Table, error) {
	x, err := f.get(fileKey{path: path})
	if err != nil {
		return nil, err
	}
	return x.table, nil
}

// ChangedSince reports whether lookups made since the given time may have used an outdated file: it has changed on
// disk or has been reloaded since then.
func (f *Files) ChangedSince(since time.Time) bool {
	f.mu.Lock()
	used := map[string]file{}
	for key, cached := range f.cache {
		if !key.list && !cached.lastUsed.Before(since) {
			used[key.path] = *cached
		}
	}
	f.mu.Unlock()
	for path, cached := range used {
		stamp, err := fileutil.ReadStamp(path)
		if (!cached.replacedAt.IsZero() && !cached.replacedAt.Before(since)) || (err == nil && stamp != cached.stamp && stamp != cached.rejected) {
			return true
		}
	}
	return false
}

// Include replaces :include: items with the contents of their files. An error names the file that is
// unreadable or invalid.
func (f *Files) Include(items []Item) ([]Item, error) {
	if !slices.ContainsFunc(items, func(i Item) bool { return i.Kind == Include }) {
		return items, nil
	}
	in := inclusion{Files: f}
	expanded, err := in.include(items, 0)
	if len(expanded) == 1 && expanded[0].overridesList() {
		return expanded, err
	}
	return slices.DeleteFunc(expanded, func(i Item) bool { return i.Kind == Unknown && len(expanded) > 1 }), err
}

// inclusion counts the files and items included for one address.
type inclusion struct {
	*Files
	files, items int
}

// include expands the :include: items recursively, within the limits.
func (in *inclusion) include(items []Item, depth int) ([]Item, error) {
	var all []Item
	for _, item := range items {
		if item.Kind != Include {
			all = append(all, item)
			continue
		}
		in.files++
		if depth == maxIncludeDepth || in.files > maxIncludeFiles {
			return nil, fmt.Errorf("%s: too many :include: files, or they are nested too deeply", item.Text)
		}
		x, err := in.get(fileKey{item.Text, true})
		if err != nil {
			return nil, err
		}
		inner, _, err := ParseFile(x.text)
		in.items += len(inner)
		if err == nil && in.items > maxItems {
			err = errTooMany
		}
		if syntaxErr, ok := errors.AsType[*SyntaxError](err); ok { // omit the item's text, because the error may appear in replies
			return nil, fmt.Errorf("%s:%d: %w", item.Text, syntaxErr.Line, syntaxErr.Err)
		}
		if err == nil {
			inner, err = in.include(inner, depth+1)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", item.Text, err)
		}
		if len(inner) == 1 && inner[0].overridesList() {
			return inner, nil
		}
		all = append(all, inner...)
	}
	return all, nil
}

// get returns the current version of a file. While the file is being changed or reloaded, which takes seconds
// for a large one, it returns the previous version if there is one.
func (f *Files) get(key fileKey) (*file, error) {
	cached, reload, err := f.refresh(key)
	if reload == nil || (cached != nil && !reload.waitBriefly()) {
		return cached, err
	}
	<-reload.done
	return reload.file, reload.err
}

// refresh returns the cached version of a file, or nil, and the load in progress. It starts a load if the file
// is new or has changed.
func (f *Files) refresh(u fileKey) (*file, *fileLoad, error) {
	info, err := os.Stat(u.path)
	if err != nil {
		return nil, nil, err
	}
	limit := int64(maxFileBytes)
	if u.list {
		limit = maxListBytes
	}
	switch {
	case !info.Mode().IsRegular():
		return nil, nil, fmt.Errorf("%s: not a regular file", u.path)
	case info.Size() > limit:
		return nil, nil, fmt.Errorf("%s: the file is larger than the limit of %d bytes", u.path, limit)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.cache[u]
	r := f.loads[u]
	if x != nil {
		x.lastUsed = f.Now()
		stamp := fileutil.StampOf(info)
		if stamp == x.stamp || (stamp != x.complete && stamp.ModifiedWithin(settleTime, x.lastUsed)) {
			return x, nil, nil
		}
	}
	if r == nil {
		r = f.startLoadLocked(u, info, x)
	}
	return x, r, nil
}

// fileLoad is a load in progress. file and err are valid once done is closed.
type fileLoad struct {
	startedAt time.Time
	done      chan struct{}
	file      *file
	err       error
}

// waitBriefly waits until reloadWait after the load began and reports whether it has finished.
func (l *fileLoad) waitBriefly() bool {
	timer := time.NewTimer(time.Until(l.startedAt.Add(reloadWait)))
	defer timer.Stop()
	select {
	case <-l.done:
		return true
	case <-timer.C:
		return false
	}
}

// startLoadLocked loads a file in a goroutine, which runs to completion even if nobody waits for it. before is
// the previous version, or nil.
func (f *Files) startLoadLocked(u fileKey, info os.FileInfo, previous *file) *fileLoad {
	r := &fileLoad{startedAt: time.Now(), done: make(chan struct{})}
	if f.loads == nil {
		f.cache = map[fileKey]*file{}
		f.loads = map[fileKey]*fileLoad{}
	}
	f.loads[u] = r
	go func() {
		defer close(r.done)
		r.file, r.err = f.read(u, info, previous)
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.loads, u)
		if r.err == nil {
			f.storeLocked(u, r.file)
		}
	}()
	return r
}

// storeLocked caches a file and evicts those that have been unused for unusedTTL.
func (f *Files) storeLocked(key fileKey, loaded *file) {
	now := f.Now()
	loaded.lastUsed = now
	if old := f.cache[key]; old != nil && old != loaded {
		loaded.replacedAt = now
	}
	for other, known := range f.cache {
		if now.Sub(known.lastUsed) > unusedTTL && (other.list || f.Admit == nil) {
			delete(f.cache, other)
		}
	}
	f.cache[key] = loaded
}

// read loads and parses a file. previous is the previous version, or nil. It returns previous if the file is being
// changed, or if Admit rejects the new version.
func (f *Files) read(u fileKey, info os.FileInfo, previous *file) (*file, error) {
	if previous != nil && fileutil.IsBeingWritten(u.path) {
		return previous, nil
	}
	if previous != nil && !u.list && f.Admit != nil && f.Admit(u.path) != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		previous.rejected = fileutil.StampOf(info)
		return previous, nil
	}
	p, digest, err := memo.LoadFile(f.Memo, u.path, u.list, func(raw []byte) *parsedFile { return parseFile(raw, u.list) })
	if err != nil && !errors.Is(err, memo.ErrChanging) {
		return nil, err
	}
	if err != nil || p.size != info.Size() {
		if previous == nil {
			return nil, fmt.Errorf("%s: %w", u.path, memo.ErrChanging)
		}
		return previous, nil
	}
	if p.unusable != "" {
		return nil, errors.New(u.path + ":" + p.unusable)
	}
	if f.OnErrors != nil && len(p.problems) > 0 {
		f.OnErrors(u.path, slices.Clone(p.problems))
	}
	return &file{stamp: fileutil.StampOf(info), table: p.table, text: p.text, parsed: p, digest: digest}, nil
}

// parsedFile is the immutable result of parsing a file. All files with the same content share it.
type parsedFile struct {
	size     int64
	table    *Table
	text     string
	problems []LineProblem
	// unusable, unless it is "", follows the path and a colon in the error about the file.
	unusable string
}

// parseFile parses the bytes of an alias file or of an included list.
func parseFile(raw []byte, isList bool) *parsedFile {
	p := &parsedFile{size: int64(len(raw))}
	text := textfile.Decode(raw)
	if err := textfile.CheckDecoded(text); err != nil {
		p.unusable = " " + err.Error()
		return p
	}
	if textfile.IsErrorPage(text) {
		p.unusable = " the file contains a web page instead of aliases; check the job that downloads it"
		return p
	}
	text = textfile.NormalizeSpaces(text)
	var more []LineProblem
	if isList {
		p.text = string(text)
		_, more, _ = ParseFile(p.text) // Include reports the error when the list is used
	} else {
		p.table, more = ParseTable(string(text))
		if mostlyInvalid(len(p.table.index), p.table.invalidLines) {
			p.unusable = fmt.Sprintf("%s (%d invalid lines, %d valid)", more[0], p.table.invalidLines, len(p.table.index))
		}
	}
	p.problems = append(encodingErrors(text), more...)
	return p
}

// encodingErrors returns a fault for lines that are not UTF-8, since their entries can never match.
func encodingErrors(text []byte) []LineProblem {
	var errs []LineProblem
	for _, f := range textfile.EncodingErrors(text, "#") {
		errs = append(errs, LineProblem{Line: f.Line, Message: f.Message, Harmless: true})
	}
	return errs
}
