package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/admin/api"
	"quorumta/cluster/store/backup"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config/value"
	"quorumta/internal/encryption"
	"quorumta/internal/fileutil"
)

type backupCmd struct {
	cli.Target
	File        string `arg:"" help:"Output file. It must not already exist. Use - to write to standard output."`
	Rate        string `help:"Maximum amount of data to transfer per second, such as 512KB or 20MB. Default: unlimited." placeholder:"SIZE"`
	Quiet       bool   `help:"Print only warnings and errors, for scheduled backups."`
	WithSecrets bool   `help:"Also include the passwords and private keys of this node that no stored configuration has. The keys of the cluster and for encryption at rest are never included."`
}

// backupSummary is the output of "cluster backup --json".
type backupSummary struct {
	File      string          `json:"file"`
	Cluster   string          `json:"cluster"`
	CreatedAt api.Time        `json:"made"`
	Bytes     int64           `json:"bytes"`
	Shards    []backupSection `json:"shards"`
	// Omitted names the files and settings that the backup leaves out, each with the reason.
	Omitted []string `json:"omitted,omitempty"`
	// Keys lists the encryption keys that a restore needs.
	Keys []encryption.KeyID `json:"encryption_keys,omitempty"`
}

// backupSection describes one shard's part of a backup.
type backupSection struct {
	ID      uint16 `json:"id"`
	Applied uint64 `json:"applied"`
	Bytes   int64  `json:"bytes"`
	SHA256  string `json:"sha256"`
}

// Run writes the backup to a temporary file, verifies it and then renames it, so a file with the requested
// name is always a complete backup.
func (c *backupCmd) Run(ctx context.Context, s cli.Streams) error {
	var rate value.Size
	if c.Rate != "" {
		var err error
		rate, err = value.ParseSize(c.Rate)
		if err != nil {
			return cli.UsageError{Text: "--rate " + c.Rate + ": " + err.Error()}
		}
	}
	if c.File == "-" {
		return c.stream(ctx, s, int64(rate))
	}
	if _, err := os.Lstat(c.File); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists; choose a different file name", c.File)
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfUnencryptedData(ctx, s.Err, client)
	partial := c.File + ".partial"
	f, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: another backup is running or was interrupted; if none is running, remove the file and try again", partial)
	}
	if err != nil {
		return fmt.Errorf("cannot create the backup file: %w", err)
	}
	defer func() { _ = os.Remove(partial) }()
	omitted, err := client.Backup(ctx, f, api.BackupRequest{BytesPerSecond: int64(rate), Secrets: c.WithSecrets}, progressPrinter(c.unlessQuiet(s.Err)))
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return fmt.Errorf("backup failed: %w", err)
	}
	f, err = os.Open(partial) // mounted cloud storage cannot read a file that is open for writing
	if err != nil {
		return fmt.Errorf("cannot open the backup to verify it: %w", err)
	}
	done, err := verifyBackup(f, c.File)
	err = errors.Join(err, f.Close())
	if err != nil {
		return fmt.Errorf("backup failed: %w", err)
	}
	if err := commitFile(partial, c.File); err != nil {
		return fmt.Errorf("cannot rename the finished backup to its final name: %w", err)
	}
	done.recordOmitted(c.unlessQuiet(s.Err), omitted)
	return c.printSummary(s.Out, done)
}

// stream writes the backup to standard output and verifies it on the way, without touching the disk. The
// summary goes to standard error.
func (c *backupCmd) stream(ctx context.Context, s cli.Streams, rate int64) error {
	if s.Binary == nil {
		return cli.UsageError{Text: "cannot write a backup to a terminal; redirect standard output to a file or a pipe"}
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	r, w := io.Pipe()
	var verifying sync.WaitGroup
	var done *backupSummary
	var verifyErr error
	verifying.Go(func() {
		done, verifyErr = verifyBackup(r, c.File)
		_ = r.CloseWithError(verifyErr)
	})
	omitted, err := client.Backup(ctx, io.MultiWriter(s.Binary, w),
		api.BackupRequest{BytesPerSecond: rate, Secrets: c.WithSecrets}, progressPrinter(c.unlessQuiet(s.Err)))
	_ = w.Close()
	verifying.Wait()
	err = cmp.Or(err, verifyErr)
	if err != nil {
		return fmt.Errorf("backup failed; discard the output: %w", err)
	}
	done.recordOmitted(c.unlessQuiet(s.Err), omitted)
	return c.printSummary(s.Err, done)
}

// unlessQuiet returns w, or with --quiet a writer that discards its input.
func (c *backupCmd) unlessQuiet(w io.Writer) io.Writer {
	if c.Quiet {
		return io.Discard
	}
	return w
}

// recordOmitted records and prints what the backup leaves out.
func (b *backupSummary) recordOmitted(w io.Writer, omitted []string) {
	b.Omitted = omitted
	for _, text := range omitted {
		fmt.Fprintln(w, "left out:", text)
	}
}

// progressPrinter returns a function that prints the progress of a backup to w.
func progressPrinter(w io.Writer) func(api.BackupProgress) {
	return func(p api.BackupProgress) {
		fmt.Fprintf(w, "%s shard %d (%d of %d) from %s: %d bytes\n", time.Now().UTC().Format(time.TimeOnly), p.Shard, p.Position, p.ShardCount, p.Node, p.Bytes)
	}
}

// printSummary prints the summary of a verified backup to w.
func (c *backupCmd) printSummary(w io.Writer, summary *backupSummary) error {
	if c.JSON {
		return cli.PrintJSON(w, summary)
	}
	w = c.unlessQuiet(w)
	_, err := fmt.Fprintf(w, "%s: %d shards, %d bytes, verified\n", c.File, len(summary.Shards), summary.Bytes)
	if err == nil && len(summary.Keys) > 0 {
		_, err = fmt.Fprintf(w, "a restore needs the encryption keys %s\n", backup.ListKeys(summary.Keys))
	}
	return err
}

// commitFile durably gives the file at partial its final name, and fails if that name exists. The old name may
// remain as a hard link.
func commitFile(partial, to string) error {
	err := os.Link(partial, to)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		err = unix.Renameat2(unix.AT_FDCWD, partial, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE) // some file systems do not support hard links
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		err = renameIfAbsent(partial, to) // and some of those do not support that flag
	}
	if err != nil {
		return err
	}
	err = fileutil.SyncDir(filepath.Dir(to))
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // some shares cannot sync a directory
	}
	return err
}

// renameIfAbsent renames partial unless the new name exists. That takes two steps, but no other backup can come between
// them, because each must first create the same partial file.
func renameIfAbsent(partial, to string) error {
	switch _, err := os.Lstat(to); {
	case err == nil:
		return fmt.Errorf("%s: %w", to, fs.ErrExist)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return os.Rename(partial, to)
}

// byteCounter is a writer that counts and discards its input.
type byteCounter int64

// Write implements io.Writer.
func (n *byteCounter) Write(b []byte) (int, error) {
	*n += byteCounter(len(b))
	return len(b), nil
}

// verifyBackup reads a backup to its end, verifies it and returns a summary.
func verifyBackup(r io.Reader, name string) (*backupSummary, error) {
	var size byteCounter
	h, sections, err := backup.Verify(io.TeeReader(r, &size))
	if err != nil {
		return nil, err
	}
	out := &backupSummary{
		File: name, Cluster: h.Cluster, CreatedAt: api.Time{Time: h.CreatedAt}, Bytes: int64(size), Shards: []backupSection{}, Keys: h.Keys.IDs(),
	}
	for _, x := range sections {
		out.Shards = append(out.Shards, backupSection{ID: x.Shard, Applied: x.Applied, Bytes: x.Size, SHA256: fmt.Sprintf("%x", x.Digest)})
	}
	return out, nil
}

// seekableInput returns a path from which the named backup can be read more than once. For "-" it copies
// standard input to a temporary file that has no name, and so disappears with the process. The caller must
// call release.
func seekableInput(name string) (path string, release func(), err error) {
	if name != "-" {
		return name, func() {}, nil
	}
	f, err := os.CreateTemp("", "quorumta-backup")
	if err != nil {
		return "", nil, fmt.Errorf("cannot create a temporary file for standard input: %w", err)
	}
	err = os.Remove(f.Name())
	if err == nil {
		_, err = io.Copy(f, os.Stdin)
	}
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("cannot copy standard input to %s (set TMPDIR to use another directory): %w", os.TempDir(), err), f.Close())
	}
	return fmt.Sprintf("/proc/self/fd/%d", f.Fd()), func() { _ = f.Close() }, nil
}

// withInputName replaces the temporary path from seekableInput with "standard input" in an error.
func withInputName(err error, name, path string) error {
	if name == path {
		return err
	}
	return errors.New(strings.ReplaceAll(err.Error(), path, "standard input"))
}
