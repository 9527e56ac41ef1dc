// Command bench measures a mail relay from the outside: it generates load, receives the relayed mail, and
// compares the two.
//
//	go run ./bench sink --listen 127.0.0.1:2525 --control 127.0.0.1:2580 --out sink.jsonl
//	go run ./bench load --targets 127.0.0.1:8001,127.0.0.1:8002 --for 60s --out load.jsonl
//	quorumta events --config n1/quorumta.yaml > events.jsonl
//	go run ./bench verdict --load load.jsonl --sink sink.jsonl --events events.jsonl
//
// "bench run" combines these steps. The other commands start the servers that they measure from a built
// binary, and clean up afterward. They print a table, and with --out also write JSON and plots:
//
//	deploy/build . && go build -o bench.bin ./bench
//	./bench.bin relay --binary ./quorumta --nodes 1,3 --floor --out docs/internals/performance/relay
//	./bench.bin peers --binary ./quorumta --all --kept docs/internals/performance/all.json
//	./bench.bin peers --binary ./quorumta --share 0.7 --of postfix
//	./bench.bin submit --binary ./quorumta --nodes 1,3
//	./bench.bin checked --binary ./quorumta
//
// Other MTAs and cgroups require root. Reliable results require an otherwise idle machine.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"quorumta/bench/fairness"
	"quorumta/bench/far"
	"quorumta/bench/large"
	"quorumta/bench/limits"
	"quorumta/bench/netns"
	"quorumta/bench/refusals"
	"quorumta/bench/replay"
	"quorumta/bench/soak"
)

type cli struct {
	Load    loadCmd    `cmd:"" help:"Send numbered messages to the nodes of a relay."`
	Sink    sinkCmd    `cmd:"" help:"Take mail, count it, and misbehave on request."`
	Verdict verdictCmd `cmd:"" help:"Compare what was sent with what arrived."`
	Run     runCmd     `cmd:"" help:"Sink, load and verdict in one process."`
	Faults  faultsCmd  `cmd:"" help:"Do to a cluster under load what kills clusters, and judge."`

	Fairness fairness.Command `cmd:"" help:"Whether a dead site, a slow one, or a mailing keeps other mail from going."`
	Limits   limits.Command   `cmd:"" help:"Whether a limit of the cluster holds while its leads move."`
	Soak     soak.Command     `cmd:"" help:"A steady load of mixed sizes for an hour, while nodes are killed and restarted."`
	Large    large.Command    `cmd:"" help:"Long lists, large messages, many domains after an outage, many aliases: one node, and other mail beside."`

	Zones far.Command `cmd:"" help:"What zones that are far from each other make of it that one dies or is cut off, or that their lines are bad."`

	performanceCommands
	helperCommands
}

// performanceCommands measure speed and cost.
type performanceCommands struct {
	Memory   memoryCmd   `cmd:"" help:"What a large message and idle connections cost in memory."`
	Backlog  backlogCmd  `cmd:"" help:"Queue mail for hosts that refuse or are silent, then drain."`
	Accept   acceptCmd   `cmd:"" help:"How fast clusters accept, nothing leaving them."`
	Relay    relayCmd    `cmd:"" help:"How fast clusters relay, end to end."`
	Floor    floorCmd    `cmd:"" help:"The least that a relay with our promise can do: three synced logs, no more."`
	Cost     costCmd     `cmd:"" help:"What a message costs each node: processor time, writes, syncs, network, allocations."`
	Scale    scaleCmd    `cmd:"" help:"What a message costs clusters of 1 to 9 nodes."`
	Depth    depthCmd    `cmd:"" help:"Rates of new mail beside 1,000 to 10 million queued messages."`
	Recovery recoveryCmd `cmd:"" help:"Kill with a full queue, start again: how soon is it at work?"`
	Peers    peersCmd    `cmd:"" help:"The same work for clusters and for other mail servers, in turn."`
	Far      farCmd      `cmd:"" help:"Relay with nodes that are far from each other."`
	Submit   submitCmd   `cmd:"" help:"Relay with TLS and a login for every session, and 200 rules with ten tables for every recipient, beside Postfix."`

	Checked checkedCmd `cmd:"" help:"The same with SPF, DKIM, DMARC, a milter, a signature and TLS to the next hop, beside Postfix and its helpers."`

	searchCommands
}

// searchCommands measure the response time of queries and generate the data for them.
type searchCommands struct {
	History historyCmd `cmd:"" help:"Write the backup of a cluster that has relayed millions of messages."`
	Search  searchCmd  `cmd:"" help:"How soon searches answer beside a large history and new mail."`
	View    viewCmd    `cmd:"" help:"How soon the pages of the view are there beside a full load."`

	Refusals refusals.Command `cmd:"" help:"What a million refusals cost, and how soon one of them is found."`
	Replay   replay.Command   `cmd:"" help:"How soon a day of mail is played through another configuration, and what that costs new mail."`
	Foretold replay.Foretold  `cmd:"" help:"Whether changes of the configuration do what their forecasts say."`
}

// helperCommands are hidden commands that other commands run as subprocesses.
type helperCommands struct {
	FloorNode floorNodeCmd `cmd:"" hidden:""`
	Lines     netns.Lines  `cmd:"" hidden:""`
}

// errVerdict means that the relay violated a delivery guarantee. The printed verdict has the details.
var errVerdict = errors.New("the verdict is: fail")

func main() {
	var c cli
	parser := kong.Must(&c, kong.Name("bench"), kong.Description("Load, sink and verdict for a mail relay."))
	k, err := parser.Parse(os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "bench: %v (see bench --help)\n", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	k.BindTo(ctx, (*context.Context)(nil))
	err = k.Run()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}
