package clustering

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/cluster/store/backup"
	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/system/atomicfile"
)

type backupCmd struct {
	console.Target
	File string `arg:"" help:"Output file. It must not already exist."`
	Rate string `help:"Maximum amount of data to transfer per second, such as 512KB or 20MB. Default: unlimited." placeholder:"SIZE"`
}

// backupSummary is the output of "cluster backup --json".
type backupSummary struct {
	File    string    `json:"file"`
	Cluster string    `json:"cluster"`
	Made    api.Time  `json:"made"`
	Bytes   int64     `json:"bytes"`
	Shards  []section `json:"shards"`
}

// section describes one shard's part of a backup.
type section struct {
	ID      uint16 `json:"id"`
	Applied uint64 `json:"applied"`
	Bytes   int64  `json:"bytes"`
	SHA256  string `json:"sha256"`
}

// Run writes the backup to a temporary file, verifies it and then renames it, so a file with the requested
// name is always a complete backup.
func (c *backupCmd) Run(ctx context.Context, s console.Streams) error {
	var rate config.Size
	if c.Rate != "" {
		var err error
		if rate, err = value.ParseSize(c.Rate); err != nil {
			return console.UsageError{Text: "--rate " + c.Rate + ": " + err.Error()}
		}
	}
	if _, err := os.Lstat(c.File); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists; choose a different file name", c.File)
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	partial := c.File + ".partial"
	f, err := os.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: another backup is running or was interrupted; if none is running, remove the file and try again", partial)
	}
	if err != nil {
		return fmt.Errorf("cannot create the backup file: %w", err)
	}
	defer func() { _ = os.Remove(partial) }()
	err = client.Backup(ctx, f, int64(rate), func(p api.Progress) {
		fmt.Fprintf(s.Err, "%s shard %d (%d of %d) from %s: %d bytes\n", time.Now().UTC().Format(time.TimeOnly), p.Shard, p.Nth, p.Of, p.Node, p.Bytes)
	})
	if err = errors.Join(err, f.Sync()); err != nil {
		return errors.Join(fmt.Errorf("backup failed: %w", err), f.Close())
	}
	done, err := verifyBackup(f, c.File)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("backup failed: %w", err)
	}
	if err := commitFile(partial, c.File); err != nil {
		return fmt.Errorf("cannot rename the finished backup to its final name: %w", err)
	}
	if c.JSON {
		return console.PrintJSON(s.Out, done)
	}
	_, err = fmt.Fprintf(s.Out, "%s: %d shards, %d bytes, verified\n", c.File, len(done.Shards), done.Bytes)
	return err
}

// commitFile durably gives the file at partial its final name, and fails if that name exists. The old name may
// remain as a hard link.
func commitFile(partial, to string) error {
	err := os.Link(partial, to)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		err = unix.Renameat2(unix.AT_FDCWD, partial, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE) // some file systems do not support hard links
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// verifyBackup reads f from the beginning, verifies it and returns a summary.
func verifyBackup(f *os.File, name string) (*backupSummary, error) {
	size, err := f.Seek(0, 2)
	if err == nil {
		_, err = f.Seek(0, 0)
	}
	if err != nil {
		return nil, err
	}
	h, sections, err := backup.Verify(f)
	if err != nil {
		return nil, err
	}
	out := &backupSummary{File: name, Cluster: h.Cluster, Made: api.Time{Time: h.Made}, Bytes: size, Shards: []section{}}
	for _, x := range sections {
		out.Shards = append(out.Shards, section{ID: x.Shard, Applied: x.Applied, Bytes: x.Size, SHA256: fmt.Sprintf("%x", x.Digest)})
	}
	return out, nil
}
