package queuecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/mail"
)

const (
	// followWait is how long a node waits for a new record. A request that takes longer than followTimeout is
	// repeated, because its node may have lost power.
	followWait    = 10 * time.Second
	followTimeout = 30 * time.Second
	// reconnectPause is the time between attempts while the node is unavailable.
	reconnectPause = time.Second
)

// auditFeed prints the audit log in the order of its numbers.
type auditFeed struct {
	*auditCmd
	client  *api.Client
	streams cli.Streams
	since   *api.Time
	cursor  string
	// problem is the last one that was reported, or "".
	problem string
}

// printFeed prints the records after the cursor, one JSON object per line. With --follow it then waits for more, and
// outlasts restarts of the node.
func (c *auditCmd) printFeed(ctx context.Context, s cli.Streams, since *api.Time) (err error) {
	if c.Until != "" || len(c.Words) > 0 || len(c.Class) > 0 {
		return cli.UsageError{Text: "--follow, --cursor and --cursor-file cannot be combined with --until, --class or search words; filter the output instead"}
	}
	f := auditFeed{auditCmd: c, streams: s, since: since}
	f.cursor, err = c.firstCursor()
	if err != nil {
		return err
	}
	f.client, err = c.Dial()
	if err != nil {
		return err
	}
	defer f.client.Close()
	for connected := false; ; {
		page, err := f.next(ctx, connected)
		switch {
		case c.Follow && ctx.Err() != nil:
			return nil // an interrupt is the normal way to end --follow
		case c.Follow && errors.Is(err, api.ErrTransient) && (connected || errors.Is(err, api.ErrNoQuorum)):
			f.report(err.Error() + "; retrying")
			select {
			case <-ctx.Done():
			case <-time.After(reconnectPause):
			}
			continue
		case err != nil:
			return err
		}
		connected = true
		if err := f.print(page); err != nil || (!c.Follow && len(page.Records) == 0) {
			return err
		}
	}
}

// firstCursor returns the cursor from the flags. It makes sure that the cursor file can be written, since the next
// run would otherwise repeat this one's output.
func (c *auditCmd) firstCursor() (string, error) {
	if c.CursorFile == "" {
		return c.Cursor, nil
	}
	text, err := textfile.Read(c.CursorFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	cursor := strings.TrimSpace(string(text))
	if err == nil && !strings.ContainsAny(cursor, " \n") { // the node rejects any other file, which must stay as it is
		err = c.saveCursor(cursor)
	}
	if err != nil {
		return "", fmt.Errorf("cannot use the cursor file: %w", err)
	}
	return cursor, nil
}

// saveCursor replaces the cursor file.
func (c *auditCmd) saveCursor(cursor string) error {
	return fileutil.ReplaceAtomically(fileutil.ResolveSymlinks(c.CursorFile), []byte(cursor+"\n"))
}

// next requests the records after the cursor. With --follow and wait, the node waits for one.
func (f *auditFeed) next(ctx context.Context, wait bool) (*api.AuditFeed, error) {
	q := api.AuditFollowRequest{Cursor: f.cursor}
	if f.Follow && wait {
		q.WaitSeconds = int(followWait / time.Second)
	}
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	page, err := f.client.FollowAudit(ctx, q)
	if err != nil {
		f.client.Close() // the next request gets a new connection
	}
	return page, err
}

// print writes a page, and then advances the cursor.
func (f *auditFeed) print(page *api.AuditFeed) error {
	f.report(page.Missing)
	var lines bytes.Buffer
	for i := range page.Records {
		a := &page.Records[i]
		if f.since != nil && a.At.Before(f.since.Time) {
			continue
		}
		if a.Gap > 0 {
			fmt.Fprintf(f.streams.Err, "%d records before number %d are no longer retained\n", a.Gap, a.Number)
		}
		if err := json.NewEncoder(&lines).Encode(a); err != nil {
			return err
		}
	}
	if _, err := lines.WriteTo(f.streams.Out); err != nil {
		return err
	}
	f.cursor = page.Cursor
	if f.CursorFile != "" && len(page.Records) > 0 {
		if err := f.saveCursor(f.cursor); err != nil {
			return fmt.Errorf("cannot save the cursor %s: %w", f.cursor, err)
		}
	}
	return nil
}

// report prints a problem on standard error, unless it is "" or has just been printed.
func (f *auditFeed) report(problem string) {
	if problem != "" && problem != f.problem {
		fmt.Fprintln(f.streams.Err, mail.Printable(problem))
	}
	f.problem = problem
}
