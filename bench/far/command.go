package far

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/netns"
)

// Command implements "bench zones".
type Command struct {
	What    string        `arg:"" help:"dies: the node of one zone of two is killed, and starts again; cut: it is cut off from the others, and not from its clients; rough: nothing but bad lines, which lose 1 % of the packets, delay them by up to 30 ms more, and carry 10 Mbit/s." enum:"dies,cut,rough"`
	Binary  string        `help:"The program: go build -o quorumta ./cmd/quorumta." required:"" type:"existingfile"`
	Delay   time.Duration `help:"What a packet takes between two zones, each way." default:"5ms"`
	For     time.Duration `help:"How long it lasts." default:"1m"`
	Rate    float64       `help:"Messages a second; 0: a share of what is accepted at most." default:"0"`
	Share   float64       `help:"That share." default:"0.7"`
	Size    int           `help:"Bytes of a message." default:"10000"`
	Clients int           `help:"How many send at once." default:"100"`
	Witness bool          `help:"The third zone has a witness, and no mail."`
	Config  []string      `help:"\"SECTION.KEY: VALUE\", or a line for each configuration's end; may be given again." sep:"none"`
	Dir     string        `help:"Keep configurations, data and logs here." type:"path"`
	JSON    string        `help:"Write the report here." type:"path" name:"json"`
}

// Run runs the scenario and prints the report. It fails if mail was lost or duplicated, replicas differ, or an
// election is unexplained.
func (c *Command) Run(ctx context.Context) error {
	dir := c.Dir
	if dir == "" {
		made, err := os.MkdirTemp("", "zones-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(made) }()
		dir = made
	}
	r, err := Run(ctx, c.options(dir))
	if err != nil {
		return err
	}
	if c.JSON != "" {
		text, err := json.MarshalIndent(r, "", "  ")
		if err == nil {
			err = os.WriteFile(c.JSON, append(text, '\n'), 0o644)
		}
		if err != nil {
			return fmt.Errorf("write the report: %w", err)
		}
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return errors.New("mail was lost or doubled, replicas differ, or an election had no cause")
	}
	return nil
}

// options translates the flags into Options.
func (c *Command) options(dir string) Options {
	o := Options{
		Binary: c.Binary, Dir: filepath.Clean(dir), Lines: netns.Shape{Delay: c.Delay, Ordered: true},
		Config: append([]string{"cluster.shards: 2", "cluster.acknowledge: zones"}, c.Config...),
		Node:   map[string][]string{"n1": {"cluster.zone: a"}, "n2": {"cluster.zone: b"}, "n3": {"cluster.zone: c"}},
		Rate:   c.Rate, Share: c.Share, Size: c.Size, Clients: c.Clients, For: c.For, Witness: c.Witness,
		Say: func(line string) { fmt.Fprintln(os.Stderr, line) },
	}
	switch c.What {
	case "dies":
		o.Strike = (*Zones).Kill
	case "cut":
		o.Strike, o.Apart = (*Zones).Cut, true
	case "rough":
		o.Lines.Jitter, o.Lines.Loss, o.Lines.Rate = 30*time.Millisecond, 0.01, 10e6/8
	}
	return o
}
