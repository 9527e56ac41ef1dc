package configcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// ReloadCommand implements "quorumta reload", which unlike SIGHUP reports the result.
type ReloadCommand struct {
	cli.Target
	Force bool `help:"Proceed even if a safety check objects, for example because a table is empty, or the change opens the relay or adds another defect."`
	// Reason is that of "quorumta apply", for the audit log.
	Reason string `kong:"-"`
}

// Run makes one node reload its configuration, and prints the keys that have changed.
func (c *ReloadCommand) Run(ctx context.Context, s cli.Streams) error {
	return c.RunWithPreview(ctx, s, nil)
}

// RunWithPreview is like Run, and adds the preview, which may be nil, to the JSON output.
func (c *ReloadCommand) RunWithPreview(ctx context.Context, s cli.Streams, preview *api.Impact) error {
	type result struct {
		*api.ReloadResponse
		cli.ChangeResult
		Preview *api.Impact `json:"preview,omitempty"`
	}
	var useless []string
	reload := func(client *api.Client, ctx context.Context) (result, error) {
		r, err := client.Call(ctx, api.ProcNodeReload, api.ReloadRequest{Force: c.Force, Reason: c.Reason})
		if err != nil {
			return result{}, err
		}
		if r.EncryptionError != "" {
			return result{}, fmt.Errorf("the configuration was reloaded, but the node keeps its previous encryption keys: %s", r.EncryptionError)
		}
		useless = r.UselessLines
		effect := cli.ResultForCount(r.Changed)
		for _, key := range r.Restart {
			effect.Add(*api.UnchangedResult(key + " needs a restart"))
		}
		return result{r, effect, preview}, nil
	}
	err := cli.RunChangeQuery(ctx, &c.Target, s, reload, func(r result) error {
		if len(r.Restart) > 0 {
			defer fmt.Fprintln(s.Err, "restart the node to apply changes to", strings.Join(r.Restart, " "))
		}
		for _, line := range r.Edits.Warnings() {
			fmt.Fprintln(s.Err, mail.Printable(line))
		}
		if r.AffectsOtherNodes {
			fmt.Fprintln(s.Err, "edits to routing and delivery also affect other nodes' mail in the shards that this node leads, now or after a failover; "+
				"to try an edit without affecting mail, use quorumta test address or quorumta apply --since 24h instead of reload")
		}
		if r.Changed == 0 && len(r.Unapplied) > 0 {
			_, err := fmt.Fprintln(s.Out, "this node uses its own version of", mail.Printable(strings.Join(r.Unapplied, ", ")))
			return err
		}
		if r.Changed == 0 {
			_, err := fmt.Fprintln(s.Out, cli.UnchangedPrefix, "the settings are the same; keys and tables were read again, including any edits")
			return err
		}
		_, err := fmt.Fprintln(s.Out, "applied changes to", strings.Join(r.Keys, " "))
		return err
	})
	if err != nil {
		return err
	}
	return ReportUselessLines(s.Err, useless)
}

// ReportUselessLines prints the new lines of tables that have no effect, and returns cli.ErrReported if there are any.
func ReportUselessLines(w io.Writer, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	for _, line := range lines {
		fmt.Fprintln(w, mail.Printable(line))
	}
	fmt.Fprintln(w, "these new lines do not work as they are written, but do not hold back the rest of their tables; correct or remove them")
	return cli.ErrReported
}
