package clustercmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/aymanbagabas/go-udiff"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

type diffCmd struct {
	cli.Target
	File     string `arg:"" help:"Configuration file or directory to compare. A directory requires the admin role; its files are uploaded, but have no effect." type:"path"`
	Number   uint64 `help:"Configuration to compare the file with, by its number in \"cluster config list\". Default: the latest."`
	Since    string `help:"Preview the new configuration's impact: replay the mail received since this time and report what would be handled differently. Give an age (2h, 3d), a time of day (9:30), a weekday (wed), a date (2026-12-16) or a date and time (2026-12-16T9:30)." placeholder:"TIME"`
	Until    string `help:"With --since: stop the replay at this time. Default: now." placeholder:"TIME"`
	Details  bool   `help:"With --since: print one line of JSON for each policy or routing decision that would change or cannot be predicted."`
	ExitCode bool   `help:"Exit with status 3 if the cluster-wide settings differ, and 0 if they are equal. Errors have other statuses. Node-specific settings do not count."`
}

// Run prints a diff between a cluster configuration and the file, or an impact preview if --since is set.
// Secrets are hidden, but changes to them are marked.
func (c *diffCmd) Run(ctx context.Context, s cli.Streams) error {
	var q api.PushRequest
	shared, err := prepareConfig(ctx, &c.Target, s, c.File, &q)
	if err != nil {
		return err
	}
	text := q.Text
	pushed, err := config.ParseSharedPart(nil, []byte(text)) // unlike shared, it names the uploaded files
	if err != nil {
		return err
	}
	switch {
	case c.Since != "" && c.Number != 0:
		return cli.UsageError{Text: "--number cannot be combined with --since, which always compares with the node's current configuration"}
	case c.Since != "":
		return c.previewImpact(ctx, s, text, shared)
	case c.Until != "" || c.Details:
		return cli.UsageError{Text: "--until and --details require --since"}
	}
	var differs bool
	compare := func(client *api.Client, ctx context.Context) (*api.ConfigurationDiff, error) {
		d, err := client.DiffConfiguration(ctx, api.DiffRequest{Text: text, Number: c.Number, Name: c.File})
		if errors.Is(err, api.ErrDiffUnavailable) {
			d, err = c.compareConcealed(ctx, client, shared)
		}
		// A push ignores changes to comments and formatting, so they must not count as a difference.
		differs = err == nil && d.Diff != "" && d.Pushed.Digest != pushed.Digest
		return d, err
	}
	err = cli.RunQuery(ctx, &c.Target, s, compare, func(d *api.ConfigurationDiff) error {
		_, err := io.WriteString(s.Out, d.Diff)
		printNotes(s, d.Notes)
		return err
	})
	return c.exitStatus(differs, err)
}

// exitStatus returns err if it is not nil, and otherwise the status that --exit-code calls for.
func (c *diffCmd) exitStatus(differs bool, err error) error {
	if err == nil && differs && c.ExitCode {
		return cli.Exit(cli.ExitDifferent)
	}
	return err
}

// compareConcealed compares shared with what a viewer may see of the cluster's configuration.
func (c *diffCmd) compareConcealed(ctx context.Context, client *api.Client, shared config.Part) (*api.ConfigurationDiff, error) {
	text, err := compile.Redact(shared.Text)
	if err != nil {
		return nil, err
	}
	stored, err := client.Call(ctx, api.ProcConfigurationShow, api.ShowConfigurationRequest{Number: c.Number})
	if err != nil {
		return nil, err
	}
	d := &api.ConfigurationDiff{
		ShownConfiguration: *stored, Diff: udiff.Unified(stored.Pushed.DiffName(), c.File, stored.Text, string(text)),
		Notes: []string{"Hidden values and node-specific settings, such as listeners, were not compared: that requires the admin role."},
	}
	if d.Diff == "" && stored.Pushed.Number != 0 && stored.Pushed.Digest != shared.Digest {
		d.Diff = "only the secrets differ\n"
	}
	// RejectRedacted fails if text has hidden values. Without a pushed digest, they cannot be compared.
	if c.ExitCode && d.Diff == "" && stored.Pushed.Number == 0 && compile.RejectRedacted(text) != nil {
		return nil, errors.New("the visible settings are equal, but it is unknown whether the hidden values are: comparing them requires the admin role")
	}
	return d, nil
}

// progressInterval is the interval between progress messages during an impact preview.
const progressInterval = 5 * time.Second

// previewImpact asks the node to replay past mail against the configuration in text, and prints what would
// change. shared is used to map error positions.
func (c *diffCmd) previewImpact(ctx context.Context, s cli.Streams, text string, shared config.Part) error {
	since, until, err := cli.ParseTimeRange(c.Since, c.Until, time.Now())
	if err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	out := bufio.NewWriter(s.Out)
	lines := json.NewEncoder(out)
	lastReport := time.Now()
	var result *api.Preview
	err = client.Stream(ctx, api.ProcConfigurationPreview, api.PreviewRequest{
		Text: text, Since: *since, Until: until, Details: c.Details,
	}, func(p *api.PreviewPart) error {
		result = p.Preview
		if p.ReplayedUntil != nil && time.Since(lastReport) >= progressInterval {
			lastReport = time.Now()
			fmt.Fprintln(s.Err, "replayed mail up to", p.ReplayedUntil.Local().Format(time.DateTime))
		}
		for i := range p.Decisions {
			if err := lines.Encode(&p.Decisions[i]); err != nil {
				return err
			}
		}
		return nil
	})
	switch {
	case err != nil && shared.MapPositions(err.Error()) != err.Error():
		err = errors.New(shared.MapPositions(err.Error()))
	case err == nil && result == nil:
		err = errors.New("the node stopped before the replay finished; run the command again")
	case err != nil: // returned below, after the output is flushed
	case c.Details:
		for _, note := range result.Notes {
			fmt.Fprintln(s.Err, mail.Printable(note))
		}
	case c.JSON:
		err = cli.PrintJSON(out, result)
	default:
		printImpact(out, result)
	}
	return c.exitStatus(result != nil && result.Diff != "", errors.Join(err, out.Flush()))
}

// printImpact prints the configuration diff and its predicted effects on mail.
func printImpact(w io.Writer, f *api.Preview) {
	if f.Diff != "" {
		fmt.Fprintln(w, f.Diff)
	}
	fmt.Fprintf(w, "Replayed since %s: %s\n", f.Since.Local().Format(time.DateTime), f.Summary)
	for _, section := range []struct {
		title   string
		effects []api.PreviewEffect
	}{{"WOULD CHANGE", f.Changes}, {"CANNOT BE PREDICTED", f.Unknowns}} {
		if len(section.effects) > 0 {
			fmt.Fprintln(w, "\n"+section.title)
		}
		for _, e := range section.effects {
			fmt.Fprintln(w, mail.Printable(e.Text))
			for _, d := range e.Examples {
				fmt.Fprintf(w, "    %s  %s\n", cmp.Or(d.ID, "rejected "+d.At.Local().Format(time.DateTime)), mail.Printable(d.Describe(e.Kind)))
			}
		}
	}
	if len(f.Notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, note := range f.Notes {
		fmt.Fprintln(w, mail.Printable(note))
	}
}
