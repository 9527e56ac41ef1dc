package queuecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"go.yaml.in/yaml/v3"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/policy/providers"
)

type siteKnownCmd struct {
	Reply  string `arg:"" optional:"" help:"SMTP reply to classify, such as '421 4.7.28 Too fast'. Without this argument, the command prints all provider profiles and reply rules."`
	Host   string `help:"Name of the host that sent the reply. By default, the host is assumed not to belong to a known provider." placeholder:"NAME"`
	Config string `help:"Configuration file to read custom provider profiles (the \"known_sites\" section) from. Default: /etc/quorumta/quorumta.yaml, if it exists." type:"existingfile"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// Run prints all provider profiles and reply rules, or the rule that matches the given reply. It does not
// contact a node.
func (c *siteKnownCmd) Run(s cli.Streams) error {
	table, err := c.loadProviderTable()
	if err != nil {
		return err
	}
	if c.Reply == "" {
		all := providers.Settings{Use: "none", Providers: table.Providers(), Replies: table.Rules()}
		if c.JSON {
			return cli.PrintJSON(s.Out, all)
		}
		fmt.Fprintln(s.Out, "# All provider profiles and reply rules, as a configuration that replaces the built-in ones.")
		return printYAML(s.Out, map[string]providers.Settings{"known_sites": all})
	}
	reply, ok := providers.ParseReply(c.Reply)
	if !ok {
		return cli.UsageError{Text: "the reply must begin with an SMTP reply code, for example '421 4.7.28 Too fast'"}
	}
	class := table.Classify(providers.Source{Provider: table.ProviderOf(c.Host).Name, Relay: true}, reply)
	if class.Rule == nil {
		return errors.New("no rule matches this reply, so only its reply code determines the outcome; you can add a rule under \"known_sites.replies\" in the configuration")
	}
	row := *class.Rule
	row.Action = class.Action
	if c.JSON {
		return cli.PrintJSON(s.Out, row)
	}
	fmt.Fprintf(s.Out, "rule %s, for %s\nmeaning %s: %s\nscope %s\naction %s: %s\n",
		row.Name, cmp.Or(row.Provider, "any host"), row.Meaning, row.Meaning.Text(), row.Scope, row.Action, row.Action.Text())
	if row.Note != "" {
		fmt.Fprintln(s.Out, row.Note)
	}
	return nil
}

// loadProviderTable returns the provider profiles from the configuration file, or the built-in ones if no file
// is given and the default file does not exist.
func (c *siteKnownCmd) loadProviderTable() (*providers.Table, error) {
	const defaultPath = "/etc/quorumta/quorumta.yaml"
	if _, err := os.Stat(defaultPath); c.Config == "" && errors.Is(err, fs.ErrNotExist) {
		return providers.Default(), nil
	}
	f, err := config.LoadAny(cmp.Or(c.Config, defaultPath), c.Node)
	if err != nil {
		return nil, err
	}
	return f.ProviderProfiles(), nil
}

// printYAML writes v as YAML, omitting keys with zero values.
func printYAML(w io.Writer, v any) error {
	var n yaml.Node
	if err := n.Encode(v); err != nil {
		return err
	}
	dropZeros(&n)
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	return errors.Join(e.Encode(&n), e.Close())
}

// dropZeros recursively removes mapping entries whose value is empty, 0 or false.
func dropZeros(n *yaml.Node) {
	for _, child := range n.Content {
		dropZeros(child)
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	var kept []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		v := n.Content[i+1]
		if zero := v.Value == "" || (v.Tag != "!!str" && (v.Value == "0" || v.Value == "false")); !zero || len(v.Content) > 0 {
			kept = append(kept, n.Content[i], v)
		}
	}
	n.Content = kept
}
