package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/testcmd"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/node/counters"
	"quorumta/toolchain/simulation"
)

// testCmd holds the subcommands of "quorumta test".
type testCmd struct {
	testcmd.Commands `embed:""`
	Session          sessionCmd `cmd:"" help:"Simulate an inbound SMTP session and show which policy rules match. No mail is sent or stored, and no port is opened." example:"quorumta test session --from 192.0.2.1 --tls --login ann commands.txt"`
}

// sessionCmd implements "quorumta test session", the equivalent of Exim's -bh.
type sessionCmd struct {
	File     string `arg:"" optional:"" type:"existingfile" help:"File that contains the client's SMTP commands, one per line. Put the message text after the DATA command. Default: standard input."`
	From     string `required:"" placeholder:"IP" help:"IP address of the simulated client."`
	Name     string `placeholder:"NAME" help:"Reverse DNS name of the client. Default: look it up in DNS."`
	TLS      bool   `name:"tls" help:"Treat the session as encrypted with TLS from the start."`
	Login    string `help:"User name that the client has authenticated as."`
	Listener string `help:"Name of the listener that the client connects to. Default: the first listener."`
	Config   string `help:"Configuration file to test." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node     string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
}

// Run simulates an SMTP session with the client commands from the file or standard input, and prints the
// transcript.
func (c *sessionCmd) Run(ctx context.Context, out cli.Streams) error {
	addr, err := netip.ParseAddr(c.From)
	if err != nil {
		return cli.UsageError{Text: "--from " + c.From + ": not a valid IP address"}
	}
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	if len(f.Listeners) == 0 {
		return errors.New("the configuration has no listeners; add one to the \"listeners\" section to test a session")
	}
	at := 0
	if c.Listener != "" {
		at = slices.IndexFunc(f.Listeners, func(l value.Listener) bool { return l.Name == c.Listener })
		if at < 0 {
			return cli.UsageError{Text: "--listener " + c.Listener + ": the configuration has no listener with this name"}
		}
	}
	var in io.Reader = os.Stdin
	if c.File != "" {
		file, err := os.Open(c.File)
		if err != nil {
			return fmt.Errorf("cannot read the session file: %w", err)
		}
		defer file.Close()
		in = file
	}
	standalone, err := counters.NewStandalone(time.Now)
	if err != nil {
		return err
	}
	s := simulation.TestSession{
		File: f, Listener: &f.Listeners[at], ClientName: c.Name, Counters: standalone.ForInbound(),
		Client: simulation.Client{Addr: addr, TLS: c.TLS, Login: c.Login, Written: c.File != ""},
	}
	return s.Run(ctx, bufio.NewReader(in), out.Out)
}
