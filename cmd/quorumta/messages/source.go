package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/mail"
	"quorumta/node/archive/inspect"
)

// source is whom a command asks that only reads: a node, or a backup.
type source struct {
	console.Target
	Backup string `help:"Read this backup file instead of querying a running node." type:"existingfile" xor:"target,then" placeholder:"FILE"`
}

// reader answers about messages.
type reader interface {
	List(ctx context.Context, q api.ListRequest) (*api.List, error)
	Count(ctx context.Context, q api.CountRequest) (*api.Totals, error)
	Show(ctx context.Context, q api.ShowRequest) (*api.Show, error)
	Close()
}

func (s *source) open() (reader, error) {
	if s.Backup != "" {
		return inspect.Open(s.Backup)
	}
	return s.Dial()
}

// asOf is the time of the answers: that which was asked for, when the backup was made, or the present.
func asOf(from reader, at *api.Time) time.Time {
	if at != nil {
		return at.Time
	}
	if b, ok := from.(*inspect.Backup); ok {
		return b.Head.Made
	}
	return time.Now()
}

// save writes what an open message says to a file that its owner alone may read, as the message
// would go out.
func save(ctx context.Context, from reader, id mail.MessageID, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the --content file: %w", err)
	}
	err = errors.Join(text(ctx, from, id, f), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func text(ctx context.Context, from reader, id mail.MessageID, to io.Writer) error {
	client, running := from.(*api.Client)
	if !running {
		return from.(*inspect.Backup).Text(ctx, id, to)
	}
	c, err := client.Content(ctx, api.ContentRequest{ID: id, By: console.Whoami()})
	if err != nil {
		return err
	}
	if !c.Whole {
		return fmt.Errorf("message %s is larger than the %d bytes that a node returns; run quorumta cluster backup and read it from the backup with --backup", id, len(c.Text))
	}
	_, err = to.Write(c.Text)
	return err
}
