package kv

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
)

// minAppendBytes is how much may be appended to a small file before it is rewritten.
const minAppendBytes = 64 << 10

// fileRecord is one line of the file, which consists of the CRC-32 of its JSON in hexadecimal, a space and the JSON.
// The first record has all decisions, and each later one the changes since the previous.
type fileRecord struct {
	Shards []fileShard `json:"shards"`
	// Local has all writes of this node that its caches may lack. It replaces the list of the previous record.
	Local []wireEntry `json:"local,omitempty"`
}

// fileShard brings the decisions of one shard to a log index.
type fileShard struct {
	Shard uint16 `json:"shard"`
	Index uint64 `json:"index"`
	// Verified is set if the node has compared its copy with the leader's at some time.
	Verified bool        `json:"verified,omitempty"`
	Entries  []wireEntry `json:"entries,omitempty"`
}

// decisionFile is the journal of saved decisions. It is rewritten once the appended records exceed the first, so a
// change costs little however many entries there are. One goroutine owns it. A nil decisionFile stores nothing.
type decisionFile struct {
	fs   vfs.FS
	path string
	// out is nil until this process has rewritten the file, and after a failure.
	out vfs.File
	// appendBytesLeft is how much more may be appended.
	appendBytesLeft int
}

// read calls each for the records in order. It ignores a last record that a crash has interrupted.
func (f *decisionFile) read(each func(*fileRecord)) error {
	if f == nil {
		return nil
	}
	in, err := f.fs.Open(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was only read
	lines := bufio.NewReader(in)
	for number := 1; ; number++ {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && number > 1 {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", f.path, err)
		}
		_, text, _ := bytes.Cut(line[:len(line)-1], []byte(" "))
		var r fileRecord
		if bytes.HasPrefix(line, linePrefix(text)) && json.Unmarshal(text, &r) == nil {
			each(&r)
			continue
		}
		if _, err := lines.Peek(1); errors.Is(err, io.EOF) && number > 1 {
			return nil
		}
		return fmt.Errorf("line %d of %s is damaged", number, f.path)
	}
}

// linePrefix returns what precedes a record's JSON.
func linePrefix(text []byte) []byte { return fmt.Appendf(nil, "%08x ", crc32.ChecksumIEEE(text)) }

// canAppend reports whether the next record may consist of changes.
func (f *decisionFile) canAppend() bool { return f == nil || (f.out != nil && f.appendBytesLeft > 0) }

// write durably appends a record, or replaces the file with it.
func (f *decisionFile) write(r *fileRecord, replace bool) error {
	if f == nil {
		return nil
	}
	text, _ := json.Marshal(r) // bytes and numbers always encode
	line := append(append(linePrefix(text), text...), '\n')
	if replace {
		f.appendBytesLeft = max(len(line), minAppendBytes)
		return f.replace(line)
	}
	f.appendBytesLeft -= len(line)
	return f.appendLine(line)
}

// replace atomically replaces the file with one line, and leaves it open.
func (f *decisionFile) replace(line []byte) error {
	_ = f.close() // its content is synced, or is being replaced because it could not be
	unfinished := f.path + ".new"
	out, err := f.fs.Create(unfinished, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	f.out = out
	if err := f.appendLine(line); err != nil {
		return errors.Join(err, f.close(), f.fs.Remove(unfinished))
	}
	if err := f.fs.Rename(unfinished, f.path); err != nil {
		return err
	}
	return fileutil.SyncDirFS(f.fs, f.fs.PathDir(f.path))
}

// appendLine writes and syncs a line.
func (f *decisionFile) appendLine(line []byte) error {
	if _, err := f.out.Write(line); err != nil {
		return err
	}
	return f.out.Sync()
}

// close closes the file if it is open.
func (f *decisionFile) close() error {
	if f == nil || f.out == nil {
		return nil
	}
	out := f.out
	f.out = nil
	return out.Close()
}
