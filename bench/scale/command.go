package scale

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

// LargeCommand implements "bench large".
type LargeCommand struct {
	Binary     string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Lists      []int         `help:"Sizes of the mailing lists; each gets one message, and another with 10% deferred and 10% rejected." default:"30000,100000"`
	Postfix    int           `help:"Number of recipients of a message with such failures whose CPU time is compared with that of Postfix, which requires root; 0 skips this case."`
	InstallDir string        `help:"Directory in which Postfix is installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
	Messages   int           `help:"Number of large messages sent concurrently; 0 skips this case." default:"20"`
	Size       int           `help:"Size of each large message in bytes." default:"49000000"`
	Domains    int           `help:"Number of domains that recover from an outage, with one message each; 0 skips this case." default:"10000"`
	Aliases    int           `help:"Number of lines in an alias file that is replaced under load; 0 skips this case." default:"1000000"`
	Reloads    int           `help:"Number of times the alias file is replaced." default:"5"`
	Timeout    time.Duration `help:"Timeout for each case." default:"5m" name:"wait"`
	JSON       string        `help:"File to write the JSON report to." type:"path" name:"json"`
}

// Run measures, prints the report, and fails if a time or memory limit was exceeded.
func (c *LargeCommand) Run(ctx context.Context) error {
	r, err := c.measure(ctx)
	if err != nil {
		return err
	}
	if c.JSON != "" {
		text, err := json.MarshalIndent(r, "", " ")
		err = cmp.Or(err, os.WriteFile(c.JSON, append(text, '\n'), 0o644))
		if err != nil {
			return err
		}
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if c.Postfix > 0 {
		comparison, err := c.compareWithPostfix(ctx)
		if err != nil {
			return err
		}
		fmt.Println(comparison)
	}
	if !r.OK() {
		return errors.New("a case exceeded its time or memory limit, or delayed other mail")
	}
	return nil
}

// measure runs each scenario and returns one row for each. A failure is recorded in its row.
func (c *LargeCommand) measure(ctx context.Context) (largeReport, error) {
	var r largeReport
	for _, one := range c.scenarios() {
		fmt.Fprintf(os.Stderr, "%s: %d\n", one.name, one.size)
		row, err := c.runScenario(ctx, one)
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		if err != nil {
			row.Failure = err.Error()
		}
		r = append(r, row)
	}
	return r, nil
}

// scenarios returns the scenarios selected by the flags.
func (c *LargeCommand) scenarios() []scenario {
	var all []scenario
	for _, members := range c.Lists {
		all = append(all, listScenario(members, false), listScenario(members, true))
	}
	if c.Messages > 0 {
		all = append(all, largeMessagesScenario(c.Messages, c.Size))
	}
	if c.Domains > 0 {
		all = append(all, outageScenario(c.Domains))
	}
	if c.Aliases > 0 {
		all = append(all, aliasReloadScenario(c.Aliases, c.Reloads))
	}
	return all
}
