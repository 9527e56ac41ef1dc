package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// searchCmd implements "quorumta search".
type searchCmd struct {
	cli.Target
	Limit  int      `help:"Maximum number of messages to show." default:"25"`
	Cursor string   `help:"Show the next page of results. Give the cursor value printed by the previous search."`
	App    string   `help:"Find only the mail of this application: its name, login:NAME or client:ADDRESS." aliases:"application" placeholder:"NAME"`
	Text   []string `arg:"" optional:"" help:"Search terms, as described above. Default: all messages." placeholder:"TEXT"`
}

// Help implements kong.HelpProvider.
func (*searchCmd) Help() string {
	return `A message matches if it matches all terms. The form of a term determines which field is searched:

  maria@campus.example       sender or recipient, also before alias expansion
  campus.example 192.0.2.14  domain, next hop or client address
  maria                      local-part, login, or word in the subject or a reply
  '<inv-7@shop.example>'     Message-ID header
  4XyZ                       queue ID assigned by the next hop
  9:30  wed  2026-12-16      time, weekday or date of acceptance
  '2026-12-16 14:00..15:00'  range of acceptance times
  '"mailbox is full"'        phrase in the subject or in an SMTP reply

To search one field, write KEY:VALUE. The keys are to, from, subject, host, hop, reply, client, login, api-key, application, tag, is, since and until. Put a minus sign before a term to exclude its matches:

  quorumta search from:shop.example -is:delivered since:2d

application:NAME (also app:NAME) finds all of an application's mail, as --app does. api-key:NAME finds the mail that API keys with that name can see, which excludes bounces and resent copies.

is:STATE finds a message if one of its recipients is in that state. is:failed and is:bounced both find all mail that was rejected, has expired or was bounced. is:dropped finds mail that a router or transport has thrown away, and is:sandboxed mail that a sandbox has kept from its recipients. If you name a recipient or host, is: and reply: test only the matching recipients.

host:NAME finds mail that has been tried at a host. hop:NAME finds mail that waits for it, and also takes a quoted name from "site list".

Mail that matches only part of a name, such as harbour in harbour-foods.example, is listed on standard error if the output is a terminal or nothing else matches. Queue commands never select it. Except for retry and hold, they refuse an exclusion that matches only parts of names; mark a complete name as in -to:@shop.example or '-to:<ann>'.

Words match regardless of case, character width and accents. Names cannot contain wildcards. subject:*sale* matches the whole word, and commands that only read also accept subject:sale*. Write a literal * as in 'to:<a*b@shop.example>' or 'subject:"a*b"'. Display names, message bodies and attachments are not searched.

The most recent matching rejections are listed too, and so is mail that a rule or filter has discarded. Use is:refused or is:discarded to list only these, and is:suppressed for the recipients that a suppression list has left out.`
}

// EscapeNegatedTerms returns args with the leading hyphen of negated search terms, such as "-is:delivered", replaced so
// that they are not parsed as flags. Arguments that are not search queries are unchanged.
func EscapeNegatedTerms(args []string) []string {
	if len(args) == 0 || (args[0] != "search" && args[0] != "queue") {
		return args
	}
	typed := append([]string{}, args...)
	for i, arg := range typed {
		isQuery := args[0] == "search" || (i > 0 && args[i-1] == "--search")
		if rest, ok := strings.CutPrefix(arg, "-"); ok && isQuery && len(rest) > 1 && rest[0] != '-' {
			typed[i] = "−" + rest // U+2212 MINUS SIGN also negates a search term
		}
	}
	return typed
}

// Validate rejects an empty or invalid application.
func (c *searchCmd) Validate(k *kong.Context) error {
	if err := cli.RejectEmpty(k, "app"); err != nil || c.App == "" {
		return err
	}
	if strings.Contains(c.App, `"`) {
		return errors.New("--app: a search cannot name an application that contains a quotation mark")
	}
	_, err := mail.ParseApplication(c.App)
	return cmp.Or(textutil.CheckLiteralApplication(c.App), err)
}

// queryText returns the search query of the arguments and --app.
func (c *searchCmd) queryText() string {
	if c.App == "" {
		return c.joinArguments()
	}
	return strings.TrimSpace(`application:"` + c.App + `" ` + c.joinArguments())
}

// joinArguments joins the arguments into a search query. If there are several, it restores the quotation marks
// that the shell removed from phrases.
func (c *searchCmd) joinArguments() string {
	if len(c.Text) == 1 {
		return c.Text[0]
	}
	var terms []string
	for _, arg := range c.Text {
		q, err := syntax.ParseLenient(arg, time.Now())
		isTime := err == nil && len(q.Terms) == 1 && q.Terms[0].Kind == syntax.Accepted
		if key, value, ok := strings.Cut(arg, ":"); !isTime && strings.ContainsAny(arg, " \t") && !strings.Contains(arg, `"`) {
			if ok && !strings.ContainsAny(key, " \t") {
				arg = key + `:"` + value + `"`
			} else {
				arg = `"` + arg + `"`
			}
		}
		terms = append(terms, arg)
	}
	return strings.Join(terms, " ")
}

// Run searches for messages and rejections and prints the matches.
func (c *searchCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.Limit < 1 {
		return cli.UsageError{Text: "--limit must be at least 1"}
	}
	if slices.ContainsFunc(c.Text, func(term string) bool { return strings.TrimSpace(term) == "" }) {
		return cli.UsageError{Text: "a search term must not be empty; give no terms to list the latest mail"}
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	q := api.SearchRequest{Query: c.queryText(), Cursor: c.Cursor, Zone: cli.LocalTimeZone()}
	all := &api.Search{Messages: []api.Found{}}
	for {
		q.Limit = min(1000, c.Limit-len(all.Messages))
		page, err := client.Call(ctx, api.ProcMessageSearch, q)
		if err != nil {
			return err
		}
		more := c.needsNextPage(page, q.Limit, len(all.Messages))
		page.Messages = append(all.Messages, page.Messages...)
		all = page
		q.Cursor = page.Cursor
		if !more {
			break
		}
	}
	rejections, err := c.findRejections(ctx, client, all.OnlyRejected)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, struct {
			*api.Search
			Refused *api.Rejections `json:"refused,omitempty"`
			Partial *api.Search     `json:"partial,omitempty"`
		}{all, rejections, c.findPartial(ctx, client, all)})
	case rejections != nil && len(rejections.Discards) > 0 && !all.OnlyRejected && len(all.Messages)+len(all.Missing) == 0 && all.Cursor == "":
		fmt.Fprintln(s.Err, "the matching mail was acknowledged and then discarded:")
	case !all.OnlyRejected:
		err = printSearchResult(s, all, time.Now())
	}
	if err == nil && rejections != nil {
		err = printRejections(s, rejections, all, time.Now())
	}
	if err != nil {
		return err
	}
	return c.showPartial(ctx, client, s, all, rejections)
}

// needsNextPage reports whether to fetch another page, given the requested page size and the number of
// messages fetched earlier. A short page means that the node used up its time limit, so the search stops
// there.
func (c *searchCmd) needsNextPage(page *api.Search, requested, before int) bool {
	return page.Cursor != "" && len(page.Messages) == requested && before+requested < c.Limit
}

// printSearchResult prints the matching messages, and notes on standard error if the result is empty or
// incomplete.
func printSearchResult(s cli.Streams, found *api.Search, now time.Time) error {
	if len(found.Messages) > 0 {
		if err := printFound(s.Out, found.Messages, now); err != nil {
			return err
		}
	}
	for _, reason := range found.Missing {
		fmt.Fprintln(s.Err, "results may be incomplete:", reason)
	}
	since := "the history is empty"
	if found.Since != nil {
		since = "the history begins on " + found.Since.Local().Format("2006-01-02")
	}
	switch {
	case found.Cursor != "" && len(found.Messages) == 0:
		fmt.Fprintf(s.Err, "no matches so far; continue the search with --cursor %s\n", found.Cursor)
	case found.Cursor != "":
		fmt.Fprintf(s.Err, "more results: repeat the command with --cursor %s\n", found.Cursor)
	case len(found.Messages) == 0:
		searched := "any message"
		if len(found.Interpretation) > 0 {
			searched = strings.Join(found.Interpretation, ", and ")
		}
		scope := ""
		if len(found.Missing) > 0 {
			scope = " in the available data"
			since = "whether other messages match is unknown"
		}
		fmt.Fprintf(s.Err, "no messages found%s; searched for %s; %s\n", scope, searched, since)
	}
	return nil
}

// printFound prints a table with one row for each message that the search found.
func printFound(out io.Writer, messages []api.Found, now time.Time) error {
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, "ID\tACCEPTED\tSTATE\tFROM\tTO\tSUBJECT\tLAST REPLY")
	for i := range messages {
		m := &messages[i]
		to := strings.Join(m.To, ", ")
		if m.Recipients > 1 && len(m.To) > 0 {
			to = fmt.Sprintf("%s and %d more", m.To[0], m.Recipients-1)
		}
		state := strings.TrimSuffix(string(m.State)+", "+m.Note(), ", ")
		if m.Next != nil && m.Next.After(now) {
			state += ", next at " + formatShortTime(m.Next.Local(), now)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t<%s>\t%s\t%s\t%s\n", m.ID, formatShortTime(m.At.Local(), now), state, m.From, to+omittedNote(m),
			mail.Printable(m.Subject), formatReply(m.Reply, m.Explanation()))
	}
	return w.Flush()
}

// formatReply returns a reply, followed by the relay's own words in brackets.
func formatReply(reply, explanation string) string {
	if explanation != "" {
		reply = strings.TrimSpace(reply + " [quorumta: " + explanation + "]")
	}
	return mail.Printable(reply)
}

// formatShortTime formats t, omitting the date if it is the same as that of now.
func formatShortTime(t, now time.Time) string {
	if t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format(time.TimeOnly)
	}
	return t.Format(time.DateTime)
}
