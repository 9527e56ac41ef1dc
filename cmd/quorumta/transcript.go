package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
	"quorumta/telemetry/transcript"
)

const (
	transcriptPollInterval = time.Second
	// captureStopTimeout limits the request that ends a capture after an interrupt.
	captureStopTimeout = 5 * time.Second
)

// transcriptCmd is the command line of "quorumta transcript".
type transcriptCmd struct {
	cli.Target
	Client  string        `xor:"subject" placeholder:"ADDRESS" help:"Capture the sessions from this IP address or network."`
	Login   string        `xor:"subject" placeholder:"NAME" help:"Capture the sessions of this user, including failed logins, or of this local account or API key."`
	NextHop string        `xor:"subject" placeholder:"HOST" help:"Capture the sessions with this host name, *.DOMAIN or IP address, with an optional port. For LMTP over a socket, name the transport."`
	For     time.Duration `default:"10m" help:"How long to capture, up to 1h."`
	List    bool          `xor:"subject" help:"List the running and recent captures."`
	Show    string        `xor:"subject" placeholder:"ID" help:"Print an existing capture, and follow it while it runs."`
	Stop    string        `xor:"subject" placeholder:"ID" help:"End a capture and print it."`
}

// Help implements kong.HelpProvider.
func (*transcriptCmd) Help() string {
	return `A capture needs the operator role for all applications, and is recorded in the audit log. If AUTH itself is refused, use --client instead of --login.

A capture ends early on a node that has recorded 5,000 lines or 512 KB. Nodes keep a transcript in memory for 15 minutes after its scheduled end.`
}

// selector returns the sessions to capture, or the zero value if the command is about existing captures.
func (c *transcriptCmd) selector() transcript.Selector {
	return transcript.Selector{Client: c.Client, Login: c.Login, NextHop: c.NextHop}
}

// Validate rejects a missing or invalid selection.
func (c *transcriptCmd) Validate(k *kong.Context) error {
	if err := cli.RejectEmpty(k, "client", "login", "next-hop", "show", "stop"); err != nil {
		return err
	}
	switch {
	case c.List || c.Show != "" || c.Stop != "":
		return nil
	case c.selector() == transcript.Selector{}:
		return errors.New("choose the sessions with --client, --login or --next-hop")
	case c.For < time.Second || c.For > transcript.MaxDuration:
		return errors.New("--for must be between 1s and 1h")
	}
	return c.selector().Validate()
}

// Run prints a transcript until its capture ends. Everything but the lines goes to standard error.
func (c *transcriptCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.List {
		request := cli.Request(api.ProcTranscriptList, struct{}{})
		return cli.RunQuery(ctx, &c.Target, s, request, func(list *api.Captures) error { return printCaptures(s, list) })
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	t, err := c.open(ctx, client)
	if err != nil {
		return err
	}
	if t.Running {
		fmt.Fprintf(s.Err, "capturing %s on %s until %s (capture %s); press Ctrl-C to end\n", mail.Printable(t.Describe()),
			strings.Join(t.Nodes, ", "), t.Started.Add(t.Duration()).Local().Format(time.TimeOnly), t.ID)
	}
	if hint := t.Hint(); hint != "" {
		fmt.Fprintln(s.Err, "note:", mail.Printable(hint))
	}
	p := transcriptPrinter{Streams: s, asJSON: c.JSON, warned: map[string]bool{}}
	if err := p.follow(ctx, client, t); err != nil {
		return fmt.Errorf("%w; to continue, run quorumta transcript --show %s on any node", err, t.ID)
	}
	if ctx.Err() != nil && c.Show == "" {
		stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), captureStopTimeout)
		defer cancel()
		rest, err := client.Call(stopCtx, api.ProcTranscriptStop, p.next)
		if err != nil {
			return fmt.Errorf("cannot stop the capture, which ends by itself: %w", err)
		}
		if err := p.print(rest); err != nil {
			return err
		}
	}
	if p.lineCount == 0 {
		fmt.Fprintln(s.Err, "no matching session was recorded")
	}
	return nil
}

// open starts, finds or stops the capture, and returns its lines so far.
func (c *transcriptCmd) open(ctx context.Context, client *api.Client) (*api.Transcript, error) {
	switch {
	case c.Show != "":
		return client.Call(ctx, api.ProcTranscriptShow, api.TranscriptRequest{Capture: c.Show})
	case c.Stop != "":
		return client.Call(ctx, api.ProcTranscriptStop, api.TranscriptRequest{Capture: c.Stop})
	}
	return client.Call(ctx, api.ProcTranscriptStart, api.CaptureRequest{Selector: c.selector(), DurationSeconds: int(c.For.Seconds()), By: cli.CurrentUser()})
}

// transcriptPrinter prints the successive parts of a transcript.
type transcriptPrinter struct {
	cli.Streams
	asJSON bool
	// next requests the lines that have not been printed.
	next      api.TranscriptRequest
	lineCount int
	warned    map[string]bool
}

// follow prints t and the later lines, until the capture ends or ctx is canceled.
func (p *transcriptPrinter) follow(ctx context.Context, client *api.Client, t *api.Transcript) error {
	for {
		err := p.print(t)
		if err != nil || !t.Running {
			return err
		}
		select {
		case <-time.After(transcriptPollInterval):
			t, err = client.Call(ctx, api.ProcTranscriptShow, p.next)
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// print prints the lines of t and its new warnings.
func (p *transcriptPrinter) print(t *api.Transcript) error {
	for _, line := range t.Lines {
		var err error
		if p.asJSON {
			err = json.NewEncoder(p.Out).Encode(line)
		} else {
			_, err = fmt.Fprintf(p.Out, "%s %s/%d %s\n", line.At.Local().Format("15:04:05.000"), line.Node, line.Session, mail.Printable(line.TextWithMarker()))
		}
		if err != nil {
			return err
		}
	}
	p.lineCount += len(t.Lines)
	p.next = api.TranscriptRequest{Capture: t.ID, Cursor: t.Cursor}
	for _, reason := range t.Missing {
		if !p.warned[reason] {
			p.warned[reason] = true
			fmt.Fprintln(p.Err, "the transcript may be incomplete:", mail.Printable(reason))
		}
	}
	return nil
}

// printCaptures prints a table of captures.
func printCaptures(s cli.Streams, list *api.Captures) error {
	for _, reason := range list.Missing {
		fmt.Fprintln(s.Err, "the list may be incomplete:", mail.Printable(reason))
	}
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tSTARTED\tSTATE\tSESSIONS OF\tBY")
	for _, c := range list.Captures {
		state := "ended"
		if c.Running {
			state = "running"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", c.ID, c.Started.Local().Format(time.TimeOnly), state, mail.Printable(c.Describe()), mail.Printable(c.By))
	}
	return w.Flush()
}
