package queuecmd

import (
	"cmp"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/timeutil"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
)

// selectionFlags holds the flags that select messages. A message must match all of them.
type selectionFlags struct {
	Search string `help:"Select the queued messages that \"quorumta search\" finds for this query, such as 'from:shop.example is:deferred'." placeholder:"QUERY"`
	App    string `help:"Select the messages of this application: its name, login:NAME or client:ADDRESS." aliases:"application" placeholder:"NAME"`
	Login  string `help:"Select messages that were submitted with exactly this user name or API key name." placeholder:"NAME"`
	State  string `help:"Select messages that have a recipient in this state: due (ready for a delivery attempt), deferred, pending (due or deferred), held, in_flight (being delivered) or restored (paused after a restore, recovery or import)." enum:",due,deferred,held,restored,in_flight,pending" default:""`
	Domain string `help:"Select messages that have a queued recipient in this domain."`
	Sender string `help:"Select messages from this sender address or domain."`
	Age    string `help:"Select messages that are at least this old, such as 90s, 15m, 4h or 7d." placeholder:"AGE"`
	Key    string `help:"Select messages that are encrypted with this key, as shown by \"cluster status\". Use none for unencrypted messages." name:"encryption-key" placeholder:"ID"`
	If     string `help:"Select messages that match this CEL expression. Variables: sender, recipients, domains, size, age, state, tries, subject." placeholder:"EXPR"`
}

// Validate rejects empty flags, which would select more mail than intended. kong calls it after parsing.
func (*selectionFlags) Validate(k *kong.Context) error {
	return cli.RejectEmpty(k, "search", "app", "login", "state", "domain", "sender", "age", "encryption-key", "if", "recipient")
}

// parseSelection converts the selection flags into an api.Selection.
func (c *selectionFlags) parseSelection() (api.Selection, error) {
	s := api.Selection{
		Query: c.Search, App: c.App, Login: c.Login, State: c.State, Domain: strings.ToLower(c.Domain), Sender: c.Sender, EncryptionKey: c.Key, If: c.If,
	}
	if s.Query != "" {
		s.Zone = cli.LocalTimeZone()
	}
	switch c.State {
	case "restored":
		s.State = ""
		s.Restored = true
	case "pending": // the recipient state in JSON output
		s.State = ""
		s.If = query.PendingIf(c.If)
	}
	if c.Age != "" {
		age, err := timeutil.ParseDuration(c.Age)
		if err != nil {
			return s, cli.UsageError{Text: "--age " + c.Age + ": " + err.Error()}
		}
		s.OlderThan = age
	}
	return s, nil
}

// describe returns how each filter is interpreted. parsed is the result of parseSelection.
func (c *selectionFlags) describe(parsed api.Selection, now time.Time) []string {
	search, err := syntax.ParseLenient(c.Search, now)
	if err != nil { // the node reports it
		return []string{"an invalid search"}
	}
	if c.Age != "" {
		search.Terms = append(search.Terms, syntax.Term{Kind: syntax.Accepted, Until: now.Add(-parsed.OlderThan)})
	}
	filters := search.Describe()
	for i, t := range search.Terms {
		if t.Kind == syntax.Accepted {
			filters[i] += cmp.Or(t.Until, t.From).Format(" MST")
		}
	}
	for _, flag := range []struct{ meaning, value string }{
		{"application", c.App}, {"login", c.Login}, {"sender", c.Sender}, {"recipient domain", parsed.Domain},
		{"state", c.State}, {"encryption key", c.Key}, {"condition", c.If},
	} {
		if flag.value != "" {
			filters = append(filters, flag.meaning+" "+flag.value)
		}
	}
	return filters
}
