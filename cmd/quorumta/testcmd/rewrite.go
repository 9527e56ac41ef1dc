package testcmd

import (
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy/rewrite"
	"quorumta/toolchain/compile"
)

// rewriteCmd implements "quorumta test rewrite", the equivalent of Exim's -brw.
type rewriteCmd struct {
	Address string `arg:"" help:"Email address to rewrite."`
	In      string `help:"Show the rewritten address for only one header or envelope field: from, sender, reply_to, to, cc, bcc, envelope_from, envelope_to or smtp (the address as given in the SMTP command). Default: all of them." placeholder:"PLACE"`
	UTF8    bool   `help:"Treat the message as sent with SMTPUTF8." name:"utf8"`
	messageFlags
	Config string `help:"Configuration file to test." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// rewriteResult is the result of rewriting the address in one header or envelope field. It is also the JSON
// output.
type rewriteResult struct {
	In     string `json:"in"`
	Result string `json:"result"`
	// Phrase is the display name that replaces the one in the header.
	Phrase *string `json:"phrase,omitempty"`
	// Steps lists the rules that matched, in order.
	Steps []rewriteStep `json:"steps"`
	// Error is the reason that the mail would be deferred.
	Error string `json:"error,omitempty"`
}

type rewriteStep struct {
	Rule   string `json:"rule"`
	Result string `json:"result"`
}

// Run prints the rewritten address and the matching rules for each header and envelope field.
func (c *rewriteCmd) Run(s cli.Streams) error {
	a, err := mail.ParseAddress(c.Address)
	if err != nil || a.Domain == "" {
		return cli.UsageError{Text: c.Address + " is not a valid email address; use the form user@domain"}
	}
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	opened, err := compile.OpenTables(f)
	if err != nil {
		return err
	}
	defer opened.Discard()
	rewriteRules, err := compile.Rewrites(f)
	if err != nil {
		return err
	}
	list, err := c.rewriteInPlaces(rewriteRules.ForTransport("smtp", true), a)
	if err != nil {
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, map[string]any{"address": a.String(), "places": list})
	}
	return printRewrites(s, list)
}

// rewriteInPlaces applies the rules to a in every header and envelope field, or only in the one named by --in. Rare
// headers that no rule applies to are omitted unless --in names them.
func (c *rewriteCmd) rewriteInPlaces(rewriteRules rewrite.Rules, a mail.Address) ([]rewriteResult, error) {
	input, err := c.policyInput(mail.Address{})
	if err != nil {
		return nil, err
	}
	var list []rewriteResult
	var names []string
	for _, p := range rewrite.Places() {
		names = append(names, p.Name)
		if unused := p.Place&rewrite.RareHeaders != 0 && !rewriteRules.AppliesTo(p.Place); c.In != p.Name && (c.In != "" || unused) {
			continue
		}
		out := rewriteResult{In: p.Name, Result: a.String(), Steps: []rewriteStep{}}
		steps, err := rewriteRules.Rewrite(input, a, p.Place, c.UTF8)
		var unusable *rewrite.Error
		switch {
		case errors.As(err, &unusable):
			out.Error = err.Error()
		case err != nil:
			return nil, err
		}
		for _, step := range steps {
			out.Steps = append(out.Steps, rewriteStep{Rule: step.Rule, Result: formatAddress(step.Address)})
			out.Result = formatAddress(step.Address)
			if step.Phrase != nil && p.Place&rewrite.AllHeaders != 0 {
				out.Phrase = step.Phrase
			}
		}
		list = append(list, out)
	}
	if len(list) == 0 {
		return nil, cli.UsageError{Text: fmt.Sprintf("--in %s: unknown header or envelope address; use one of %s", c.In, strings.Join(names, ", "))}
	}
	return list, nil
}

// formatAddress returns a as a string, or "<>" for the null address.
func formatAddress(a mail.Address) string {
	if a.IsNull() {
		return "<>"
	}
	return a.String()
}

// printRewrites prints one row for each header or envelope field, with the result and the rules that produced
// it.
func printRewrites(s cli.Streams, list []rewriteResult) error {
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	for _, r := range list {
		result := r.Result
		switch {
		case r.Error != "":
			result = "deferred: 4.3.5 " + r.Error
		case r.Phrase != nil:
			result = fmt.Sprintf("%q <%s>", *r.Phrase, r.Result)
		}
		var by []string
		for _, step := range r.Steps {
			by = append(by, fmt.Sprintf("%s: %s", step.Rule, step.Result))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", r.In, result, strings.Join(by, ", "))
	}
	return w.Flush()
}
