package local

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Quota limits a mailbox, including its folders except Trash. 0 means no limit.
type Quota struct {
	// Bytes limits the total file size, and Messages the number of messages.
	Bytes, Messages int64
}

// errMailboxFull means that the message would exceed the quota.
var errMailboxFull = errors.New("mailbox is full")

// The Maildir++ file maildirsize has this format:
//
//	1000000S,500C       the quota in effect when it was written
//	4711 3              bytes and messages, negative for removals
//
// Each delivery appends one line in a single write. The file is recalculated if it is too long, or shows the
// mailbox over quota and is not fresh.
const (
	sizeFile = "maildirsize"
	// maxSizeFileBytes is the size above which the file is recalculated.
	maxSizeFileBytes = 5120
	// sizeFileStaleAfter is the age after which a file that shows a full mailbox is recalculated.
	sizeFileStaleAfter = 15 * time.Minute
)

func (q Quota) unlimited() bool { return q.Bytes == 0 && q.Messages == 0 }

// definitionLine returns the first line of maildirsize for q.
func (q Quota) definitionLine() string {
	var words []string
	if q.Bytes > 0 {
		words = append(words, fmt.Sprintf("%dS", q.Bytes))
	}
	if q.Messages > 0 {
		words = append(words, fmt.Sprintf("%dC", q.Messages))
	}
	return strings.Join(words, ",")
}

// mailboxUsage is the total size and number of messages in a mailbox.
type mailboxUsage struct{ bytes, messages int64 }

// exceededBy reports whether adding a message of the given size to u would exceed q.
func (q Quota) exceededBy(u mailboxUsage, size int64) bool {
	return (q.Bytes > 0 && u.bytes+size > q.Bytes) || (q.Messages > 0 && u.messages+1 > q.Messages)
}

// checkSpace returns errMailboxFull if a message of the given size would exceed the quota. It recalculates
// maildirsize if necessary.
func (q Quota) checkSpace(root *os.Root, size int64, now time.Time) error {
	if q.unlimited() {
		return nil
	}
	u, lines, age, ok := q.readSizeFile(root, now)
	// Before refusing mail, recount unless the file is recent and has only its definition and one total.
	if !ok || (q.exceededBy(u, size) && (lines > 2 || age > sizeFileStaleAfter)) {
		var err error
		u, err = q.recount(root)
		if err != nil {
			return err
		}
	}
	if q.exceededBy(u, size) {
		return fmt.Errorf("%w: it holds %d bytes in %d messages; the Maildir++ quota is %s (S = size in bytes, C = message count); the new message has %d bytes",
			errMailboxFull, u.bytes, u.messages, q.definitionLine(), size)
	}
	return nil
}

// readSizeFile sums up maildirsize. ok is false if the file is missing, too long, malformed or written for
// another quota.
func (q Quota) readSizeFile(root *os.Root, now time.Time) (u mailboxUsage, lines int, age time.Duration, ok bool) {
	f, err := openRegularFile(root, sizeFile, os.O_RDONLY)
	if err != nil {
		return u, 0, 0, false
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || info.Size() > maxSizeFileBytes {
		return u, 0, 0, false
	}
	in := bufio.NewScanner(io.LimitReader(f, maxSizeFileBytes))
	for in.Scan() {
		lines++
		if lines == 1 {
			if in.Text() != q.definitionLine() {
				return u, 0, 0, false
			}
			continue
		}
		var bytes, messages int64
		if _, err := fmt.Sscan(in.Text(), &bytes, &messages); err != nil {
			return u, 0, 0, false
		}
		u.bytes += bytes
		u.messages += messages
	}
	return u, lines, now.Sub(info.ModTime()), lines > 0 && in.Err() == nil
}

// recount measures every message in the mailbox and replaces maildirsize.
func (q Quota) recount(root *os.Root) (mailboxUsage, error) {
	var u mailboxUsage
	files := root.FS()
	folders, err := fs.ReadDir(files, ".")
	if err != nil {
		return u, err
	}
	u.addFolder(files, ".")
	for _, f := range folders {
		if f.IsDir() && strings.HasPrefix(f.Name(), ".") && f.Name() != ".Trash" {
			u.addFolder(files, f.Name())
		}
	}
	fresh := "tmp/" + sizeFile + "." + rand.Text()
	f, err := root.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return u, err
	}
	_, err = fmt.Fprintf(f, "%s\n%d %d\n", q.definitionLine(), u.bytes, u.messages)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = root.Rename(fresh, sizeFile)
	}
	if err != nil {
		_ = root.Remove(fresh)
	}
	return u, err
}

// sizeInName matches the size in a message's file name.
var sizeInName = regexp.MustCompile(`,S=([0-9]+)`)

// addFolder adds the messages of one folder to u.
func (u *mailboxUsage) addFolder(files fs.FS, folder string) {
	for _, part := range []string{"new", "cur"} {
		names, err := fs.ReadDir(files, path.Join(folder, part))
		if err != nil {
			continue // not a Maildir, or an empty one
		}
		for _, name := range names {
			if strings.HasPrefix(name.Name(), ".") {
				continue
			}
			size, err := messageSize(name)
			if err == nil {
				u.bytes += size
				u.messages++
			}
		}
	}
}

// messageSize returns a message's size from its file name if that has one, and otherwise from the file system.
func messageSize(entry fs.DirEntry) (int64, error) {
	if m := sizeInName.FindStringSubmatch(entry.Name()); m != nil {
		return strconv.ParseInt(m[1], 10, 64)
	}
	info, err := entry.Info()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// recordDelivery appends a delivered message to maildirsize. It ignores errors, since the next recount
// corrects them.
func (q Quota) recordDelivery(root *os.Root, size int64) {
	if q.unlimited() {
		return
	}
	f, err := openRegularFile(root, sizeFile, os.O_WRONLY|os.O_APPEND)
	if err != nil {
		return
	}
	var line bytes.Buffer
	fmt.Fprintf(&line, "%d 1\n", size)
	_, _ = f.Write(line.Bytes())
	_ = f.Close()
}
