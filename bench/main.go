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
	"quorumta/bench/faults"
	"quorumta/bench/inject"
	"quorumta/bench/scale"
)

type cli struct {
	Load    loadCmd    `cmd:"" help:"Send numbered messages to the nodes of a relay."`
	Sink    sinkCmd    `cmd:"" help:"Receive and count mail, and simulate failures on request."`
	Verdict verdictCmd `cmd:"" help:"Compare the mail that was sent with the mail that arrived."`
	Run     runCmd     `cmd:"" help:"Run the sink, the load and the verdict in one process."`
	Faults  faultsCmd  `cmd:"" help:"Inject faults into a cluster under load and check the result."`

	Fairness fairness.Command       `cmd:"" help:"Check that a dead destination, a slow destination, a bulk mailing or another application does not delay other mail."`
	Limits   fairness.LimitsCommand `cmd:"" help:"Check that cluster-wide limits hold during leadership transfers."`
	Soak     soakCmd                `cmd:"" help:"Send a steady load of mixed sizes for an hour while nodes are killed and restarted, or check for leaks without restarts."`
	Large    scale.LargeCommand     `cmd:"" help:"Test one node with long lists, large messages, many domains after an outage and many aliases, alongside other mail."`

	Availability availabilityCmd `cmd:"" help:"Compare refused and lost mail with a Postfix pair during failures, both behind keepalived."`

	Zones faults.ZonesCommand `cmd:"" help:"Test distant zones while one fails or is partitioned, or while their links are degraded."`

	// These commands measure speed and cost.
	Memory  memoryCmd  `cmd:"" help:"Measure the memory used by a large message and by idle connections."`
	Backlog backlogCmd `cmd:"" help:"Queue mail for hosts that refuse connections or do not respond, then drain the queue."`
	Relay   relayCmd   `cmd:"" help:"Measure end-to-end relay throughput."`
	Cost    costCmd    `cmd:"" help:"Measure the cost of a message on each node (CPU time, writes, syncs, network traffic and allocations), or that of every feature."`
	Scale   scaleCmd   `cmd:"" help:"Measure the cost of a message in clusters of 3 to 15 nodes."`
	Depth   depthCmd   `cmd:"" help:"Measure the throughput of new mail with 1,000 to 10 million queued messages."`
	Peers   peersCmd   `cmd:"" help:"Run the same workloads alternately on quorumta clusters and on other mail servers."`
	WAN     wanCmd     `cmd:"" help:"Measure relay throughput with high latency between nodes." name:"far"`
	Submit  submitCmd  `cmd:"" help:"Compare with Postfix, with TLS and authentication for every session, and 200 rules with ten tables for every recipient."`

	FullPolicy  fullPolicyCmd  `cmd:"" help:"Run the submit workload with SPF, DKIM, DMARC, a milter, signing and outbound TLS, compared with Postfix and its filters." name:"checked"`
	HopBehavior hopBehaviorCmd `cmd:"" help:"Compare with a default and a tuned Postfix for next hops that scan slowly, limit connections or messages, or greylist." name:"habits"`

	// These commands measure the response time of queries and generate the data for them.
	History historyCmd `cmd:"" help:"Generate the backup of a cluster that has relayed millions of messages."`
	Search  searchCmd  `cmd:"" help:"Measure search latency with a large history, while new mail arrives."`
	WebUI   webUICmd   `cmd:"" help:"Measure web UI response times under full load." name:"view"`

	HistorySize historySizeCmd `cmd:"" help:"Measure the disk space that a message takes in the history and the search index."`

	Rejections      scale.RejectionsCommand      `cmd:"" help:"Measure the cost of a million rejections, and the time to find one of them." name:"refusals"`
	Replay          scale.ReplayCommand          `cmd:"" help:"Measure the time to replay a day of traffic against another configuration, and the effect on new mail."`
	PreviewAccuracy scale.PreviewAccuracyCommand `cmd:"" help:"Check that configuration changes have the effects that their impact previews predict." name:"foretold"`

	// These commands are hidden. Other commands run them as subprocesses.
	BaselineNode baselineNodeCmd      `cmd:"" hidden:"" name:"floor-node"`
	Shaper       inject.ShaperCommand `cmd:"" hidden:"" name:"lines"`
}

// errVerdict means that the relay violated a delivery guarantee. The printed verdict has the details.
var errVerdict = errors.New("the verdict is FAIL")

func main() {
	var c cli
	parser := kong.Must(&c, kong.Name("bench"), kong.Description("Benchmarks and fault tests for a mail relay."))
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
