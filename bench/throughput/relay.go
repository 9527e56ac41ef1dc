package throughput

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// featureRelay is a cluster or a Postfix whose features are measured, with its next hop. Clients use its first node.
type featureRelay struct {
	o       FeatureOptions
	dir     string
	subject harness.Subject
	// cluster is nil for Postfix.
	cluster *harness.ClusterSubject
	hop     *sink.Sink
	// cleanups run in reverse order.
	cleanups []func()

	// env holds the variables that let commands find the relay.
	env []string
	// apiAddress and apiKey give access to the HTTP API.
	apiAddress, apiKey string
	apiClient          *http.Client
	browser            *harness.Browser
	// baseConfig is the first node's configuration at its start.
	baseConfig []byte

	random *rand.Rand
	// idleShare is the share of a core that the idle relay uses.
	idleShare float64
	// commandCPU is the CPU time of the commands of the current measurement.
	commandCPU time.Duration
}

// name labels the relay in messages.
func (r *featureRelay) name() string {
	if r.subject != nil && r.cluster == nil {
		return "postfix"
	}
	return "quorumta"
}

// start starts the next hop and the relay, measures its idle use, and calls fill if it is not nil.
func (r *featureRelay) start(ctx context.Context, postfix bool, fill featureStep, size int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, featureTimeout)
	defer cancel()
	r.random = rand.New(rand.NewPCG(r.o.Seed, 0))
	r.dir, err = os.MkdirTemp(r.o.Dir, "")
	if err != nil {
		return err
	}
	r.cleanups = append(r.cleanups, func() { _ = os.RemoveAll(r.dir) })
	if err := os.Chmod(r.dir, 0o755); err != nil { // Postfix runs as another user
		return err
	}
	r.hop, err = sink.Listen(sink.Options{Listen: "127.0.0.1:0"})
	if err != nil {
		return err
	}
	hopCtx, stopHop := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan error)
	go func() { stopped <- r.hop.Run(hopCtx) }()
	r.cleanups = append(r.cleanups, func() { <-stopped }, stopHop)
	if postfix {
		err = r.createPostfix()
	} else {
		err = r.createCluster(ctx)
	}
	if err != nil {
		return err
	}
	r.cleanups = append(r.cleanups, func() { _ = r.subject.Stop() })
	if err := r.subject.Start(ctx); err != nil {
		return err
	}
	if !postfix && r.o.Idle > 0 {
		r.idleShare, err = r.cpuShare(ctx, r.o.Idle)
		if err != nil {
			return err
		}
	}
	if fill == nil {
		return nil
	}
	return fill(ctx, r, size)
}

// createPostfix configures Postfix.
func (r *featureRelay) createPostfix() (err error) {
	r.env = []string{"MAIL_CONFIG=" + filepath.Join(r.dir, "etc"), "PATH=/usr/sbin:/usr/bin:/bin"}
	r.subject, err = r.o.Postfix.New(harness.SubjectEnv{Dir: r.dir, Hop: r.hop.Address()})
	return err
}

// createCluster configures a cluster with all its interfaces, and links its commands into the relay's directory. It
// also creates an API key and the client configuration, and stores the cluster in r without starting it.
func (r *featureRelay) createCluster(ctx context.Context) error {
	o := r.o.Cluster
	binary, err := filepath.Abs(o.Binary)
	if err != nil {
		return err
	}
	client := filepath.Join(filepath.Dir(binary), "quorumta-client")
	if _, err := os.Stat(client); err != nil {
		r.o.Logf("there is no " + client + ", so the binary serves as sendmail and mailq, which makes their start slower")
		client = binary
	}
	for name, target := range map[string]string{"quorumta": binary, "sendmail": client, "mailq": client} {
		if err := os.Symlink(target, filepath.Join(r.dir, name)); err != nil {
			return err
		}
	}
	keys := filepath.Join(r.dir, "api-keys")
	printed, err := exec.CommandContext(ctx, binary, "api", "key", featureApplication, "--add", keys, "--json").Output()
	if err != nil {
		return fmt.Errorf("create an API key: %w", err)
	}
	var created struct {
		Key string `json:"Key"`
	}
	if err := json.Unmarshal(printed, &created); err != nil {
		return err
	}
	r.apiKey = created.Key
	r.apiClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: featureSessions}}
	r.cleanups = append(r.cleanups, r.apiClient.CloseIdleConnections)
	r.apiAddress, err = harness.FreeAddress()
	if err != nil {
		return err
	}
	o.Edit = func(node string, config []byte) []byte {
		config = bytes.Replace(config, []byte("\nlisteners:\n"), []byte("\nlisteners:\n  - {name: local, address: ./sendmail.sock, submission: {}}\n"), 1)
		config = firstRules(config, []byte("    - {name: local, if: client.listener == \"local\", do: accept}\n"))
		config = bytes.Replace(config, []byte("message: 50MB"), fmt.Appendf(nil, "message: %.0fMB", 50*max(1, r.o.Scale)), 1)
		config = harness.AddSettings(harness.EnableWebUI(config), "admin.queue: queue.sock")
		if node == "n1" {
			config = fmt.Appendf(config, "api: {listen: %q, keys: %q, tls: off}\n", r.apiAddress, keys)
		}
		if edit := r.o.Cluster.Edit; edit != nil {
			return edit(node, config)
		}
		return config
	}
	cluster, err := harness.NewClusterSubject(harness.SubjectEnv{Dir: filepath.Join(r.dir, "c"), Hop: r.hop.Address()}, o)
	if err != nil {
		return err
	}
	r.subject = cluster
	r.cluster = cluster
	r.cleanups = append(r.cleanups, cluster.Close)
	config := cluster.Nodes[0].Config
	clientConfig := filepath.Join(r.dir, "client.yaml")
	r.env = []string{"QUORUMTA_CONFIG=" + config, "QUORUMTA_CLIENT=" + clientConfig, "PATH=" + r.dir + ":" + os.Getenv("PATH")}
	r.baseConfig, err = os.ReadFile(config)
	return errors.Join(err, os.WriteFile(clientConfig, fmt.Appendf(nil, "drop: %q\n", filepath.Join(r.dir, "drop")), 0o644))
}

// close stops everything that start has started.
func (r *featureRelay) close() {
	for _, v := range slices.Backward(r.cleanups) {
		v()
	}
}

// measure returns the cost of a feature, including the background work that follows it.
func (r *featureRelay) measure(ctx context.Context, f feature, size int) (*FeatureCost, error) {
	ctx, cancel := context.WithTimeout(ctx, featureTimeout)
	defer cancel()
	if f.prepare != nil {
		if err := errors.Join(f.prepare(ctx, r, size), r.waitIdle(ctx)); err != nil {
			return nil, err
		}
	}
	var nodes []*harness.Node
	if r.cluster != nil {
		nodes = r.cluster.Nodes
	}
	for _, n := range nodes {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0); err != nil {
			return nil, fmt.Errorf("reset the peak memory of %s: %w", n.Name, err)
		}
	}
	r.commandCPU = 0
	start := time.Now()
	before, err := harness.TotalUsage(r.subject)
	if err != nil {
		return nil, err
	}
	err = f.work(ctx, r, size)
	if err == nil && !f.idle {
		err = r.waitIdle(ctx)
	}
	if err != nil {
		return nil, err
	}
	after, err := harness.TotalUsage(r.subject)
	if err != nil {
		return nil, err
	}
	cost := &FeatureCost{Server: after.Since(before).CPU, Commands: r.commandCPU}
	if f.idle {
		cost.Server = time.Duration(float64(cost.Server) * float64(time.Minute) / float64(time.Since(start)))
	} else {
		cost.Server = max(0, cost.Server-time.Duration(r.idleShare*float64(time.Since(start))))
	}
	for _, n := range nodes {
		_, peak, err := n.Memory()
		if err != nil {
			return nil, err
		}
		cost.Memory = max(cost.Memory, peak)
	}
	return cost, nil
}

// cpuShare returns the share of a core that the relay uses during the next interval.
func (r *featureRelay) cpuShare(ctx context.Context, interval time.Duration) (float64, error) {
	before, err := harness.TotalUsage(r.subject)
	if err != nil {
		return 0, err
	}
	if !timeutil.Sleep(ctx, interval) {
		return 0, ctx.Err()
	}
	after, err := harness.TotalUsage(r.subject)
	return float64(after.Since(before).CPU) / float64(interval), err
}

// A relay counts as idle once it uses at most busyShare of a core beyond its idle use for quietInterval. Work that
// goes on for longer than maxQuietWait is periodic.
const (
	busyShare     = 0.1
	quietInterval = 150 * time.Millisecond
	maxQuietWait  = time.Minute
)

// waitIdle waits until the relay's background work has ended.
func (r *featureRelay) waitIdle(ctx context.Context) error {
	for start := time.Now(); time.Since(start) < maxQuietWait; {
		share, err := r.cpuShare(ctx, quietInterval)
		if err != nil || share <= r.idleShare+busyShare {
			return err
		}
	}
	return nil
}

// shell runs a script in the relay's directory, adds its CPU time to the measurement, and returns its output. The
// commands sendmail and mailq are those of the relay.
func (r *featureRelay) shell(ctx context.Context, script string) (string, error) {
	args := []string{"sh", "-ec", `cd "$0"; ` + script, r.dir}
	if r.cluster == nil { // Postfix is installed in the mount namespace of its processes
		pids := r.subject.Groups()[0].PIDs()
		if len(pids) == 0 {
			return "", errors.New("the relay has exited")
		}
		args = append([]string{"nsenter", "--mount", "--target", strconv.Itoa(pids[0])}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), r.env...)
	cmd.WaitDelay = time.Second
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %.500s", script, err, stderr.String())
	}
	r.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return string(out), nil
}

// scriptStep returns a step that runs a shell script.
func scriptStep(text string) featureStep {
	return func(ctx context.Context, r *featureRelay, _ int) error {
		_, err := r.shell(ctx, text)
		return err
	}
}

// commandStep returns a step that runs a quorumta command on the first node.
func commandStep(args string) featureStep { return scriptStep(commandLine(args)) }

// commandLine returns the shell command that runs quorumta on the first node.
func commandLine(args string) string { return "quorumta " + args + ` --config "$QUORUMTA_CONFIG"` }

// listingStep returns a step that runs a shell script, whose output must name the sender of every message.
func listingStep(text string) featureStep {
	return func(ctx context.Context, r *featureRelay, messages int) error {
		out, err := r.shell(ctx, text)
		if n := strings.Count(out, featureSender); err == nil && n < messages {
			return fmt.Errorf("%s lists %d of %d messages", text, n, messages)
		}
		return err
	}
}

// deliver calls send and waits until the next hop has received mail for the given number of further recipients.
func (r *featureRelay) deliver(ctx context.Context, recipients int, send func() error) error {
	want := r.hop.Stats().Recipients + int64(recipients)
	if err := send(); err != nil {
		return err
	}
	return harness.WaitFor(ctx, "the mail to arrive", 20*time.Millisecond, func() (bool, error) {
		return r.hop.Stats().Recipients >= want, nil
	})
}
