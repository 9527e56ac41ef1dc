package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"quorumta/cluster/store/backup"
	"quorumta/config/store"
	"quorumta/internal/encryption"
)

// readBackup verifies the backup of --restore, and reads the node's settings and the floating addresses in it.
func (r *restoreRun) readBackup(ctx context.Context) error {
	file, err := os.Open(r.Restore)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	head, _, err := backup.Verify(file)
	if err != nil {
		return err
	}
	r.routerIDs, err = store.FloatingAddresses(head.Metadata)
	if err != nil {
		return err
	}
	ring, err := r.loadKeys(ctx, head.Keys)
	if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("--restore needs a regular file: %w", err)
	}
	in, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	attachment, err := in.DecryptedAttachment(ring)
	if err != nil {
		return err
	}
	saved, _, err := store.ReadSnapshot(attachment)
	r.saved = cmp.Or(saved, &store.Snapshot{})
	return err
}

// loadKeys returns the keys of --encryption-key-file, which must include the needed ones.
func (c *Command) loadKeys(ctx context.Context, needed backup.KeyList) (*encryption.Ring, error) {
	ring, err := encryption.KeySource{File: c.EncryptionKeyFile}.Load(ctx)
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
