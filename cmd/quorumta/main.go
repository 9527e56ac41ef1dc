// Command quorumta is the mail relay and its administration tool. "quorumta serve" runs a node; most other
// commands call the admin API of a running node. When invoked under a name such as sendmail or mailq, it
// behaves like quorumta-client.
//
// Commands and flags are defined by struct fields and tags, which kong parses. Renaming such a field changes
// the command line.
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
	"time"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/clustercmd"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/cmd/quorumta/demo"
	"quorumta/cmd/quorumta/importcmd"
	"quorumta/cmd/quorumta/initcmd"
	"quorumta/cmd/quorumta/kubecmd"
	"quorumta/cmd/quorumta/queuecmd"
	"quorumta/internal/version"
	"quorumta/node"
	"quorumta/sendmail"
)

// rootCommand is the command line. The help lists the groups in the order of their first command.
type rootCommand struct {
	Setup       setupCommands            `embed:"" group:"Setup commands:"`
	Queue       queuecmd.QueueCommands   `cmd:"" group:"Mail commands:" help:"List, inspect, hold, retry or remove queued messages."`
	Site        queuecmd.SiteCommands    `cmd:"" group:"Mail commands:" help:"Inspect, suspend or reroute delivery to destinations."`
	App         queuecmd.AppCommands     `cmd:"" group:"Mail commands:" help:"Show an application's volume and quotas, or pause it."`
	Rate        rateCommands             `cmd:"" group:"Mail commands:" help:"Inspect or reset inbound rate limit counters."`
	API         apiCommands              `cmd:"" group:"Mail commands:" name:"api" help:"Manage access to the HTTP API for sending mail."`
	Suppression suppressionCommands      `cmd:"" group:"Mail commands:" help:"List or remove the suppressed recipients of applications."`
	Report      queuecmd.ReportCommand   `cmd:"" group:"Mail commands:" help:"Report a month's mail and delivery times by application." example:"quorumta report --month last --csv\nquorumta report --app shop --daily"`
	Record      queuecmd.HistoryCommands `embed:"" group:"Diagnostic commands:"`
	Clients     queuecmd.ClientsCommand  `cmd:"" group:"Diagnostic commands:" help:"List sending clients, or write entries that allow only them." example:"quorumta clients --since 3d\nquorumta clients --applications\nquorumta clients --rules --network 10.0.0.0/8"`
	Test        testCmd                  `cmd:"" group:"Diagnostic commands:" help:"Test routing, policy and lookups without sending mail."`
	Transcript  transcriptCmd            `cmd:"" group:"Diagnostic commands:" help:"Show the live SMTP dialogue of a client, login or next hop." example:"quorumta transcript --client 10.0.0.7\nquorumta transcript --next-hop smtp.isp.example --for 2m"`
	Web         webCmd                   `cmd:"" group:"Diagnostic commands:" help:"Print a login link for the web UI."`
	Cluster     clustercmd.Commands      `cmd:"" group:"Cluster commands:" help:"Manage nodes, configuration, certificates and backups."`
	Encryption  encryptionCommands       `cmd:"" group:"Cluster commands:" help:"Manage the keys for encryption at rest."`
	Recover     recoverCmd               `cmd:"" group:"Cluster commands:" help:"Rebuild a cluster from one node after permanent loss of quorum." example:"quorumta recover --config /etc/quorumta/quorumta.yaml"`
	Kubernetes  kubecmd.Commands         `cmd:"" group:"Cluster commands:" hidden:"" help:"Run a step of the Helm chart in a pod."`
	About       infoCommands             `embed:""`
}

// setupCommands are the commands that create, validate and run a node.
type setupCommands struct {
	Init   initcmd.Command         `cmd:"" help:"Generate configuration and certificates for a new cluster or node." example:"quorumta init --postmaster ops@corp.example\nquorumta init --host 10.0.0.1 --smarthost smtp.isp.example:587 --smarthost-user relay --submission --dkim corp.example\nquorumta init --join 10.0.0.1:7900\nquorumta init --dir q --nodes 3 --smarthost 127.0.0.1:2525"`
	Import importcmd.Commands      `cmd:"" help:"Convert a Postfix, Exim or Sendmail configuration."`
	User   configcmd.UserCommands  `cmd:"" help:"Manage the users who can log in to submit mail, or to the web UI."`
	DKIM   configcmd.DKIMCommands  `cmd:"" name:"dkim" help:"Create, list or remove DKIM keys."`
	Check  checkCmd                `cmd:"" help:"Validate a configuration file and report the location of errors." example:"quorumta check --config quorumta.yaml --no-secrets"`
	Serve  serveCmd                `cmd:"" help:"Run a node in the foreground." example:"quorumta serve --config /etc/quorumta/quorumta.yaml"`
	Apply  clustercmd.ApplyCommand `cmd:"" help:"Check this node's edited files and apply them to all nodes." example:"quorumta apply\nquorumta apply --confirm 10m\nquorumta apply /etc/quorumta/aliases"`
	Reload configcmd.ReloadCommand `cmd:"" help:"Make only this node reload its files, and report the result." example:"quorumta reload --config quorumta.yaml"`
}

// infoCommands holds the commands that describe the program itself.
type infoCommands struct {
	Demo        demo.Command      `cmd:"" group:"Other commands:" help:"Run a temporary local cluster and verify that no mail is lost." example:"quorumta demo --chaos --for 2m"`
	Manual      cli.ManualCommand `cmd:"" group:"Other commands:" help:"Generate man pages and shell completion scripts." example:"quorumta manual /usr/local/share"`
	Schema      schemaCmd         `cmd:"" group:"Other commands:" help:"Print a JSON Schema of the configuration file, for editors."`
	Help        cli.HelpCommand   `cmd:"" group:"Other commands:" help:"Show help for a command." example:"quorumta help queue list"`
	Version     versionCmd        `cmd:"" group:"Other commands:" help:"Print the version."`
	ShowVersion kong.VersionFlag  `name:"version" help:"Print the version."`
}

// exitNagiosUnknown is the exit status of a Nagios plugin that could not make its check.
const exitNagiosUnknown = 3

func main() {
	if sendmail.IsCommandName(os.Args[0]) {
		os.Exit(sendmail.Run(os.Args))
	}
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		node.RunAsInitIfPID1()
		node.Reexec()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status := run(ctx, os.Args[1:], cli.Streams{Out: os.Stdout, Err: os.Stderr})
	stop()
	os.Exit(status)
}

// run runs one command line and returns its exit status.
func run(ctx context.Context, args []string, s cli.Streams) int {
	var c rootCommand
	c.Setup.Init.Check = checkGenerated
	s = s.WithEscaping()
	parser, err := kong.New(&c,
		kong.Name("quorumta"),
		kong.Description("A highly available SMTP relay with a replicated mail queue."),
		cli.HelpFormat(),
		kong.Vars{"version": "quorumta " + version.String()},
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration)),
		kong.Writers(s.Out, s.Err),
		kong.BindTo(ctx, (*context.Context)(nil)),
		kong.Bind(s, importcmd.Checker(checkImported), kubecmd.Checker(checkRelease)),
		kong.IgnoreFields(unusedCommandPatterns(args)...),
	)
	if err != nil {
		fmt.Fprintln(s.Err, "quorumta:", err)
		return cli.ExitFailed
	}
	k, err := parseArgs(parser, queuecmd.EscapeNegatedTerms(args))
	if err != nil {
		cli.ExplainUsage(s.Err, err)
		if slices.Contains(args, "--nagios") { // to Nagios, the usual status means CRITICAL
			fmt.Fprintln(s.Out, "QUORUMTA UNKNOWN - the command line is invalid")
			return exitNagiosUnknown
		}
		return cli.ExitUsage
	}
	if warning := ignoredFlagWarning(k, s.Binary == nil); warning != "" {
		fmt.Fprintln(s.Err, "warning:", warning)
	}
	if err := k.Run(); err != nil {
		if !errors.Is(err, cli.ErrReported) {
			fmt.Fprintln(s.Err, "quorumta:", err)
		}
		return cli.ExitStatus(err)
	}
	return cli.ExitOK
}

// unusedCommandPatterns returns patterns for kong.IgnoreFields that match every top-level command except the
// one in args. Building the flags of all commands would take a third of the startup time. It returns nil for
// help, manual and unknown commands, which need them all.
func unusedCommandPatterns(args []string) (patterns []string) {
	all := commandFields(reflect.TypeFor[rootCommand]())
	others := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return len(args) > 0 && args[0] == strings.ToLower(name)
	})
	if len(others) == len(all) || args[0] == "manual" || args[0] == "help" {
		return nil
	}
	return []string{`^rootCommand\.(` + strings.Join(others, "|") + `)$`}
}

// commandFields returns the names of the fields of t that define commands, including those in embedded
// structs.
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

type versionCmd struct{}

// Run prints the version.
func (versionCmd) Run(s cli.Streams) error {
	_, err := fmt.Fprintln(s.Out, "quorumta", version.String())
	return err
}
