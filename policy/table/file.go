package table

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"

	"quorumta/internal/fileutil"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// maxFileBytes limits the file size, because entry offsets have 32 bits.
const maxFileBytes = 1 << 30

// File is a table that is loaded from a file and reloaded atomically when the file changes.
type File struct {
	path    string
	o       Options
	current atomic.Pointer[version]

	// These belong to the goroutine that calls Poll. pendingStamp is the stamp of a change that must stay stable
	// for rounds more polls. rejectedStamp is the stamp of a rejected version.
	pendingStamp, rejectedStamp fileutil.Stamp
	rounds                      int
	// admitRejected is set if Options.Admit has rejected that version, and so may still admit it.
	admitRejected bool
}

// version is one loaded version of a file.
type version struct {
	content
	stamp   fileutil.Stamp
	summary Summary
	// skipped lists the invalid lines.
	skipped, ineffective LineErrors
	// parsed is the source of the fields above, and digest that of the file's bytes.
	parsed *parsedFile
	digest memo.Digest
}

// Open loads a table from a file. Errors in the file are a LineError or LineErrors.
func Open(path string, o Options) (*File, error) {
	f := &File{path: path, o: o}
	v, err := f.read()
	if err != nil {
		return nil, err
	}
	f.current.Store(v)
	return f, nil
}

// Path returns the path of the file.
func (f *File) Path() string { return f.path }

// Warnings returns warnings about lines that have no effect or are not valid UTF-8.
func (f *File) Warnings() LineErrors { return f.current.Load().ineffective }

// Skipped returns the invalid lines, which the table ignores.
func (f *File) Skipped() LineErrors { return f.current.Load().skipped }

// Size returns the number of entries.
func (f *File) Size() int { return f.current.Load().size() }

// Summary describes the loaded version.
func (f *File) Summary() Summary { return f.current.Load().summary }

// Lookup implements Table.
func (f *File) Lookup(q Query) (Result, bool, error) {
	a, ok := f.current.Load().lookUp(q)
	if ok && q.Explain {
		a.File = f.path
	}
	return a, ok, nil
}

// MayBlock implements Table. Lookups are served from memory.
func (f *File) MayBlock() bool { return false }

// IsCurrent implements Table.
func (f *File) IsCurrent() bool {
	s, err := f.stat()
	return err == nil && s == f.current.Load().stamp
}

// Poll implements Table. A file that is modified in place is reloaded once it has been closed and stable for two more
// polls, and a file replaced by a rename after one.
func (f *File) Poll() error {
	loaded := f.current.Load()
	stamp, err := f.stat()
	if err != nil {
		// A file that cannot be read counts as a version too, so its error is returned only once.
		stamp = fileutil.Stamp{Size: -1}
	}
	switch {
	case stamp == loaded.stamp:
		f.pendingStamp = fileutil.Stamp{}
		f.rejectedStamp = fileutil.Stamp{}
		return nil
	// This version has already been rejected, and Options.Admit has not changed its decision.
	case stamp == f.rejectedStamp && (!f.admitRejected || f.o.Admit(f.path) != nil):
		return nil
	case stamp != f.pendingStamp, fileutil.IsBeingWritten(f.path):
		f.pendingStamp = stamp
		f.rounds = 1
		if stamp.Inode == loaded.stamp.Inode {
			f.rounds = 2
		}
		return nil
	}
	f.rounds--
	if f.rounds > 0 {
		return nil
	}
	f.admitRejected = false
	if err == nil {
		err = f.reload(loaded, stamp)
	}
	if errors.Is(err, memo.ErrChanging) {
		f.pendingStamp = fileutil.Stamp{}
		return nil
	}
	if err != nil {
		f.rejectedStamp = stamp
	}
	return err
}

// reload replaces the current version with the one that has the stamp s, unless that is rejected.
func (f *File) reload(current *version, s fileutil.Stamp) error {
	if f.o.Admit != nil {
		if err := f.o.Admit(f.path); err != nil {
			f.admitRejected = true
			return LineError{File: f.path, Message: err.Error()}
		}
	}
	v, err := f.read()
	if err != nil {
		return err
	}
	if v.stamp != s {
		return memo.ErrChanging
	}
	if reason := cmp.Or(v.summary.DamageReason(current.summary), v.summary.UnfinishedReason(current.summary)); reason != "" && f.o.Admit == nil {
		return LineError{File: f.path, Message: "the file " + reason}
	}
	f.current.Store(v)
	f.rejectedStamp = fileutil.Stamp{}
	return nil
}

// read loads the file. It parses it unless the same content is already in use.
func (f *File) read() (*version, error) {
	s, err := f.stat()
	if err != nil {
		return nil, err
	}
	form := format{f.o.Form, f.o.Tag, f.o.SingleLine}
	p, digest, err := memo.LoadFile(f.o.Memo, f.path, form, form.parseFile)
	if err != nil && !errors.Is(err, memo.ErrChanging) {
		return nil, f.readError(err)
	}
	if after, gone := f.stat(); err != nil || gone != nil || after != s {
		return nil, fmt.Errorf("%s: %w", f.path, memo.ErrChanging)
	}
	if p.content == nil {
		return nil, p.errs.forFile(f.path)
	}
	return &version{
		content: p.queriedWith(f.o), stamp: s, summary: p.summary,
		skipped: p.errs.forFile(f.path), ineffective: p.warnings.forFile(f.path), parsed: p, digest: digest,
	}, nil
}

// warnAboutEncoding adds a warning for the valid lines in a legacy encoding, which may be in text that is never used.
func warnAboutEncoding(text []byte, errs, warnings *errorCollector) {
	for _, x := range textfile.EncodingErrors(text, "#") {
		if !slices.ContainsFunc(errs.list, func(w LineError) bool { return w.Line == x.Line }) {
			warnings.add(x.Line, "%s", x.Message)
		}
	}
}

// checkIsText returns errors if the file as a whole is not a table, but a web page or binary data.
func checkIsText(text []byte) (errs LineErrors) {
	if textfile.IsErrorPage(text) {
		return LineErrors{{Line: 1, Message: "the file contains a web page or an HTTP error instead of a table: check the job that downloads it"}}
	}
	if bytes.IndexByte(text, 0) >= 0 || textfile.HasUTF16BOM(text) {
		for _, x := range textfile.EncodingErrors(text, "") {
			errs = append(errs, LineError{Line: x.Line, Message: x.Message})
		}
	}
	return errs
}

// stat returns the file's stamp. It fails unless the file is regular and within the size limit.
func (f *File) stat() (fileutil.Stamp, error) {
	info, err := os.Stat(f.path)
	switch {
	case err != nil:
		return fileutil.Stamp{}, f.readError(err)
	case !info.Mode().IsRegular():
		return fileutil.Stamp{}, LineError{File: f.path, Message: "not a regular file"}
	case info.Size() > maxFileBytes:
		return fileutil.Stamp{}, LineError{File: f.path, Message: fmt.Sprintf("the file is larger than %d bytes", maxFileBytes)}
	}
	return fileutil.StampOf(info), nil
}

// readError converts an I/O error to a LineError for the file.
func (f *File) readError(err error) error {
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	return LineError{File: f.path, Message: "cannot read the file: " + err.Error()}
}
