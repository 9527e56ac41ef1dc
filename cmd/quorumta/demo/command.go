package demo

import (
	"context"
	"fmt"
	"os"
	"time"

	"quorumta/cmd/quorumta/console"
)

// Command shows a cluster at work.
type Command struct {
	Nodes    int           `help:"Number of nodes." default:"3"`
	For      time.Duration `help:"How long load is made; 30s, with --chaos 60s, with --view until it is interrupted."`
	Chaos    bool          `help:"Kill nodes with SIGKILL meanwhile."`
	View     bool          `name:"web" aliases:"view" help:"Show the cluster in the web UI, with buttons to kill and restart nodes."`
	Rate     float64       `help:"Messages a second, 10 KB each." default:"200"`
	Sessions int           `help:"Connections that carry them." default:"20"`
	Keep     bool          `help:"Leave configurations, data and logs behind, and say where."`
}

// Run shows the demo; its status is the verdict.
func (c *Command) Run(ctx context.Context, s console.Streams) error {
	if c.Nodes < 1 || c.Nodes%2 == 0 {
		return console.UsageError{Text: "--nodes must be odd: half of an even number is no majority"}
	}
	if c.Chaos && c.Nodes < 3 {
		return console.UsageError{Text: "--chaos needs 3 nodes or more: one must be spared"}
	}
	if c.Chaos && c.View {
		return console.UsageError{Text: "--view has buttons that kill nodes: leave --chaos out"}
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program to run it as nodes: %w", err)
	}
	o := Options{
		Binary: binary, Nodes: c.Nodes, For: c.For, Chaos: c.Chaos, Keep: c.Keep,
		Rate: c.Rate, Sessions: c.Sessions, Live: terminal(s.Out),
	}
	if c.View {
		return Show(ctx, o, s.Out)
	}
	if o.For == 0 {
		o.For = 30 * time.Second
		if c.Chaos {
			o.For = time.Minute
		}
	}
	return Run(ctx, o, s.Out)
}

// terminal reports whether what is printed can be rewritten.
func terminal(w any) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
}
