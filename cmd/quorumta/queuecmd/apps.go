package queuecmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/textutil"
	"quorumta/mail"
)

// AppCommands holds the subcommands of "quorumta app". They also work with access that is limited to applications.
type AppCommands struct {
	List   appListCmd   `cmd:"" help:"List the applications that you may see, with their mail of the last 24 hours."`
	Show   appShowCmd   `cmd:"" help:"Show an application's volume, quota in use, failures, suppressions and webhooks." example:"quorumta app show billing"`
	Pause  appPauseCmd  `cmd:"" help:"Keep an application's mail in the queue. If you are an operator for all applications, this is a suspension that its team cannot end." example:"quorumta app pause billing --for 2h --reason 'wrong invoices'"`
	Resume appResumeCmd `cmd:"" help:"End your pause or suspension of an application, and list those of other people, which stay in effect." example:"quorumta app resume billing\nquorumta app resume billing --by lena"`

	Credential credentialCommands `cmd:"" help:"Add, list and revoke the secrets with which applications log in."`
}

// unknownFigure is printed for a figure that could not be read.
const unknownFigure = "unknown"

type appListCmd struct{ cli.Target }

// Run prints one line for each application.
func (c *appListCmd) Run(ctx context.Context, s cli.Streams) error {
	query := cli.Request(api.ProcApplicationList, api.ApplicationsRequest{})
	stale := func(list *api.ApplicationList) []uint16 { return list.Stale }
	return cli.RunShardQuery(ctx, &c.Target, s, query, stale, func(list *api.ApplicationList) error {
		w := cli.NewTable(s.Out, 0)
		fmt.Fprintln(w, "APPLICATION\tSTATE\tMESSAGES\tRECIPIENTS\tFAILED\tREJECTIONS\tSUPPRESSED\tWEBHOOKS")
		for i := range list.Applications {
			a := &list.Applications[i]
			volume := formatAppVolume(a)
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", mail.Printable(a.Name), formatAppState(a),
				volume.messages, volume.recipients, volume.failed, volume.rejected, formatOptional(a.Suppressed), summarizeWebhooks(a.Webhooks))
		}
		defer printUnknownFigures(s.Err, list.Unknown)
		return w.Flush()
	})
}

// appArgument names an application.
type appArgument struct {
	cli.Target
	Name string `arg:"" help:"Application, such as billing, login:bob or client:192.0.2.1."`
}

type appShowCmd struct{ appArgument }

// appDetails is the output of "app show --json".
type appDetails struct {
	api.ApplicationStatus
	Unknown []string `json:"unknown,omitempty"`
	Stale   []uint16 `json:"stale,omitempty"`
}

// Run prints the state of one application.
func (c *appShowCmd) Run(ctx context.Context, s cli.Streams) error {
	if _, err := mail.ParseApplication(c.Name); err != nil {
		return cli.UsageError{Text: err.Error()}
	}
	query := func(client *api.Client, ctx context.Context) (*appDetails, error) {
		list, err := client.Call(ctx, api.ProcApplicationList, api.ApplicationsRequest{Name: c.Name})
		if err != nil {
			return nil, err
		}
		return &appDetails{list.Applications[0], list.Unknown, list.Stale}, nil
	}
	stale := func(a *appDetails) []uint16 { return a.Stale }
	return cli.RunShardQuery(ctx, &c.Target, s, query, stale, func(a *appDetails) error {
		w := cli.NewTable(s.Out, 0)
		printApplication(w, &a.ApplicationStatus)
		defer printUnknownFigures(s.Err, a.Unknown)
		return w.Flush()
	})
}

// printApplication prints an application with its details, as a table of labels and values.
func printApplication(w io.Writer, a *api.ApplicationStatus) {
	section := func(label string, known bool, lines ...string) {
		if !known {
			lines = []string{unknownFigure}
		} else if len(lines) == 0 {
			lines = []string{"none"}
		}
		for _, line := range lines {
			fmt.Fprintf(w, "%s\t%s\n", label, mail.Printable(line))
			label = ""
		}
	}
	var alerts, quotas, failures, suppressions, webhooks []string
	for _, x := range a.Alerts {
		alerts = append(alerts, x.Summary)
	}
	for _, q := range a.Quotas {
		quotas = append(quotas, fmt.Sprintf("%s of %d %s per %s", formatOptional(q.Used), q.Limit, q.Unit, q.Period()))
	}
	for i := range a.Failures {
		m := &a.Failures[i]
		failures = append(failures,
			strings.TrimSuffix(fmt.Sprintf("%s %s %s: %s", m.ID, m.At.UTC().Format(time.RFC3339), strings.Join(m.To, ", "), m.Reply), ": "))
	}
	for _, x := range a.SuppressedRecipients[:min(len(a.SuppressedRecipients), maxPrintedSuppressions)] {
		suppressions = append(suppressions, strings.TrimSuffix(x.Address+": "+x.Reason, ": "))
	}
	if a.Suppressed != nil && *a.Suppressed > len(suppressions) {
		suppressions = append(suppressions, fmt.Sprintf("and %d more; see quorumta suppression list --app %s", *a.Suppressed-len(suppressions), a.Name))
	}
	for i := range a.Webhooks {
		webhooks = append(webhooks, describeWebhook(&a.Webhooks[i]))
	}
	queue := ""
	if q := a.Queue; q != nil {
		queue = fmt.Sprintf("%s (%d deferred, %d held)", textutil.FormatCount(q.Total, "message"), q.Deferred, q.Held)
	}
	v := formatAppVolume(a)
	section("application:", true, a.Name)
	section("state:", true, describeAppStates(a)...)
	if len(alerts) > 0 {
		section("alerts:", true, alerts...)
	}
	if a.Sandbox != nil {
		section("sandbox:", true, describeAppSandbox(a.Sandbox)...)
	}
	section("last 24 hours:", a.Volume != nil, fmt.Sprintf("%s messages, %s recipients, %s bytes", v.messages, v.recipients, v.bytes),
		fmt.Sprintf("%s delivered, %s failed, %s rejections", v.delivered, v.failed, v.rejected))
	section("queued:", a.Queue != nil, queue)
	section("quota in use:", true, quotas...)
	section("latest failures:", a.Failures != nil, failures...)
	section("suppressions:", a.Suppressed != nil, suppressions...)
	section("webhooks:", a.Webhooks != nil, webhooks...)
	section("credentials:", a.Credentials != nil, describeCredentials(a.Credentials)...)
	section("API keys:", true, formatOptional(a.Keys))
}

// maxPrintedSuppressions limits the suppressions that "app show" prints as text.
const maxPrintedSuppressions = 10

// appVolume holds the formatted counts of an application.
type appVolume struct{ messages, recipients, bytes, delivered, failed, rejected string }

// formatAppVolume formats an application's counts. Those that may be too low end in a plus sign, or are unknown if 0.
func formatAppVolume(a *api.ApplicationStatus) appVolume {
	var c api.Counts
	if a.Volume != nil {
		c = *a.Volume
	}
	format := func(n uint64) string {
		switch {
		case a.Volume == nil || (a.Partial && n == 0):
			return unknownFigure
		case a.Partial:
			return strconv.FormatUint(n, 10) + "+"
		}
		return strconv.FormatUint(n, 10)
	}
	return appVolume{format(c.Messages), format(c.Recipients), format(c.Bytes), format(c.Delivered), format(c.Failed), format(c.Rejected)}
}

// formatOptional formats a number that is nil if it is unknown.
func formatOptional[T int | int64](n *T) string {
	if n == nil {
		return unknownFigure
	}
	return strconv.FormatInt(int64(*n), 10)
}

// formatAppState returns an application's states as one word, such as "active" or "paused,over-quota".
func formatAppState(a *api.ApplicationStatus) string {
	var words []string
	for _, state := range a.States() {
		words = append(words, string(state))
	}
	return strings.Join(words, ",")
}

// describeAppStates returns a line for each reason why an application's mail is stopped, or else its state.
func describeAppStates(a *api.ApplicationStatus) (lines []string) {
	for _, x := range a.Suspensions {
		lines = append(lines, strings.TrimSuffix(x.State()+" by "+x.By+formatUntil(x.Until)+": "+x.Reason, ": "))
	}
	if a.IsOverQuota() {
		state := string(api.ApplicationOverQuota)
		if x := a.Exceeded; x != nil {
			state += " (rate limit " + x.Name + ")" + formatUntil(x.Until)
		}
		lines = append(lines, state+": "+a.DescribeQuotaEffect())
	}
	if len(lines) == 0 {
		return []string{formatAppState(a)}
	}
	return lines
}

// summarizeWebhooks returns the number of webhooks, and their states.
func summarizeWebhooks(all []api.ApplicationWebhook) string {
	switch {
	case all == nil:
		return unknownFigure
	case len(all) == 0:
		return "0"
	}
	return fmt.Sprintf("%d (%s)", len(all), api.CountWebhookStates(all))
}

// describeWebhook returns a webhook's name, host and state.
func describeWebhook(w *api.ApplicationWebhook) string {
	state := string(w.State())
	switch {
	case w.Stopped:
		state += ", because the application has no API key"
	case w.Waiting > 0:
		state += strings.TrimSuffix(fmt.Sprintf(", the events of %d messages are waiting: %s", w.Waiting, w.Failure), ": ")
	case w.State() == api.WebhookFailing:
		state += ": " + w.LastResponse
	}
	return w.Name + " (" + w.Host + "): " + state
}

// printUnknownFigures prints a warning for each note about figures that could not be read.
func printUnknownFigures(w io.Writer, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(w, "warning:", note)
	}
}

type appResumeCmd struct {
	appArgument
	By     string `help:"End the pause or suspension of this person. Only an operator for all applications can end a suspension. Default: your own." placeholder:"NAME"`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run resumes delivery of the application's mail.
func (c *appResumeCmd) Run(ctx context.Context, s cli.Streams) error {
	args := suspensionArgs{Target: c.Target, Name: c.Name, Application: true, Reason: c.Reason}
	return args.sendSuspension(ctx, s, api.SuspendRequest{Resume: true, Owner: c.By}, "resumed")
}

type appPauseCmd struct {
	appArgument
	For    string `help:"Duration of the pause, such as 30m, 4h or 7d. Default: until \"app resume\"." placeholder:"DURATION"`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run stops delivery of the application's mail.
func (c *appPauseCmd) Run(ctx context.Context, s cli.Streams) error {
	end, err := parseEndTime(c.For)
	if err != nil {
		return err
	}
	args := suspensionArgs{Target: c.Target, Name: c.Name, Application: true, Reason: c.Reason}
	return args.sendSuspension(ctx, s, api.SuspendRequest{Until: end}, "paused")
}

// Validate rejects an empty --for, which would pause the application indefinitely.
func (*appPauseCmd) Validate(k *kong.Context) error { return cli.RejectEmpty(k, "for") }
