package clustering

import (
	"context"
	"fmt"
	"os"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

type profileCmd struct {
	console.Target
	File string        `arg:"" help:"Output file. It must not already exist."`
	For  time.Duration `help:"How long to record the profile, up to 5m." default:"30s"`
}

// Run records a CPU profile of the target node and writes it to a new file.
func (c *profileCmd) Run(ctx context.Context, s console.Streams) error {
	if c.For < time.Second {
		return console.UsageError{Text: "--for must be at least 1s"}
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	f, err := os.OpenFile(c.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the profile file: %w", err)
	}
	p, err := client.Profile(ctx, api.ProfileRequest{Seconds: int(c.For.Seconds())})
	if err == nil {
		_, err = f.Write(p.CPU)
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		_ = os.Remove(c.File)
		return err
	}
	if c.JSON {
		return console.PrintJSON(s.Out, struct {
			File  string `json:"file"`
			Bytes int    `json:"bytes"`
		}{c.File, len(p.CPU)})
	}
	_, err = fmt.Fprintf(s.Out, "wrote %s; view it with go tool pprof -top %s\n", c.File, c.File)
	return err
}
