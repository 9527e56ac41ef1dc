// Package sites has the commands about sites, and about mail that is to wait.
package sites

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/value"
)

// Commands are the commands about sites.
type Commands struct {
	List    listCmd    `cmd:"" help:"What waits by order, what was learnt, how far new addresses are, and the sites that a node sends to."`
	Show    showCmd    `cmd:"" help:"One site, by its key or a host's name; all of a provider; or a new address."`
	Known   knownCmd   `cmd:"" help:"The table of known sites, with the changes of the configuration; or what it makes of one reply. Exit status 1: no row fits."`
	Suspend suspendCmd `cmd:"" help:"Have mail wait: of a site, a sender, a recipient's domain or a login."`
	Resume  resumeCmd  `cmd:"" help:"Let it go, and try a site at once that fails."`
	Reroute rerouteCmd `cmd:"" help:"Send all mail for a domain to other hosts than the routers do, also mail that is yet to come."`
}

type listCmd struct{ console.Target }

// Run prints all that is known.
func (c *listCmd) Run(ctx context.Context, s console.Streams) error {
	return show(ctx, s, c.Target, "")
}

type showCmd struct {
	console.Target
	Name string `arg:"" help:"Key of a site, the name of one of its hosts or of a provider, or a new address."`
}

// Run prints what is known of one site.
func (c *showCmd) Run(ctx context.Context, s console.Streams) error {
	return show(ctx, s, c.Target, c.Name)
}

func show(ctx context.Context, s console.Streams, t console.Target, name string) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	all, err := client.Sites(ctx, name)
	if err != nil {
		return err
	}
	if t.JSON {
		return console.PrintJSON(s.Out, all)
	}
	if name != "" && len(all.Orders)+len(all.Reroutes)+len(all.Lessons)+len(all.Sites)+len(all.WarmUps) == 0 {
		return fmt.Errorf("this node sends nothing to %s, and no order or lesson is about it: quorumta site list has the names that are known", console.OneLine(name))
	}
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	for _, o := range all.Orders {
		fmt.Fprintf(w, "%s %s\tsuspended by %s%s\t%s\n", o.Subject, console.OneLine(o.Name), console.OneLine(o.By), until(o.Until), console.OneLine(o.Why))
	}
	for _, r := range all.Reroutes {
		fmt.Fprintf(w, "domain %s\trerouted to %s by %s%s\t%s\n", console.OneLine(r.Domain), console.OneLine(strings.Join(r.Hosts, ", ")), console.OneLine(r.By), until(r.Until), console.OneLine(r.Why))
	}
	for _, l := range all.Lessons {
		fmt.Fprintf(w, "learnt\t%s\t%s\n", strings.TrimSpace(until(l.Until)), console.OneLine(string(l.Lesson)))
	}
	for _, x := range all.WarmUps {
		fmt.Fprintf(w, "warm-up %s at %s\t%s\t\n", x.Address, x.Provider, progress(x))
	}
	for _, x := range all.Sites {
		fmt.Fprintf(w, "%s\t%d of %d connections, %d waiting%s\t%s\n", console.OneLine(x.Key), x.Connections, x.Limit, x.Waiting, status(x), console.OneLine(x.Why))
	}
	return w.Flush()
}

func until(t *api.Time) string {
	if t == nil {
		return ""
	}
	return " until " + t.UTC().Format(time.RFC3339)
}

// progress is how far a new address is.
func progress(x api.WarmUp) string {
	if x.State == "warm" {
		return "warm on " + x.Date + ": it has no limit"
	}
	return fmt.Sprintf("%s on %s: %d of %d recipients, %d delivered, %d refused", x.State, x.Date, x.Assigned, x.Limit, x.Delivered, x.Blamed)
}

// status is what holds a site back.
func status(x api.Site) string {
	text := ""
	if len(x.Rules) > 0 {
		text += ", rule " + strings.Join(x.Rules, ", ")
	}
	if len(x.Limits) > 0 {
		text += " (" + strings.Join(x.Limits, ", ") + ")"
	}
	if x.Share != nil {
		text += fmt.Sprintf(", %.0f %% of its rates", 100**x.Share)
	}
	if x.Ordered {
		text += ", waits by order"
	}
	if x.Suspended != nil {
		text += ", rests" + until(x.Suspended)
	}
	return text
}

// subject is whose mail is meant: a site's, if nothing else is said.
type subject struct {
	console.Target
	Name   string `arg:"" help:"Key of a site or a host's name; with a flag: address, domain, login."`
	Sender bool   `help:"A sender's address, or a domain of senders." xor:"subject"`
	Domain bool   `help:"A domain of recipients." xor:"subject"`
	Login  bool   `help:"Who logged in to submit." xor:"subject"`
	Why    string `name:"reason" aliases:"why" help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

func (c *subject) order(ctx context.Context, s console.Streams, q api.OrderRequest, done string) error {
	q.Subject, q.Name, q.By, q.Why = "site", c.Name, console.Whoami(), c.Why
	switch {
	case c.Sender:
		q.Subject = "sender"
	case c.Domain:
		q.Subject = "domain"
	case c.Login:
		q.Subject = "login"
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	n, err := client.Order(ctx, q)
	if err != nil {
		return err
	}
	if c.JSON {
		return console.PrintJSON(s.Out, api.Done{Count: n})
	}
	fmt.Fprintf(s.Out, "%s %s: %s (%d)\n", q.Subject, c.Name, done, n)
	return nil
}

type suspendCmd struct {
	subject
	For string `help:"For how long: 30m, 4h, 7d; without it until resumed." placeholder:"TIME"`
}

// Run gives the order.
func (c *suspendCmd) Run(ctx context.Context, s console.Streams) error {
	end, err := endOf(c.For)
	if err != nil {
		return err
	}
	return c.order(ctx, s, api.OrderRequest{Until: end}, "suspended")
}

// endOf reads the flag --for; nil where it is not given.
func endOf(text string) (*api.Time, error) {
	if text == "" {
		return nil, nil
	}
	d, err := value.ParseDuration(text)
	if err != nil {
		return nil, console.UsageError{Text: "--for " + text + ": " + err.Error()}
	}
	return &api.Time{Time: time.Now().Add(d)}, nil
}

type resumeCmd struct{ subject }

// Run ends the order.
func (c *resumeCmd) Run(ctx context.Context, s console.Streams) error {
	return c.order(ctx, s, api.OrderRequest{End: true}, "resumed")
}

type rerouteCmd struct {
	console.Target
	Domain string   `arg:"" help:"A domain of recipients."`
	Host   []string `help:"name, name:port, [address]:port or name/mx; again for those that are tried after it." placeholder:"HOST"`
	Clear  bool     `help:"The routers have their say again."`
	For    string   `help:"For how long: 30m, 4h, 7d; without it until --clear." placeholder:"TIME"`
	Why    string   `name:"reason" aliases:"why" help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run gives the order, or ends it.
func (c *rerouteCmd) Run(ctx context.Context, s console.Streams) error {
	if (len(c.Host) > 0) == c.Clear {
		return console.UsageError{Text: "say --host or --clear"}
	}
	end, err := endOf(c.For)
	if err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.RerouteDomain(ctx, api.Reroute{Domain: c.Domain, Hosts: c.Host, Until: end, By: console.Whoami(), Why: c.Why}); err != nil {
		return err
	}
	if c.JSON {
		return console.PrintJSON(s.Out, api.Done{Count: 1})
	}
	where := "to " + strings.Join(c.Host, ", ")
	if c.Clear {
		where = "where the routers say"
	}
	fmt.Fprintf(s.Out, "domain %s: mail goes %s; what waits, at its next attempt (quorumta queue retry --domain %[1]s)\n", c.Domain, where)
	return nil
}
