package testcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/errutil"
	"quorumta/internal/textutil"
	"quorumta/mail"
)

// domainCmd implements "quorumta test domain". It needs a running node, because only the nodes know their
// addresses, keys and certificates.
type domainCmd struct {
	Domain string `arg:"" help:"Domain that your mail is sent from."`
	cli.Target
}

// Run checks the domain and prints the findings.
func (c *domainCmd) Run(ctx context.Context, s cli.Streams) error {
	domain, err := config.ParseDomain(c.Domain)
	if err != nil {
		return cli.UsageError{Text: err.Error() + "; use the part of an address after the @, such as corp.example"}
	}
	var report *api.DomainReport
	err = cli.RunQuery(ctx, &c.Target, s, func(client *api.Client, ctx context.Context) (_ *api.DomainReport, err error) {
		report, err = client.Call(ctx, api.ProcDomainCheck, api.DomainRequest{Domain: domain})
		return report, err
	}, func(r *api.DomainReport) error { return printDomainReport(s.Out, r) })
	switch {
	case errors.Is(err, api.ErrUnreachable):
		return errutil.Mark(err, api.ErrNoQuorum)
	case err != nil:
		return err
	case report.Errors > 0:
		return cli.Exit(cli.ExitFailed)
	case report.Incomplete:
		return cli.Exit(cli.ExitNoQuorum)
	}
	return nil
}

// printDomainReport prints each finding with its advice and records, and a summary.
func printDomainReport(w io.Writer, r *api.DomainReport) error {
	var b strings.Builder
	line := func(result api.DomainResult, check, text string) {
		fmt.Fprintf(&b, "%-8s %-8s %s\n", result, check, mail.Printable(text))
	}
	for _, f := range r.Findings {
		if len(f.Nodes) > 0 {
			f.Text = strings.Join(f.Nodes, ", ") + ": " + f.Text
		}
		line(f.Result, f.Check, f.Text)
		if f.Advice != "" {
			line("", "", f.Advice)
		}
		for text := range strings.Lines(f.Policy) {
			line("", "", "    "+strings.TrimSpace(text))
		}
		for _, record := range f.Remove {
			line("", "remove:", record.Line)
		}
		for _, record := range f.Add {
			line("", "add:", record.Line)
		}
	}
	fmt.Fprintf(&b, "\n%s: %s, %s, %d unknown\n", r.Domain, textutil.FormatCount(r.Errors, "error"), textutil.FormatCount(r.Warnings, "warning"), r.Unknown)
	if r.Incomplete {
		b.WriteString("The check is incomplete because a node or a server did not respond. Run it again later.\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
