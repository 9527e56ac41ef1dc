package founding

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"quorumta/cluster/store/backup"
	"quorumta/internal/config/snapshot"
	"quorumta/internal/system/encryption"
	"quorumta/internal/system/encryption/keysource"
)

// readSnapshot verifies the backup of --restore, and returns the node's settings in it, or nil if it has none.
func (c *Command) readSnapshot(ctx context.Context) (*snapshot.Snapshot, error) {
	file, err := os.Open(c.Restore)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	head, _, err := backup.Verify(file)
	if err != nil {
		return nil, err
	}
	ring, err := c.loadKeys(ctx, head.Keys)
	if err != nil {
		return nil, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, fmt.Errorf("--restore needs a regular file: %w", err)
	}
	in, err := backup.NewReader(file)
	if err != nil {
		return nil, err
	}
	attachment, err := in.DecryptedAttachment(ring)
	if err != nil {
		return nil, err
	}
	s, _, err := snapshot.Read(attachment)
	return s, err
}

// loadKeys returns the keys of --encryption-key-file, which must include the needed ones.
func (c *Command) loadKeys(ctx context.Context, needed backup.KeyList) (*encryption.Ring, error) {
	ring, err := keysource.Source{File: c.EncryptionKeyFile}.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("--encryption-key-file: %w", err)
	}
	for _, id := range needed.IDs() {
		if _, err := ring.Key(id); err != nil {
			return nil, fmt.Errorf("the backup needs the encryption keys %s; name a file that has them with --encryption-key-file", needed)
		}
	}
	return ring, nil
}

// nodeDirectory writes files below a node's directory, and never outside it.
type nodeDirectory struct{ *os.Root }

// has reports whether the directory has an entry.
func (d nodeDirectory) has(name string) bool {
	_, err := d.Lstat(name)
	return err == nil
}

// write atomically replaces a file, for its owner only.
func (d nodeDirectory) write(name string, content []byte) error {
	const staged = ".restoring-file"
	if err := errors.Join(d.MkdirAll(filepath.Dir(name), 0o755), d.RemoveAll(staged)); err != nil {
		return err
	}
	file, err := d.OpenFile(staged, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("cannot write %s: %w", name, err)
	}
	return d.Rename(staged, name)
}
