package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/textfile"
)

// discard implements --discard.
func (c *ApplyCommand) discard(ctx context.Context, t *cli.Target, s cli.Streams) error {
	if len(c.Files) > 0 {
		return cli.UsageError{Text: "--discard sets all edits aside, and takes no file names"}
	}
	mainPath := cmp.Or(c.Config, cli.DefaultConfig)
	if node, err := config.Locate(mainPath); err == nil && node.Socket != "" && isStopped(ctx, node) {
		return c.discardOffline(mainPath, s)
	}
	_, err := push(ctx, t, s, api.PushRequest{Discard: true, By: cli.CurrentUser()})
	return err
}

// isStopped reports whether nothing listens on a node's admin socket.
func isStopped(ctx context.Context, node config.Location) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", node.Socket)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// discardOffline sets aside the edits around the configuration file mainPath while its node is down.
func (c *ApplyCommand) discardOffline(mainPath string, s cli.Streams) error {
	text, _ := textfile.Read(mainPath) // an unreadable file is discarded too
	if f, err := config.DecodeLeniently(nil, text, mainPath, ""); err == nil && f.Cluster.ManagedBy == "files" {
		return errors.New("this node is managed by its files (cluster.managed_by: files); deploy the correct ones")
	}
	if err := becomeWriterOf(mainPath); err != nil {
		return fmt.Errorf("cannot switch to the node's user: %w", err)
	}
	changed, err := store.OpenWorkingCopy(mainPath, store.NewFileSets(config.PushedFilesDir(mainPath))).DiscardOffline()
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, pushResult{
			PushResponse: &api.PushResponse{Unchanged: !changed, Nodes: []api.NodePushResult{}}, ChangeResult: cli.ResultIfChanged(changed),
		})
	case changed:
		_, err = fmt.Fprintln(s.Out, "the node is not running; its edits were moved to", filepath.Join(filepath.Dir(mainPath), store.SavedEditsDir))
	default:
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, "the node is not running, and has no edits to discard; if it does not start, run quorumta check")
	}
	return err
}

// becomeWriterOf makes a root process continue as the account that maintains the directory of the configuration file
// mainPath. That account controls the stored copies and any symbolic links, so root must not act on them.
func becomeWriterOf(mainPath string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	dir := filepath.Dir(mainPath)
	for _, path := range []string{dir + "/.", filepath.Join(dir, config.LastGoodDir), config.PushedFilesDir(mainPath)} {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) != nil || stat.Uid == 0 {
			continue
		}
		group := int(stat.Gid)
		if account, err := user.LookupId(fmt.Sprint(stat.Uid)); err == nil {
			group, err = strconv.Atoi(account.Gid)
			if err != nil {
				return err
			}
		}
		return errors.Join(syscall.Setgroups(nil), syscall.Setgid(group), syscall.Setuid(int(stat.Uid)))
	}
	return nil
}
