package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/event"
)

// SiteCommands holds the subcommands of "quorumta site".
//
// They inspect destinations, suspend delivery and override routing. A site is a destination: a set of hosts with a
// port, TLS policy and source address.
type SiteCommands struct {
	List    siteListCmd    `cmd:"" help:"List active destinations (sites), suspensions, routing overrides, adaptive throttling and IP warm-up progress."`
	Show    siteShowCmd    `cmd:"" help:"Show the delivery state of a destination or provider. For a source IP address, show its warm-up progress." example:"quorumta site show mx.slow.example"`
	Known   siteKnownCmd   `cmd:"" help:"Print the delivery settings for known mail providers, or show how an SMTP reply is classified. Exits with status 1 if no rule matches the reply." example:"quorumta site known '421 4.7.28 Too fast' --host gmail-smtp-in.l.google.com"`
	Suspend siteSuspendCmd `cmd:"" help:"Suspend delivery for a destination, recipient domain, sender or authenticated user." example:"quorumta site suspend --domain slow.example --for 4h --reason 'their disk is full'"`
	Resume  siteResumeCmd  `cmd:"" help:"End a suspension, or retry a failing destination immediately." example:"quorumta site resume --domain slow.example"`
	Reroute siteRerouteCmd `cmd:"" help:"Send all queued and future mail for a domain or next hop to other hosts, overriding the routers." example:"quorumta site reroute slow.example --host mail.corp.example:25 --for 1d"`
}

type siteListCmd struct{ cli.Target }

// Run prints the state of all destinations.
func (c *siteListCmd) Run(ctx context.Context, s cli.Streams) error {
	return printSites(ctx, s, c.Target, "")
}

type siteShowCmd struct {
	cli.Target
	Name string `arg:"" help:"Destination as shown by \"site list\", a host name or a provider name. To see warm-up progress, give a source IP address."`
}

// Run prints the state of one destination, provider or source address.
func (c *siteShowCmd) Run(ctx context.Context, s cli.Streams) error {
	return printSites(ctx, s, c.Target, c.Name)
}

// printSites prints the suspensions, routing overrides, throttling, warm-up progress and destinations that
// match name, or all of them if name is empty.
func printSites(ctx context.Context, s cli.Streams, t cli.Target, name string) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	all, err := client.Call(ctx, api.ProcSiteList, api.SitesRequest{Name: name})
	if err != nil {
		return err
	}
	if len(all.Cluster) == 0 { // the node knows no destination
		all.Cluster = all.Sites
	}
	all.Cluster = api.WithWaitingHops(all.Cluster, all.Waiting)
	if name != "" && len(all.Suspensions)+len(all.Reroutes)+len(all.Throttles)+len(all.Sites)+len(all.Cluster)+len(all.WarmUps) == 0 {
		err = fmt.Errorf("this node has no deliveries, suspensions or throttling for %s; run quorumta site list to see the known destinations", mail.Printable(name))
		if len(all.Stale) > 0 {
			err = fmt.Errorf("the state of %s is unknown: %w", mail.Printable(name), api.ErrNoQuorum)
		}
	}
	if t.JSON {
		return errors.Join(err, cli.PrintJSON(s.Out, all))
	}
	if err != nil {
		return err
	}
	w := cli.NewTable(s.Out, 0)
	for _, o := range all.Suspensions {
		fmt.Fprintf(w, "%s %s\t%s by %s%s\t%s%s\n", o.Subject, mail.Printable(o.Name), o.State(), mail.Printable(o.By), formatUntil(o.Until),
			mail.Printable(o.Reason), formatWaitingCount(all.Waiting.ForSuspension(o)))
	}
	for _, r := range all.Reroutes {
		fmt.Fprintf(w, "%s\trerouted to %s by %s%s\t%s\n",
			mail.Printable(r.Subject()), mail.Printable(strings.Join(r.Hosts, ", ")), mail.Printable(r.By), formatUntil(r.Until), mail.Printable(r.Reason))
	}
	for _, l := range all.Throttles {
		fmt.Fprintf(w, "throttled\t%s\t%s\n", strings.TrimSpace(formatUntil(l.Until)), mail.Printable(string(l.Details)))
	}
	for _, x := range all.WarmUps {
		fmt.Fprintf(w, "warm-up %s at %s\t%s\t\n", x.Address, x.Provider, formatWarmUp(x))
	}
	printDestinations(w, all, name != "")
	if len(all.Stale) > 0 {
		fmt.Fprintln(s.Err, "warning: the latest suspensions and routing overrides are unknown, because this node lacks contact with the leader of a shard")
	}
	if all.Waiting != nil && len(all.Waiting.Missing) > 0 {
		fmt.Fprintln(s.Err, "warning: more mail may be waiting:", mail.Printable(strings.Join(all.Waiting.Missing, "; ")))
	}
	if note := all.Waiting.AgeNote(time.Now()); note != "" {
		fmt.Fprintln(s.Err, "note:", note)
	}
	return w.Flush()
}

// printDestinations prints a line for each destination that any node knows. The connections and limits are
// those of this node, and the state and the waiting mail are those of the cluster. Idle destinations without mail are
// printed only if includeIdle is set.
func printDestinations(w io.Writer, all *api.Sites, includeIdle bool) {
	list := all.Cluster
	local := map[string]api.Site{}
	for _, x := range all.Sites {
		local[x.Key] = x
	}
	for i := range list {
		x := &list[i]
		if sitestate.Of(x) == sitestate.Idle && !includeIdle && all.Waiting.ForHop(x.Key).Messages == 0 {
			continue
		}
		usage := "not used by this node, " + formatWaiting(all, x)
		if localSite, ok := local[x.Key]; ok {
			usage = fmt.Sprintf("%d of %d connections, %s%s", localSite.Connections, localSite.Limit, formatWaiting(all, x), formatRestrictions(localSite))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", mail.Printable(x.Key), usage, mail.Printable(formatSiteState(x)))
	}
}

// formatWaiting returns the number of messages that wait for a destination's next hop.
func formatWaiting(all *api.Sites, site *api.Site) string {
	a := all.Waiting.ForHop(site.Key)
	if a.AtLeast {
		return fmt.Sprintf("at least %d waiting", a.Messages)
	}
	return fmt.Sprintf("%d waiting", a.Messages)
}

// formatWaitingCount returns an amount of waiting mail in parentheses. It returns "" if there is none.
func formatWaitingCount(a api.WaitingCount) string {
	if !a.MayHaveMail() {
		return ""
	}
	return " (" + a.String() + ")"
}

// formatSiteState returns a destination's state, followed by the failure that explains it.
func formatSiteState(site *api.Site) string {
	state := sitestate.Of(site)
	reason := site.Reason
	if last := sitestate.LastFailure(site); reason == "" && last != nil && state != sitestate.Healthy {
		reason = strings.TrimPrefix(last.Host+": "+last.Reply, ": ")
	}
	if state == sitestate.Unknown {
		reason = "its last attempt failed: " + strings.TrimPrefix(sitestate.LastReason(site), ": ")
	}
	if site.Recent == nil {
		return reason
	}
	return strings.TrimSuffix(string(state)+": "+reason, ": ")
}

// formatUntil returns " until TIME", or "" if t is nil.
func formatUntil(t *api.Time) string {
	if t == nil {
		return ""
	}
	return " until " + t.UTC().Format(time.RFC3339)
}

// formatWarmUp describes the warm-up progress of a source IP address.
func formatWarmUp(x api.WarmUp) string {
	if x.State == "warm" {
		return "warm-up complete on " + x.Date + ": no limit applies"
	}
	return fmt.Sprintf("%s on %s: %d of %d recipients, %d delivered, %d rejected", x.State, x.Date, x.Assigned, x.Limit, x.Delivered, x.ReputationFailures)
}

// formatRestrictions describes the rules, limits, throttling, suspension and backoff that apply to a
// destination.
func formatRestrictions(site api.Site) string {
	text := ""
	if len(site.Rules) > 0 {
		text += ", rule " + strings.Join(site.Rules, ", ")
	}
	if len(site.Limits) > 0 {
		text += " (" + strings.Join(site.Limits, ", ") + ")"
	}
	if site.Share != nil && site.Waiting > 0 { // a node without mail has no share
		text += fmt.Sprintf(", throttled to %.0f%% of its rate limits", 100**site.Share)
	}
	if site.MailSuspended {
		text += ", suspended"
	}
	if site.BackoffUntil != nil {
		text += ", backing off" + formatUntil(site.BackoffUntil)
	}
	return text
}

// suspensionArgs holds the arguments that select the mail to suspend or resume. Name is a destination unless a flag
// says otherwise.
type suspensionArgs struct {
	cli.Target
	Name        string `arg:"" help:"Destination to suspend or resume: a name from \"site list\", or a host name with an optional port. With --sender, this is a sender address, or a domain with its subdomains; with --domain, a recipient domain; with --login, a user name; with --app, an application such as billing, login:bob or client:192.0.2.1."`
	Application bool   `name:"app" aliases:"application" help:"Treat <name> as an application, as \"top --by application\" shows it." xor:"subject"`
	Sender      bool   `help:"Treat <name> as a sender address, or a sender domain including its subdomains." xor:"subject"`
	Domain      bool   `help:"Treat <name> as a recipient domain." xor:"subject"`
	Login       bool   `help:"Treat <name> as an authenticated user." xor:"subject"`
	Reason      string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// sendSuspension fills in the subject of the suspend or resume request q and sends it. If anything matched, it prints
// confirmation with the number of changes.
func (c *suspensionArgs) sendSuspension(ctx context.Context, s cli.Streams, q api.SuspendRequest, confirmation string) error {
	q.Subject = "site"
	q.Name = c.Name
	q.By = cli.CurrentUser()
	q.Reason = c.Reason
	switch {
	case c.Sender:
		q.Subject = "sender"
	case c.Domain:
		q.Subject = "domain"
	case c.Application:
		q.Subject = "application"
	case c.Login:
		q.Subject = "login"
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	result, err := client.Change(ctx, api.ProcSiteSuspend, q)
	text := ""
	switch {
	case err != nil, result.Matched == 0:
	case q.Resume && result.State != "":
		text = fmt.Sprintf("%s %s: ended %d, but it is still %s", q.Subject, c.Name, result.Changed, result.State)
	default:
		text = fmt.Sprintf("%s %s: %s (%d)", q.Subject, c.Name, cmp.Or(result.State, confirmation), result.Changed)
	}
	return cli.PrintResult(s, c.JSON, result, text, err)
}

type siteSuspendCmd struct {
	suspensionArgs
	For string `help:"Duration of the suspension, such as 30m, 4h or 7d. Default: until \"site resume\"." placeholder:"DURATION"`
}

// Run suspends delivery of the selected mail.
func (c *siteSuspendCmd) Run(ctx context.Context, s cli.Streams) error {
	end, err := parseEndTime(c.For)
	if err != nil {
		return err
	}
	return c.sendSuspension(ctx, s, api.SuspendRequest{Until: end}, "suspended")
}

// Validate rejects an empty --for, which would suspend the mail indefinitely.
func (*siteSuspendCmd) Validate(k *kong.Context) error { return cli.RejectEmpty(k, "for") }

// parseEndTime parses the --for flag and returns the time that far from now, or nil if the flag is empty.
func parseEndTime(text string) (*api.Time, error) {
	if text == "" {
		return nil, nil
	}
	d, err := timeutil.ParseDuration(text)
	if err != nil {
		return nil, cli.UsageError{Text: "--for " + text + ": " + err.Error()}
	}
	return &api.Time{Time: time.Now().Add(d)}, nil
}

type siteResumeCmd struct {
	suspensionArgs
	By string `help:"With --app: end the pause or suspension of this person. Default: your own." placeholder:"NAME"`
}

// Run resumes delivery of the selected mail.
func (c *siteResumeCmd) Run(ctx context.Context, s cli.Streams) error {
	return c.sendSuspension(ctx, s, api.SuspendRequest{Resume: true, Owner: c.By}, "resumed")
}

type siteRerouteCmd struct {
	cli.Target
	Domain  string   `arg:"" help:"Recipient domain whose mail to reroute. With --next-hop, a host that a router names, with an optional port."`
	NextHop bool     `help:"Treat <domain> as a next hop, such as a smarthost, and reroute all mail that the routers would send to it."`
	Host    []string `help:"Next hop to use: HOST, HOST:PORT, [IP]:PORT, or DOMAIN/mx to use the MX hosts of a domain. Repeat the flag to add fallback hosts." placeholder:"HOST"`
	TLS     string   `name:"tls" help:"TLS mode for these hosts: off, try, require or verify. Default: what the normal route requires, so that mail waits if the hosts do not meet it." enum:",off,try,require,verify" default:"" placeholder:"MODE"`
	Clear   bool     `help:"Undo an earlier reroute and return to normal routing."`
	For     string   `help:"How long to reroute the mail, such as 30m, 4h or 7d. Default: until removed with --clear." placeholder:"DURATION"`
	Reason  string   `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run sets or clears the routing override for a domain or next hop.
func (c *siteRerouteCmd) Run(ctx context.Context, s cli.Streams) error {
	if (len(c.Host) > 0) == c.Clear {
		return cli.UsageError{Text: "specify either --host or --clear, but not both"}
	}
	if c.Clear && c.TLS != "" {
		return cli.UsageError{Text: "--tls requires --host"}
	}
	end, err := parseEndTime(c.For)
	if err != nil {
		return err
	}
	destination := "to " + strings.Join(c.Host, ", ")
	if c.Clear {
		destination = "by its normal route"
	} else if c.TLS == "" {
		destination += ", with the TLS requirements of its normal route"
	}
	q := api.Reroute{Domain: c.Domain, Hosts: event.HostsWithTLSMode(c.Host, c.TLS), Until: end, By: cli.CurrentUser(), Reason: c.Reason}
	selection := "--domain " + c.Domain
	if c.NextHop {
		q.Domain = ""
		q.NextHop = c.Domain
		selection = "--all"
	}
	text := fmt.Sprintf("%s: mail now goes %s; queued mail follows at its next attempt (to retry now: quorumta queue retry %s)", q.Subject(), destination, selection)
	return cli.RunChange(ctx, &c.Target, s, text, func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcSiteReroute, q)
	})
}

// Validate rejects an empty --for, which would reroute the mail indefinitely.
func (*siteRerouteCmd) Validate(k *kong.Context) error { return cli.RejectEmpty(k, "for") }
