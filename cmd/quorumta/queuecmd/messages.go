// Package queuecmd implements the commands that inspect and change queued messages ("quorumta queue") and destinations
// ("quorumta site"), and that read the history (search, events, top, report, clients and audit).
package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// QueueCommands holds the subcommands of "quorumta queue".
type QueueCommands struct {
	List    listCmd    `cmd:"" help:"List queued messages." example:"quorumta queue list --state deferred --domain slow.example"`
	Count   countCmd   `cmd:"" help:"Count queued messages by state, or by age and domain." example:"quorumta queue count --by domain"`
	Show    showCmd    `cmd:"" help:"Show a message's state and history, and why it is still queued." example:"quorumta queue show 06h9c3f11c012wxxev5f --routes"`
	Hold    holdCmd    `cmd:"" help:"Put messages on hold so that they are not delivered." example:"quorumta queue hold --sender news@shop.example --reason 'wrong price list'"`
	Release releaseCmd `cmd:"" help:"Release messages from hold." example:"quorumta queue release --sender news@shop.example"`
	Retry   retryCmd   `cmd:"" help:"Attempt delivery of deferred messages now." example:"quorumta queue retry --domain slow.example"`
	Remove  removeCmd  `cmd:"" help:"Delete messages from the queue without notifying their senders." example:"quorumta queue remove --app billing --search subject:reminder --dry-run"`
	Bounce  bounceCmd  `cmd:"" help:"Stop trying to deliver messages and return them to their senders." example:"quorumta queue bounce --domain gone.example --age 2d"`
	Reroute rerouteCmd `cmd:"" help:"Send queued messages to a different next hop, overriding the routers." example:"quorumta queue reroute --domain slow.example --host mail.corp.example:25"`
	Edit    editCmd    `cmd:"" help:"Add, remove or replace recipients of a queued message." example:"quorumta queue edit 06h9c3f11c012wxxev5f --replace bob@esle.example=bob@else.example"`
	Resend  resendCmd  `cmd:"" help:"Resend failed or delivered messages whose content is still retained." example:"quorumta queue resend --failed --search since:2h --dry-run\nquorumta queue resend 06h9c3f11c012wxxev5f --to bob@else.example"`
	Import  importCmd  `cmd:"" help:"Add the mail in an old or damaged data directory to the running cluster." example:"quorumta queue import /mnt/old/data --dry-run"`

	DeadLetters deadLettersCmd `cmd:"" help:"List dead letters: failed messages whose bounces did not reach their senders." example:"quorumta queue dead-letters --app billing"`
	Dismiss     dismissCmd     `cmd:"" help:"Delete dead letters that need not be resent." example:"quorumta queue dismiss --sender noreply@shop.example --dry-run"`
}

// HistoryCommands holds the top-level commands that read the message history and the audit log.
type HistoryCommands struct {
	Search searchCmd `cmd:"" help:"Search for queued, completed or rejected messages." example:"quorumta search to:bob@else.example since:2d"`
	Events eventsCmd `cmd:"" help:"Print the history of mail events, one JSON object per line." example:"quorumta events --follow --recipient else.example"`
	Top    topCmd    `cmd:"" help:"Rank senders or destinations by volume, rejections or bounces." example:"quorumta top --by application --last day"`
	Audit  auditCmd  `cmd:"" help:"Show or follow the audit log of actions, logins and reads." example:"quorumta audit remove --since 7d"`
}

type listCmd struct {
	sourceFlags
	selectionFlags
	Limit  int    `help:"Maximum number of messages to list; 0 lists all." default:"100"`
	Cursor string `help:"Show the next page of messages. Give the cursor value printed at the end of the previous page."`
	At     string `help:"Show the queue as it was at this time, such as 2h (two hours ago), 14:03 or 2026-12-03T14:03. You can go back only as far as the message history is kept." placeholder:"TIME" xor:"then"`
}

// Run lists the selected messages, fetching pages until it reaches --limit.
func (c *listCmd) Run(ctx context.Context, s cli.Streams) error {
	selected, err := c.parseSelection()
	if err != nil {
		return err
	}
	at, err := cli.ParseAtFlag(c.At, time.Now())
	if err != nil {
		return err
	}
	client, err := c.openReader()
	if err != nil {
		return err
	}
	defer client.Close()
	combined := &api.ListResponse{Messages: []api.Message{}, Cursor: c.Cursor}
	for {
		limit := 1000
		if c.Limit > 0 {
			limit = min(limit, c.Limit-len(combined.Messages))
		}
		q := api.ListRequest{Selection: selected, Cursor: combined.Cursor, Limit: limit, WaitReasons: !c.JSON && len(combined.Messages) == 0, At: at}
		page, err := cli.RetryWhileStale(ctx, func() (*api.ListResponse, error) { return client.List(ctx, q) }, func(l *api.ListResponse) []uint16 {
			if len(combined.Stale) > 0 {
				return nil // an earlier page has already waited for a leader
			}
			return l.Stale
		})
		if err != nil {
			return err
		}
		combined.Messages = append(combined.Messages, page.Messages...)
		combined.Cursor = page.Cursor
		combined.Stale = page.Stale
		combined.Drops = cmp.Or(combined.Drops, page.Drops)
		if page.Cursor == "" || (c.Limit > 0 && len(combined.Messages) >= c.Limit) {
			break
		}
	}
	if c.JSON {
		err = cli.PrintJSON(s.Out, combined)
	} else {
		err = printMessages(s.Out, combined.Messages, asOf(client, at))
		printDrops(s, combined.Drops)
		if err == nil && combined.Cursor != "" {
			fmt.Fprintf(s.Err, "more results: repeat the command with --cursor %s\n", combined.Cursor)
		}
	}
	return errors.Join(err, cli.StaleShardsError(combined.Stale))
}

// printMessages prints a table with one row for each recipient of each message.
func printMessages(out io.Writer, messages []api.Message, now time.Time) error {
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, "ID\tAGE\tSIZE\tSTATE\tTRIES\tFROM\tTO\tLAST REPLY\tWAIT REASON")
	for _, m := range messages {
		age := now.Sub(m.At.Time).Round(time.Second)
		for _, r := range m.Recipients {
			fmt.Fprintf(w, "%s\t%v\t%d\t%s\t%d\t<%s>\t%s\t%s\t%s\n", m.ID, age, m.Size, recipientState(&m, &r, now), attemptCount(&r), m.From, r.Address,
				formatReply(r.Reply, r.Remark), mail.Printable(waitReason(&m, &r, now)))
		}
	}
	return w.Flush()
}

// attemptCount returns the number of attempts for a recipient. Recipient.Tries counts only those that were deferred.
func attemptCount(r *api.Recipient) uint32 {
	if r.State == "delivered" || r.State == "failed" {
		return r.Tries + 1
	}
	return r.Tries
}

// recipientState returns a recipient's state as --state names it, or its final state if it has completed.
func recipientState(m *api.Message, r *api.Recipient, now time.Time) string {
	switch {
	case r.State != "pending" && r.State != "in_flight":
		return r.State
	case m.Held:
		return "held"
	case m.Restored:
		return "restored"
	case r.State != "pending":
		return r.State
	case r.Due != nil && r.Due.After(now):
		return "deferred"
	}
	return "due"
}

type showCmd struct {
	ID      string `arg:"" help:"Message ID."`
	Routes  bool   `help:"Also show how each recipient would be routed now: routers, hosts, TLS policy, limits and suspensions. This performs DNS lookups."`
	Content string `help:"Save the message to this file, exactly as it would be sent. Requires the admin role." type:"path" placeholder:"FILE"`
	KeyFile string `help:"With --backup and --content: read the encryption keys from this file." placeholder:"FILE"`
	At      string `help:"Show the message as it was at this time, including why it was still queued. Examples: 2h (two hours ago), 14:03, 2026-12-03T14:03." placeholder:"TIME" xor:"then"`
	sourceFlags
}

// Run prints a message's state and history. With --content, it also saves the message to a file.
func (c *showCmd) Run(ctx context.Context, s cli.Streams) error {
	id, err := mail.ParseMessageID(c.ID)
	if err != nil {
		return cli.UsageError{Text: fmt.Sprintf("%s: %v", c.ID, err)}
	}
	at, err := cli.ParseAtFlag(c.At, time.Now())
	if err != nil {
		return err
	}
	if c.KeyFile != "" && (c.Backup == "" || c.Content == "") {
		return cli.UsageError{Text: "--key-file requires --backup and --content"}
	}
	if at != nil && (c.Routes || c.Content != "") {
		return cli.UsageError{Text: "--at cannot be combined with --routes or --content, which describe the current state"}
	}
	from, err := c.openReader()
	if err != nil {
		return err
	}
	defer from.Close()
	query := func() (*api.ShowResponse, error) {
		return from.Show(ctx, api.ShowRequest{ID: id, Routes: c.Routes, At: at})
	}
	show, err := cli.RetryWhileStale(ctx, query, func(show *api.ShowResponse) []uint16 { return show.Stale })
	if err == nil && c.Content != "" {
		err = saveContent(ctx, from, id, c.Content, c.KeyFile)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		err = cli.PrintJSON(s.Out, show)
	} else {
		err = printMessageHistory(s, id, show, asOf(from, at))
	}
	return errors.Join(err, cli.StaleShardsError(show.Stale))
}

// printMessageHistory prints a message's recipients, the reasons that they are waiting, and its events.
func printMessageHistory(s cli.Streams, id mail.MessageID, show *api.ShowResponse, now time.Time) error {
	if m := show.Message; m == nil {
		fmt.Fprintf(s.Out, "%s is no longer in the queue\n", id)
		if err := printOutcomes(s.Out, show.Recipients); err != nil {
			return err
		}
	} else if err := printMessages(s.Out, []api.Message{*m}, now); err != nil {
		return err
	} else if err := printWaits(s.Out, m); err != nil {
		return err
	}
	if len(show.History) > 0 && show.History[0].Acceptance != nil && show.History[0].Subject != "" {
		fmt.Fprintln(s.Out, "subject:", mail.Printable(show.History[0].Subject))
	}
	if len(show.History) > 0 && show.History[0].Acceptance != nil {
		printOmitted(s.Out, show.History[0].Acceptance)
		printSandbox(s.Out, show.History[0].Sandbox)
	}
	printOperatorNotes(s.Out, show)
	printNotification(s, show)
	w := cli.NewTable(s.Out, 0)
	for _, e := range show.History {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", e.At.Format(time.RFC3339), e.Event, e.Recipient, e.Node, mail.Printable(formatEventDetails(e)))
	}
	return w.Flush()
}

// formatEventDetails formats the details of an event other than its time, type, recipient and node.
func formatEventDetails(e api.Event) string {
	var parts []string
	add := func(label, value string) {
		if value != "" {
			parts = append(parts, label+value)
		}
	}
	if a := e.AttemptDetails; a != nil {
		add("by ", a.Router)
		add("at ", a.Host)
		add("said ", a.Reply)
		add("our remark: ", a.Remark)
		add("", a.TLS) // it starts with the protocol's name
		add("DKIM ", a.DKIM)
		add("forwarded to ", a.FinalRecipient)
		add("type ", a.FeedbackType)
	}
	if b := e.Acceptance; b != nil {
		add("from ", "<"+b.From+">")
		add("client ", b.Client)
		add("login ", b.Login)
		add("credential ", b.Credential)
		add("application ", b.Owner)
		if b.Priority != 0 {
			add("priority ", strconv.Itoa(b.Priority))
		}
		switch by := b.DeliverBy; {
		case by != nil && b.Return:
			add("bounce unless delivered by ", by.Format(time.RFC3339))
		case by != nil:
			add("to be delivered by ", by.Format(time.RFC3339))
		}
		add("rules ", strings.Join(b.Rules, ","))
		add("header ", strings.Join(b.Header, ", "))
		for i := range b.PolicyActions {
			add("", formatPolicyAction(&b.PolicyActions[i]))
		}
		add("journal report ", string(b.JournalReport))
		if b.Journal {
			add("journal report on ", string(b.Cause))
		}
		add("trace ", b.Trace)
	}
	if e.Due != nil {
		add("due ", e.Due.Format(time.RFC3339))
	}
	if e.Doubt != "" && e.Reason == "" {
		add("because ", e.Doubt.Describe())
	}
	add("delegated to ", e.Helper)
	add("as ", string(e.ResentAs))
	add("into ", strings.Join(e.Into, ", "))
	add("to ", strings.Join(e.Hosts, ", "))
	add("by ", e.By)
	add("because ", e.Reason)
	return strings.Join(parts, "; ")
}
