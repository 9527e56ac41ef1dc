package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"quorumta/bench/load"
)

// loadFlags are load.Options on the command line.
type loadFlags struct {
	Targets        []string      `help:"SMTP addresses of the nodes, as host:port." required:""`
	Sessions       int           `help:"Number of connections, spread over all targets." default:"50"`
	Rate           float64       `help:"Messages per second across all sessions; 0 means as fast as possible." default:"0"`
	Duration       time.Duration `help:"Duration of the load." default:"0s" name:"for"`
	Count          int64         `help:"Number of messages to send." default:"0"`
	Size           int           `help:"Message size in bytes." default:"10000"`
	Recipients     int           `help:"Number of recipients per message." default:"1"`
	Domains        []string      `help:"Recipient domains, used in rotation." default:"sink.example"`
	From           string        `help:"Envelope sender." default:"load@bench.example"`
	PerConnection  int           `help:"Messages per connection." default:"100"`
	ConnectTimeout time.Duration `help:"Combined timeout for the connection, greeting and EHLO." default:"1s"`
	CommandTimeout time.Duration `help:"Timeout for the replies up to 354." default:"10s"`
	DotTimeout     time.Duration `help:"Timeout for the reply to the final dot." default:"60s"`
	JSON           bool          `help:"Print the report as JSON."`
}

// options converts the flags to load.Options with the given Record callback.
func (f loadFlags) options(record func(load.Record)) load.Options {
	return load.Options{
		Targets: f.Targets, Sessions: f.Sessions, Rate: f.Rate, Duration: f.Duration, Count: f.Count,
		Size: f.Size, Recipients: f.Recipients, Domains: f.Domains, From: f.From,
		PerConnection: f.PerConnection, ConnectTimeout: f.ConnectTimeout,
		CommandTimeout: f.CommandTimeout, DotTimeout: f.DotTimeout, OnRecord: record,
	}
}

// loadCmd implements "bench load".
type loadCmd struct {
	loadFlags
	Out string `help:"File to write the outcome of each message to, as JSON lines." type:"path"`
}

// Run generates load until it is finished or interrupted.
func (c *loadCmd) Run(ctx context.Context) error {
	out := jsonLinesFile{}
	if c.Out != "" {
		if err := out.create(c.Out); err != nil {
			return err
		}
	}
	l, err := load.New(c.options(func(r load.Record) { out.add(r) }))
	if err != nil {
		return err
	}
	report := l.Run(ctx)
	return errors.Join(c.print(os.Stdout, report), out.close())
}

// print writes the report as JSON or as a table, depending on --json.
func (f loadFlags) print(w io.Writer, r load.Report) error {
	if f.JSON {
		return printJSON(w, r)
	}
	return printReport(w, r)
}

// printReport writes a table with one row per target and a total.
func printReport(w io.Writer, r load.Report) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "target\tacknowledged\t4xx\t5xx\tunknown\trefused\tbroken\tp50 ms\tp95\tp99\tmax\tlongest gap s\t")
	row := func(name string, y load.Tally, refused, broken int64) {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t%.3f\t\n", name,
			y.Acknowledged, y.Transient, y.Permanent, y.Unknown, refused, broken,
			y.Latency.P50, y.Latency.P95, y.Latency.P99, y.Latency.Max, y.LongestGap.Seconds)
	}
	var refused, broken int64
	for _, x := range r.Targets {
		row(x.Address, x.Tally, x.Refused, x.Broken)
		refused += x.Refused
		broken += x.Broken
	}
	row("all", r.Tally, refused, broken)
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "run %s: %.1f messages/s over %.1f s, %d unsent\n",
		r.Run, r.Rate, r.Ended.Sub(r.Started).Seconds(), r.Unsent)
	return err
}

// jsonLinesFile writes one JSON value per line. Until create is called, it discards them.
type jsonLinesFile struct {
	f   *os.File
	b   *bufio.Writer
	e   *json.Encoder
	err error // the first write error
}

// create opens the output file.
func (l *jsonLinesFile) create(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("opening the records file: %w", err)
	}
	l.f = f
	l.b = bufio.NewWriterSize(f, 256<<10)
	l.e = json.NewEncoder(l.b)
	return nil
}

// add appends v as one line. Errors are reported by close.
func (l *jsonLinesFile) add(v any) {
	if l.e != nil && l.err == nil {
		l.err = l.e.Encode(v)
	}
}

// close flushes and closes the file, and returns any write error.
func (l *jsonLinesFile) close() error {
	if l.f == nil {
		return nil
	}
	if err := errors.Join(l.err, l.b.Flush(), l.f.Close()); err != nil {
		return fmt.Errorf("writing the records: %w", err)
	}
	return nil
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}
