// Command quorumta is the mail relay, and the tool that asks and steers it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta-client/called"
	"quorumta/cmd/quorumta/clustering"
	"quorumta/cmd/quorumta/console"
	"quorumta/cmd/quorumta/demo"
	"quorumta/cmd/quorumta/founding"
	"quorumta/cmd/quorumta/manual"
	"quorumta/cmd/quorumta/messages"
	"quorumta/cmd/quorumta/migrate"
	"quorumta/cmd/quorumta/sites"
	"quorumta/node/launch"
)

// cli is the command line.
type cli struct {
	Serve   serveCmd            `cmd:"" help:"Run one node in the foreground. SIGTERM drains, SIGHUP reloads."`
	Init    founding.Command    `cmd:"" help:"Write a new cluster: certificates and one configuration per node."`
	Check   checkCmd            `cmd:"" help:"Read a configuration over: file:line:column: what, hint."`
	Import  migrate.Commands    `cmd:"" help:"Write a configuration that does what Postfix's or Exim's does."`
	Cluster clustering.Commands `cmd:"" help:"The cluster's life."`
	Queue   messages.Commands   `cmd:"" help:"Messages, one or by selection."`
	Record  messages.Record     `embed:""`
	Site    sites.Commands      `cmd:"" help:"Where mail goes, and what of it is to wait."`
	API     apiCommands         `cmd:"" name:"api" help:"Applications that send mail by HTTP."`
	Rate    rateCommands        `cmd:"" help:"Limits for what comes in, and who has used how much."`
	Test    testCmd             `cmd:"" help:"What would happen to mail, and why."`
	Recover recoverCmd          `cmd:"" help:"Make a survivor of a lost majority a cluster of its own."`
	View    viewCmd             `cmd:"" help:"Print a link that lets you into the view, in a browser."`
	About   about               `embed:""`
}

// about is what the program shows and tells of itself.
type about struct {
	Demo        demo.Command     `cmd:"" help:"Run a cluster of processes here under load, and pass a verdict."`
	Manual      manual.Command   `cmd:"" help:"Write manual pages, and completion for shells, into a folder."`
	Version     versionCmd       `cmd:"" help:"Print the program's version."`
	ShowVersion kong.VersionFlag `name:"version" help:"Print the program's version."`
}

// streams are where a command prints.
type streams = console.Streams

func main() {
	if called.By(os.Args[0]) {
		os.Exit(called.Run(os.Args))
	}
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		launch.First()
		launch.Again()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], streams{Out: os.Stdout, Err: os.Stderr})
	stop()
	os.Exit(status)
}

// run runs one command line and returns its exit status.
func run(ctx context.Context, args []string, s streams) int {
	var c cli
	s = s.ToTerminal()
	parser, err := kong.New(&c,
		kong.Name("quorumta"),
		kong.Description("A mail relay that does not lose mail when a machine dies."),
		kong.UsageOnError(),
		kong.Vars{"version": "quorumta " + version()},
		kong.Writers(s.Out, s.Err),
		kong.BindTo(ctx, (*context.Context)(nil)),
		kong.Bind(s),
		kong.IgnoreFields(otherCommands(args)...),
	)
	if err != nil {
		fmt.Fprintln(s.Err, "quorumta:", err)
		return console.ExitFailed
	}
	k, err := parser.Parse(messages.Typed(args))
	if err != nil {
		fmt.Fprintf(s.Err, "quorumta: %v (see quorumta --help)\n", err)
		return console.ExitUsage
	}
	if err := k.Run(); err != nil {
		if !errors.Is(err, errSaid) {
			fmt.Fprintln(s.Err, "quorumta:", err)
		}
		return console.Status(err)
	}
	return console.ExitOK
}

// otherCommands matches the fields of the commands that args do not call: to read all their flags
// is a third of the program's start. Help, an unknown command and the manual need all of them.
func otherCommands(args []string) (patterns []string) {
	all := commandFields(reflect.TypeFor[cli]())
	others := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return len(args) > 0 && args[0] == strings.ToLower(name)
	})
	if len(others) == len(all) || args[0] == "manual" {
		return nil
	}
	return []string{`^cli\.(` + strings.Join(others, "|") + `)$`}
}

// commandFields names the fields that are commands, also those of embedded structs.
func commandFields(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		if _, ok := f.Tag.Lookup("embed"); ok {
			names = append(names, commandFields(f.Type)...)
		} else if _, ok := f.Tag.Lookup("cmd"); ok {
			names = append(names, f.Name)
		}
	}
	return names
}

// errSaid is an error whose text the user has seen already.
var errSaid = console.ErrSaid

// usageError is an error of the command line itself.
type usageError = console.UsageError

type versionCmd struct{}

// Run prints the version.
func (versionCmd) Run(s streams) error {
	_, err := fmt.Fprintln(s.Out, "quorumta", version())
	return err
}

// version is the program's.
func version() string { return console.Version() }
