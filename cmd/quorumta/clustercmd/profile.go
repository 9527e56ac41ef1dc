package clustercmd

import (
	"context"
	"fmt"
	"os"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

type profileCmd struct {
	cli.Target
	File string        `arg:"" help:"Output file. It must not already exist."`
	Type string        `help:"Type of profile: cpu, or a snapshot of the memory in use (heap) or of all stacks (goroutine)." enum:"cpu,heap,goroutine" default:"cpu"`
	For  time.Duration `help:"How long to record a CPU profile, up to 5m." default:"30s"`
}

// Run records a profile of the target node and writes it to a new file.
func (c *profileCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.For < time.Second {
		return cli.UsageError{Text: "--for must be at least 1s"}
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
	profile, err := c.record(ctx, client)
	if err == nil {
		_, err = f.Write(profile)
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(c.File)
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, struct {
			File  string `json:"file"`
			Bytes int    `json:"bytes"`
		}{c.File, len(profile)})
	}
	_, err = fmt.Fprintf(s.Out, "wrote %s; view it with go tool pprof -top %s\n", c.File, c.File)
	return err
}

// record returns the content of the profile.
func (c *profileCmd) record(ctx context.Context, client *api.Client) ([]byte, error) {
	if c.Type == "cpu" {
		p, err := client.Call(ctx, api.ProcNodeProfile, api.ProfileRequest{Seconds: int(c.For.Seconds())})
		if err != nil {
			return nil, err
		}
		return p.CPU, nil
	}
	p, err := client.Call(ctx, api.ProcNodeProfile, api.ProfileRequest{Type: c.Type})
	if err != nil {
		return nil, err
	}
	return p.Snapshot, nil
}
