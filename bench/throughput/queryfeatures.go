package throughput

import (
	"context"
	"errors"
	"path/filepath"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/measure"
	"quorumta/internal/timeutil"
)

// historyScenario queries mail that an application has sent, and that has been delivered.
func historyScenario() featureScenario {
	fill := func(ctx context.Context, r *featureRelay, n int) error {
		return errors.Join(sendBatches(0)(ctx, r, n), r.waitIdle(ctx))
	}
	return featureScenario{fill: fill, size: 1000, unit: "delivered", features: []feature{
		{via: "API", name: "MessageEvents, all pages", work: readPages("MessageEvents", jsonObject{"limit": maxBatch})},
		{via: "API", name: "MessageSearch, all pages", work: readPages("MessageSearch", jsonObject{"query": "sink.example", "limit": maxBatch})},
		{via: "API", name: "MessageCount by tag", work: readPages("MessageCount", jsonObject{"by_tag": "campaign"})},
		{via: "command", name: "search in the history", work: commandStep("search sink.example")},
		{via: "command", name: "events", work: listingStep(commandLine("events --since 1h"))},
		{via: "command", name: "events as CSV", work: listingStep(commandLine("events --since 1h --format csv"))},
		{via: "command", name: "clients", work: commandStep("clients")},
		{via: "command", name: "report", work: commandStep("report")},
		{via: "command", name: "top", work: commandStep("top")},
		webPage("search in the history", "/messages?q=sink.example"),
		webPage("search as CSV", "/messages.csv?q=sink.example"),
		webPage("application", "/app/"+featureApplication),
		webPage("clients", "/clients"),
		webPage("senders", "/senders"),
		webPage("charts", "/charts"),
		webPage("report", "/report"),
	}}
}

// queueScenario inspects and changes a queue whose delivery is suspended.
func queueScenario() featureScenario {
	backup := scriptStep("rm -f backup; " + commandLine("cluster backup backup"))
	hold := func(ctx context.Context, r *featureRelay, n int) error {
		if r.cluster == nil {
			return scriptStep("postsuper -h ALL")(ctx, r, n)
		}
		return commandStep("queue hold --all")(ctx, r, n)
	}
	return featureScenario{fill: fillQueue, size: 2000, unit: "queued", features: []feature{
		{via: "web UI", name: "login and overview", work: logIn},
		webPage("messages", "/messages"),
		webPage("search for queued mail", "/messages?q=is:open"),
		webPage("search for a sender", "/messages?q=bench.example"),
		webPage("search without a match", "/messages?q=nowhere"),
		webPage("destinations", "/sites"),
		webPage("dead letters", "/dead-letters"),
		webPage("cluster", "/cluster"),
		{via: "metrics", name: "/metrics", work: readMetrics},
		{via: "none", name: "an idle minute", work: stayIdle, postfix: stayIdle, idle: true},
		{via: "command", name: "cluster status", work: commandStep("cluster status")},
		{via: "command", name: "site list", work: commandStep("site list")},
		{via: "command", name: "queue count", work: commandStep("queue count")},
		{via: "command", name: "queue count --by domain", work: commandStep("queue count --by domain")},
		{via: "command", name: "queue list, first page", work: commandStep("queue list")},
		{via: "command", name: "queue list, all as JSON", work: listingStep(commandLine("queue list --limit 0 --json")), postfix: listingStep("postqueue -j")},
		{via: "command", name: "queue list without a match", work: commandStep("queue list --domain nowhere.example")},
		{via: "sendmail", name: "mailq", work: listingStep("mailq"), postfix: listingStep("mailq")},
		{via: "command", name: "cluster backup", work: backup},
		{
			via: "command", name: "cluster restore",
			prepare: prepareRestore(backup), work: scriptStep("quorumta cluster restore backup --config restored/n1/quorumta.yaml"),
		},
		{via: "command", name: "queue retry --all", work: commandStep("queue retry --all")},
		{via: "command", name: "queue hold --all", work: hold, postfix: hold},
		{via: "command", name: "queue release --all", prepare: hold, work: commandStep("queue release --all"), postfix: scriptStep("postsuper -H ALL")},
		{via: "command", name: "queue remove --all", work: commandStep("queue remove --all"), postfix: scriptStep("postsuper -d ALL")},
	}}
}

// queuedDomains is the number of recipient domains in the queue.
const queuedDomains = 50

// fillQueue suspends delivery and queues n messages.
func fillQueue(ctx context.Context, r *featureRelay, n int) error {
	suspend := commandLine("site suspend --sender " + featureSender)
	if r.cluster == nil {
		suspend = "postconf defer_transports=smtp queue_run_delay=1h minimal_backoff_time=1h maximal_backoff_time=1h; postfix reload"
	}
	if _, err := r.shell(ctx, suspend); err != nil {
		return err
	}
	err := r.sendSMTP(ctx, load.Options{Count: int64(n), Size: smallSize, Domains: r.domains(queuedDomains)})
	return errors.Join(err, r.waitIdle(ctx))
}

// logIn logs in to the web UI, which shows the overview.
func logIn(ctx context.Context, r *featureRelay, _ int) (err error) {
	r.browser, err = r.cluster.Nodes[0].LogIn(ctx)
	return err
}

// webPage returns the feature of one view of a page.
func webPage(name, path string) feature {
	return feature{
		via: "web UI", name: name,
		prepare: func(ctx context.Context, r *featureRelay, size int) error {
			if r.browser != nil {
				return nil
			}
			return logIn(ctx, r, size)
		},
		work: func(ctx context.Context, r *featureRelay, _ int) error {
			_, err := r.browser.Get(ctx, path)
			return err
		},
	}
}

// readMetrics reads the metrics of the first node.
func readMetrics(ctx context.Context, r *featureRelay, _ int) error {
	_, err := measure.ReadMetrics(ctx, r.cluster.Nodes[0].Metrics)
	return err
}

// stayIdle does nothing for the configured time.
func stayIdle(ctx context.Context, r *featureRelay, _ int) error {
	timeutil.Sleep(ctx, r.o.Idle)
	return ctx.Err()
}

// prepareRestore returns a step that runs backup, and configures a node in the directory "restored".
func prepareRestore(backup featureStep) featureStep {
	return func(ctx context.Context, r *featureRelay, size int) error {
		c, err := harness.NewCluster(ctx, harness.ClusterOptions{
			Binary: r.o.Cluster.Binary, Dir: filepath.Join(r.dir, "restored"), Nodes: 1, Trust: harness.LoopbackNetwork, Smarthost: r.hop.Address(),
		})
		if err != nil {
			return err
		}
		r.cleanups = append(r.cleanups, c.Close)
		return backup(ctx, r, size)
	}
}
