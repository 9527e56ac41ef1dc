package testcmd

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/delivery/retry"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

// retryCmd implements "quorumta test retry", the equivalent of Exim's -brt.
type retryCmd struct {
	Address string `arg:"" help:"Recipient address or domain."`
	Error   string `help:"Type of delivery error, named as in retry rules, such as rcpt_452 (a 452 reply to RCPT), timeout_connect_MX or lost_connection. Default: a generic error that is not named in any retry rule." default:"*"`
	Sender  string `help:"Envelope sender. Default: the null sender (<>)." placeholder:"ADDRESS"`
	Config  string `help:"Configuration file to test." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node    string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	Limit   int    `help:"Maximum number of attempts to list." default:"40"`
	JSON    bool   `help:"Print the output as JSON." name:"json"`
}

// retryPlan is the simulated retry schedule. It is also the JSON output.
type retryPlan struct {
	Address string `json:"address"`
	Sender  string `json:"sender"`
	Error   string `json:"error"`
	// Rules holds the verdict of each rule in order, up to the one that matches.
	Rules []retry.RuleResult `json:"rules"`
	// Rule is "" if no rule matches and the default schedule applies.
	Rule     string         `json:"rule"`
	Steps    []string       `json:"steps"`
	Attempts []retryAttempt `json:"attempts"`
	// FinalAfterSeconds is the time after which a failure is final, and Warnings are the times of the delay warnings.
	// Both are in seconds since the first failure.
	FinalAfterSeconds int64   `json:"final_after_s"`
	Warnings          []int64 `json:"warn_after_s"`
	Random            bool    `json:"random,omitempty"`
}

// retryAttempt is one delivery attempt after the first failure.
type retryAttempt struct {
	At           api.Time `json:"at"`
	AfterSeconds int64    `json:"after_s"`
	Step         string   `json:"step"`
}

// Run prints the retry rule that matches the error and the times of the attempts.
func (c *retryCmd) Run(s cli.Streams) error {
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	retryRules, err := compile.Retry(f)
	if err != nil {
		return err
	}
	e, err := c.buildError()
	if err != nil {
		return err
	}
	plan := c.simulateRetries(retryRules, e, time.Now().UTC().Truncate(time.Millisecond), compile.DelayWarnings(f.DSN.WarnAfter))
	if c.JSON {
		return cli.PrintJSON(s.Out, plan)
	}
	return c.printPlan(s, plan)
}

// buildError builds the simulated delivery error from the command line.
func (c *retryCmd) buildError() (retry.Error, error) {
	e, ok := retry.ExampleError(c.Error)
	if !ok {
		return e, cli.UsageError{Text: fmt.Sprintf("--error %s: unknown error type; use one of %s", c.Error, strings.Join(retry.PatternNames(), ", "))}
	}
	address := c.Address
	if !strings.Contains(address, "@") {
		address = "*@" + address
	}
	var err error
	e.Recipient, err = mail.ParseAddress(address)
	if err != nil {
		return e, cli.UsageError{Text: fmt.Sprintf("%s: %v", c.Address, err)}
	}
	if c.Sender != "" {
		e.Sender, err = mail.ParseAddress(c.Sender)
		if err != nil {
			return e, cli.UsageError{Text: fmt.Sprintf("--sender %s: %v", c.Sender, err)}
		}
	}
	return e, nil
}

// simulateRetries returns the schedule that results if the first attempt fails with e at now and every retry
// fails too. It lists at most --limit attempts.
func (c *retryCmd) simulateRetries(retryRules *retry.Rules, e retry.Error, now time.Time, warnings retry.Warnings) retryPlan {
	e.Now = now
	first := retryRules.Plan(e)
	out := retryPlan{
		Address: e.Recipient.String(), Sender: e.Sender.String(), Error: c.Error, Rule: first.Rule,
		Rules: append([]retry.RuleResult{}, retryRules.Explain(e)...), Steps: []string{}, Attempts: []retryAttempt{}, Warnings: []int64{},
		FinalAfterSeconds: int64(first.Until.Sub(now) / time.Second),
	}
	for _, step := range first.Steps {
		out.Steps = append(out.Steps, step.String())
		// 'H' is the step with a random interval.
		out.Random = out.Random || step.Letter == 'H'
	}
	for p := first; !p.Expired && len(out.Attempts) < c.Limit; p = retryRules.Plan(e) {
		out.Attempts = append(out.Attempts, retryAttempt{
			At: api.Time{Time: p.Due}, AfterSeconds: int64(p.Due.Sub(now) / time.Second), Step: p.Steps[p.Step].String(),
		})
		e.Since = now
		e.FirstFailed = now
		e.Now = p.Due
	}
	if first.Warnings != nil {
		warnings = first.Warnings
	}
	for n := uint32(0); ; n++ {
		at, ok := warnings.Next(now, n)
		if !ok || at.After(first.Until) {
			return out
		}
		out.Warnings = append(out.Warnings, int64(at.Sub(now)/time.Second))
	}
}

// printPlan prints the rule verdicts, the attempts, the delay warnings and the bounce time.
func (c *retryCmd) printPlan(s cli.Streams, p retryPlan) error {
	for _, r := range p.Rules {
		line := r.Rule + ": " + r.Verdict
		if r.Reason != "" {
			line += ", " + r.Reason
		}
		fmt.Fprintln(s.Out, line)
	}
	rule := "rule " + p.Rule
	if p.Rule == "" {
		rule = "default retry schedule"
	}
	fmt.Fprintf(s.Out, "%s for %s: %s\n", rule, p.Error, strings.Join(p.Steps, ", "))
	if len(p.Steps) == 0 {
		_, err := fmt.Fprintln(s.Out, "the first failure is final")
		return err
	}
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	for _, a := range p.Attempts {
		fmt.Fprintf(w, "%s\tafter %s\t%s\n", a.At.Format(time.RFC3339), secondsToDuration(a.AfterSeconds), a.Step)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if p.Random {
		fmt.Fprintln(s.Out, "H steps use random intervals, so these times are only an example")
	}
	for _, at := range p.Warnings {
		fmt.Fprintf(s.Out, "the sender gets a delay warning at the first attempt after %s\n", secondsToDuration(at))
	}
	_, err := fmt.Fprintf(s.Out, "the message bounces at the first failure after %s\n", secondsToDuration(p.FinalAfterSeconds))
	return err
}

// secondsToDuration converts seconds to a time.Duration.
func secondsToDuration(seconds int64) time.Duration { return time.Duration(seconds) * time.Second }
