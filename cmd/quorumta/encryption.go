package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/encryption"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// encryptionCommands holds the subcommands of "quorumta encryption".
type encryptionCommands struct {
	NewKey        newKeyCmd        `cmd:"" help:"Generate a key for encryption at rest, and add it to a key file." example:"quorumta encryption new-key /etc/quorumta/encryption.keys"`
	AbandonKey    abandonKeyCmd    `cmd:"" help:"Declare a key lost, so that the cluster accepts mail without it. Configurations, ACME certificates and OAuth tokens that it encrypts are deleted. Its messages and webhooks stay until you remove them or the key is found." example:"quorumta encryption abandon-key 5f0c2a9e41b7d386"`
	ReactivateKey reactivateKeyCmd `cmd:"" help:"Make a retired key encrypt new mail and stored secrets again. This is not necessary for reading old mail." example:"quorumta encryption reactivate-key 5f0c2a9e41b7d386"`
}

type reactivateKeyCmd struct {
	cli.Target
	Key string `arg:"" help:"ID of the key. It must be the last key on every full node."`
}

// Run asks the cluster to make a retired key the active one.
func (c *reactivateKeyCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, "key "+c.Key+" is active again", func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcEncryptionKeyReactivate, api.ReactivateKeyRequest{Key: c.Key, By: cli.CurrentUser()})
	})
}

type abandonKeyCmd struct {
	cli.Target
	Key string `arg:"" help:"ID of the key, as shown by \"cluster status\". No full node may have it."`
}

// Run asks the cluster to do without a lost key.
func (c *abandonKeyCmd) Run(ctx context.Context, s cli.Streams) error {
	done := "abandoned key " + c.Key + "; if it was the active one, the cluster accepts mail once every full node has the same new key"
	return cli.RunChange(ctx, &c.Target, s, done, func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcEncryptionKeyAbandon, api.AbandonKeyRequest{Key: c.Key, By: cli.CurrentUser()})
	})
}

type newKeyCmd struct {
	File string `arg:"" help:"Key file to create with mode 0600, or to append to. With \"-\", the key is printed instead, for a key manager."`
	JSON bool   `help:"Print the output as JSON." name:"json"`
}

// newKeyResult is the output of "encryption new-key --json". Key is set only if there is no file.
type newKeyResult struct {
	ID   encryption.KeyID `json:"id"`
	File string           `json:"file,omitempty"`
	Key  string           `json:"key,omitempty"`
	cli.ChangeResult
}

// Run generates a key, and stores or prints it.
func (c *newKeyCmd) Run(s cli.Streams) error {
	key := encryption.GenerateKey()
	ring, err := encryption.ParseRing([]byte(key))
	if err != nil {
		return err
	}
	result := newKeyResult{ID: ring.Newest().ID(), Key: key}
	text := key
	if c.File != "-" {
		line := fmt.Sprintf("%s  # %s, %s\n", key, result.ID, time.Now().UTC().Format(time.DateOnly))
		if err := addKey(c.File, line); err != nil {
			return fmt.Errorf("cannot add a key to %s: %w", c.File, err)
		}
		result.File = c.File
		result.Key = ""
		result.ChangeResult = cli.ResultIfChanged(true)
		text = fmt.Sprintf("Added key %s to %s.\nKeep a copy in a safe place: mail cannot be recovered without its key.\n"+
			"To use the key, copy the file to every node except witnesses, name it in encryption.key_file, and reload the nodes.", result.ID, c.File)
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, result)
	}
	_, err = fmt.Fprintln(s.Out, text)
	return err
}

// addKey durably adds a line to a key file, which it creates if necessary. It appends in place, so the file keeps its
// owner, and no failure can lose an earlier key.
func addKey(path, line string) error {
	old, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(old) == 0:
		line = encryption.KeyFileHeader + line
	case err != nil:
		return err
	default:
		if old[len(old)-1] != '\n' {
			line = "\n" + line
		}
		if _, err := encryption.ParseRing(textfile.NormalizeSpaces(textfile.Decode(append(old, line...)))); err != nil {
			return fmt.Errorf("it is not a key file in UTF-8: %w", err)
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && textfile.IsExposed(info) {
		err = fmt.Errorf("other users can access it (mode %o); restrict it with chmod 600", info.Mode().Perm())
	}
	if err == nil {
		_, err = f.WriteString(line)
	}
	return errors.Join(err, f.Sync(), f.Close(), fileutil.SyncDir(filepath.Dir(path)))
}
