package testcmd

import (
	"context"
	"fmt"
	"io"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy/table"
	"quorumta/toolchain/compile"
)

// exitNotFound is the exit status if the key is not found, as with postmap -q.
const exitNotFound cli.Exit = 1

// lookupCmd implements "quorumta test lookup", the equivalent of postmap -q.
type lookupCmd struct {
	Name   string `arg:"" help:"Name of a table, as defined in the \"lookups\" section of the configuration."`
	Key    string `arg:"" help:"Key to look up: an email address, domain, IP address or other string."`
	Get    bool   `help:"Look up only the exact key, like the get() function in policy rules. By default, the command also tries broader keys, such as the domain of an address."`
	Config string `help:"Configuration file to test." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// lookupResult is the result of a lookup. It is also the JSON output.
type lookupResult struct {
	Found bool   `json:"found"`
	Text  string `json:"text"`
	// Key is the key of the matching entry; File and Line give its location.
	Key  string `json:"key,omitempty"`
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
}

// Run looks up the key in the named table and prints the result.
func (c *lookupCmd) Run(ctx context.Context, s cli.Streams) error {
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	opened, err := compile.OpenTables(f)
	if err != nil {
		return err
	}
	defer opened.Discard()
	t := opened.Tables[c.Name]
	if t == nil {
		return cli.UsageError{Text: "no lookup named " + c.Name + " is defined in " + c.Config}
	}
	a, err := c.lookUp(ctx, t)
	if err != nil {
		return err
	}
	if c.JSON {
		err = cli.PrintJSON(s.Out, a)
	} else {
		err = a.print(s.Out)
	}
	if err == nil && !a.Found {
		return exitNotFound
	}
	return err
}

// lookUp looks up the key in t. For a local table, the result includes the location of the matching entry.
func (c *lookupCmd) lookUp(ctx context.Context, t *compile.Table) (a lookupResult, err error) {
	if t.Local == nil {
		a.Text, a.Found, err = t.Get(ctx, c.Key)
		a.Key = c.Key
		return a, err
	}
	result, found, err := t.Local.Lookup(table.Query{Key: c.Key, Fallbacks: !c.Get, Explain: true})
	return lookupResult{Found: found, Text: result.Text, Key: result.Key, File: result.File, Line: result.Line}, err
}

// print writes the value with its matching key and location, or "not found".
func (a *lookupResult) print(w io.Writer) error {
	if !a.Found {
		_, err := fmt.Fprintln(w, "not found")
		return err
	}
	location := ""
	if a.Line > 0 {
		location = fmt.Sprintf(", %s:%d", a.File, a.Line)
	}
	_, err := fmt.Fprintf(w, "%s\n  matched key %s%s\n", mail.Printable(a.Text), mail.Printable(a.Key), location)
	return err
}
