package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"quorumta/bench/sink"
)

// sinkFlags are sink.Options on the command line.
type sinkFlags struct {
	Listen           string        `help:"SMTP address, host:port." default:"127.0.0.1:2525"`
	Control          string        `help:"Control port, host:port: GET /stats, GET /ids, GET and POST /mode."`
	Action           string        `help:"How to respond: accept, defer, reject, close, silent or refuse." default:"accept"`
	Percent          int           `help:"Apply the action to only this percentage; 0 means all." default:"0"`
	Stage            string        `help:"Stage at which defer and reject apply: rcpt or dot." default:"dot"`
	CountInterrupted bool          `help:"Count messages interrupted by close as delivered." name:"counted"`
	Delay            time.Duration `help:"Delay before the reply to the final dot." default:"0s"`
	DropEvery        int64         `help:"Drop one in this many messages, to check that the verdict fails." default:"0" name:"drop"`
	Limit            int           `help:"Maximum number of message and recipient pairs to track; 0 means 4,000,000." default:"0"`
}

// options converts the flags to sink.Options.
func (f sinkFlags) options() sink.Options {
	return sink.Options{Listen: f.Listen, Limit: f.Limit, Mode: sink.Mode{
		Action: sink.Action(f.Action), Percent: f.Percent, Stage: f.Stage, Count: f.CountInterrupted,
		Delay: sink.Duration(f.Delay), DropEvery: f.DropEvery,
	}}
}

// sinkCmd implements "bench sink".
type sinkCmd struct {
	sinkFlags
	Out string `help:"File to write the received deliveries to on exit, as JSON lines." type:"path"`
}

// Run accepts mail until it is interrupted.
func (c *sinkCmd) Run(ctx context.Context) error {
	s, stop, err := c.start(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "sink: listening on", s.Address())
	<-ctx.Done()
	err = stop()
	if c.Out != "" {
		err = errors.Join(err, writeSink(c.Out, s))
	}
	return errors.Join(err, printJSON(os.Stdout, s.Stats()))
}

// start runs the sink and its control port until stop is called, which waits
// for both.
func (f sinkFlags) start(ctx context.Context) (s *sink.Sink, stop func() error, err error) {
	s, err = sink.Listen(f.options())
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	control := &http.Server{Handler: s.Control(), ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	stop = func() error {
		cancel()
		return errors.Join(control.Close(), <-served, <-done)
	}
	if f.Control == "" {
		served <- nil
		return s, stop, nil
	}
	l, err := net.Listen("tcp", f.Control)
	if err != nil {
		served <- nil
		return nil, nil, errors.Join(fmt.Errorf("opening the control port: %w", err), stop())
	}
	go func() {
		if err := control.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			served <- err
			return
		}
		served <- nil
	}()
	return s, stop, nil
}

// writeSink writes the sink's records to a file.
func writeSink(path string, s *sink.Sink) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("opening the results file: %w", err)
	}
	_, err = s.WriteTo(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("writing the results: %w", err)
	}
	return nil
}
