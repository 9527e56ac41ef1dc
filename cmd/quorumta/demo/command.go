package demo

import (
	"context"
	"fmt"
	"os"
	"time"

	"quorumta/cmd/quorumta/cli"
)

// Command implements "quorumta demo".
type Command struct {
	Nodes    int           `help:"Number of nodes; must be odd." default:"3"`
	For      time.Duration `help:"How long to send mail. Default: 30s, or 60s with --chaos. With --web, the demo runs until you interrupt it."`
	Chaos    bool          `help:"Make the next hop refuse one node, then kill and restart a node every 20 seconds, while mail is flowing."`
	Web      bool          `help:"Show the cluster in the web UI, with buttons to kill and restart nodes."`
	Rate     float64       `help:"Number of messages to send per second. Each message is 10 KB." default:"200"`
	Sessions int           `help:"Number of concurrent SMTP connections." default:"20"`
	Keep     bool          `help:"Keep the configuration, data and logs after the demo ends, and print their location."`
}

// Run validates the flags and runs the demo. Without --web, it fails if mail was lost.
func (c *Command) Run(ctx context.Context, s cli.Streams) error {
	if c.Nodes < 1 || c.Nodes%2 == 0 {
		return cli.UsageError{Text: "--nodes must be an odd number, such as 1, 3 or 5"}
	}
	if c.Chaos && c.Nodes < 3 {
		return cli.UsageError{Text: "--chaos needs at least 3 nodes, so that a quorum remains when one is killed"}
	}
	if c.Chaos && c.Web {
		return cli.UsageError{Text: "--chaos cannot be combined with --web; use the buttons in the web UI to kill nodes"}
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot locate the quorumta binary to start the nodes: %w", err)
	}
	o := options{
		Binary: binary, Nodes: c.Nodes, Duration: c.For, Chaos: c.Chaos, Keep: c.Keep,
		Rate: c.Rate, Sessions: c.Sessions,
	}
	if c.Web {
		return runWebDemo(ctx, o, s.Out)
	}
	if o.Duration == 0 {
		o.Duration = 30 * time.Second
		if c.Chaos {
			o.Duration = time.Minute
		}
	}
	return runLoadDemo(ctx, o, s.Out)
}
