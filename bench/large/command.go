package large

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

// Command implements "bench large".
type Command struct {
	Binary   string        `help:"The program: go build -o quorumta ./cmd/quorumta." required:"" type:"existingfile"`
	Lists    []int         `help:"Members of mailing lists, a message to each." default:"30000,100000"`
	Messages int           `help:"Large messages that clients send at once; 0: leave it out." default:"20"`
	Size     int           `help:"Bytes of each." default:"49000000"`
	Domains  int           `help:"Domains that come back after an outage, a message to each; 0: leave it out." default:"10000"`
	Aliases  int           `help:"Lines of a file of aliases that is exchanged; 0: leave it out." default:"1000000"`
	Reloads  int           `help:"How often it is." default:"5"`
	Wait     time.Duration `help:"How long each of these may take." default:"5m"`
	JSON     string        `help:"Write the report here." type:"path" name:"json"`
}

// Run measures, prints the report, and fails if a time or memory limit was exceeded.
func (c *Command) Run(ctx context.Context) error {
	r, err := c.measure(ctx)
	if err != nil {
		return err
	}
	if c.JSON != "" {
		text, err := json.MarshalIndent(r, "", " ")
		if err = cmp.Or(err, os.WriteFile(c.JSON, append(text, '\n'), 0o644)); err != nil {
			return err
		}
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return errors.New("something took too long or too much, or kept other mail from going")
	}
	return nil
}

// measure runs each scenario and returns one row for each. A failure is recorded in its row.
func (c *Command) measure(ctx context.Context) (Report, error) {
	var r Report
	for _, one := range c.scenarios() {
		fmt.Fprintf(os.Stderr, "%s: %d\n", one.name, one.size)
		row, err := c.runScenario(ctx, one)
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
		if err != nil {
			row.Fault = err.Error()
		}
		r = append(r, row)
	}
	return r, nil
}

// scenarios returns the scenarios selected by the flags.
func (c *Command) scenarios() []scenario {
	var all []scenario
	for _, members := range c.Lists {
		all = append(all, listScenario(members))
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
