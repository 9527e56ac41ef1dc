package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/node/backup"
)

// sourceFlags holds the flags that select what a read-only command queries: a node or a backup file.
type sourceFlags struct {
	cli.Target
	Backup string `help:"Read this backup file instead of querying a running node." type:"existingfile" xor:"target,then" placeholder:"FILE"`
}

// queueReader queries messages on a node or in a backup.
type queueReader interface {
	List(ctx context.Context, q api.ListRequest) (*api.ListResponse, error)
	Count(ctx context.Context, q api.CountRequest) (*api.QueueTotals, error)
	Show(ctx context.Context, q api.ShowRequest) (*api.ShowResponse, error)
	Close()
}

// nodeReader is the queueReader of a running node.
type nodeReader struct{ *api.Client }

// Count implements queueReader.
func (r nodeReader) Count(ctx context.Context, q api.CountRequest) (*api.QueueTotals, error) {
	q.WithDrops = true
	totals, err := r.Call(ctx, api.ProcQueueCount, q)
	if errors.Is(err, api.ErrInvalidRequest) { // an older node
		q.WithDrops = false
		return r.Call(ctx, api.ProcQueueCount, q)
	}
	return totals, err
}

// List implements queueReader.
func (r nodeReader) List(ctx context.Context, q api.ListRequest) (*api.ListResponse, error) {
	q.WithDrops = q.Cursor == "" && q.At == nil
	page, err := r.Client.List(ctx, q)
	if q.WithDrops && errors.Is(err, api.ErrInvalidRequest) { // an older node
		q.WithDrops = false
		return r.Client.List(ctx, q)
	}
	return page, err
}

// Show implements queueReader.
func (r nodeReader) Show(ctx context.Context, q api.ShowRequest) (*api.ShowResponse, error) {
	return r.Call(ctx, api.ProcQueueShow, q)
}

// openReader opens the backup file if --backup is set, and connects to the target node otherwise.
func (s *sourceFlags) openReader() (queueReader, error) {
	if s.Backup != "" {
		return backup.Open(s.Backup)
	}
	client, err := s.Dial()
	if err != nil {
		return nil, err
	}
	return nodeReader{client}, nil
}

// asOf returns the time that the results describe: at if it is set, the creation time of a backup, or else the
// current time.
func asOf(from queueReader, at *api.Time) time.Time {
	if at != nil {
		return at.Time
	}
	if b, ok := from.(*backup.File); ok {
		return b.Header.CreatedAt
	}
	return time.Now()
}

// saveContent writes a queued message, as it would be sent, to a new file that only its owner can read. It
// removes the file on failure. keyFile, unless it is "", has the encryption keys of a backup.
func saveContent(ctx context.Context, from queueReader, id mail.MessageID, path, keyFile string) (err error) {
	if b, ok := from.(*backup.File); ok {
		b.Keys, err = (encryption.KeySource{File: keyFile}).Load(ctx)
		if err != nil {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the --content file: %w", err)
	}
	err = errors.Join(copyContent(ctx, from, id, f), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// copyContent writes a message's content from a node or a backup to the writer. It fails if the node returns
// only part of the message.
func copyContent(ctx context.Context, from queueReader, id mail.MessageID, to io.Writer) error {
	client, isNode := from.(nodeReader)
	if !isNode {
		err := from.(*backup.File).WriteContent(ctx, id, to)
		if missing, ok := errors.AsType[*encryption.MissingKeyError](err); ok {
			return fmt.Errorf("message %s is encrypted with key %s; pass --key-file with a file that has this key", id, missing.ID)
		}
		return err
	}
	c, err := client.Call(ctx, api.ProcQueueContent, api.ContentRequest{ID: id, By: cli.CurrentUser()})
	if err != nil {
		return err
	}
	if !c.Complete {
		return fmt.Errorf("message %s is too large to fetch from a node (the limit is %d bytes); run quorumta cluster backup, then read the message with --backup FILE", id, len(c.Text))
	}
	_, err = to.Write(c.Text)
	return err
}
