// Package rejoincmd implements "quorumta cluster rejoin", which rebuilds the local node from the other members and
// imports its old mail.
//
// The command changes nothing until a member has confirmed that the others have a quorum, and moves the data only after
// the cluster has admitted the node. Every step can be repeated, so an interrupted command simply starts again.
package rejoincmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/cluster/identity"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/formatversion"
	"quorumta/internal/timeutil"
	"quorumta/internal/version"
	"quorumta/node/recovery"
	"quorumta/node/rollout"
	"quorumta/node/setup"
)

// planRetryDelay separates the checks while the other nodes have no quorum.
const planRetryDelay = time.Second

// Command holds the flags of the command.
type Command struct {
	Config             string        `help:"Configuration file of the local node." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Token              string        `help:"Join token from \"quorumta cluster token\", or - to read it from standard input. It is needed only if the cluster does not accept the node's certificate." placeholder:"TOKEN"`
	Join               string        `help:"Cluster address of a running member. Default: the members that the node knows." placeholder:"HOST:PORT"`
	Wait               time.Duration `help:"Maximum time to wait for the other nodes to have a quorum, and then to admit this one." default:"15s"`
	IgnoreMissingFiles bool          `help:"Rejoin even if this machine lacks keys, tables or other files that the configuration needs."`
	JSON               bool          `help:"Print the output as JSON." name:"json"`
}

// Help implements kong.HelpProvider.
func (*Command) Help() string {
	return "The command stops the node, moves its data aside, joins with the node's own settings, and imports the old mail in the state restored. " +
		"It then starts the service; without systemd, start the node yourself. " +
		"It changes nothing unless the other nodes have a quorum without this one. It deletes nothing, and can be repeated after an interruption."
}

// result is the JSON output of the command.
type result struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"`
	// Members is omitted if the command only had to finish the import.
	Members map[string]string `json:"members,omitempty"`
	// OldData is the directory to which the data was moved.
	OldData     string               `json:"old_data,omitempty"`
	Directories []*mailimport.Result `json:"directories"`
	// Running is false if the administrator has to start the node.
	Running bool `json:"running"`
	cli.ChangeResult
}

// rejoining is one run of the command.
type rejoining struct {
	*Command
	streams cli.Streams
	file    *config.File
	process *nodeProcess
	plan    *setup.RejoinPlan
	result  result
}

// Run rejoins the node.
func (c *Command) Run(ctx context.Context, s cli.Streams) error {
	o, err := c.options(ctx, s)
	if err != nil {
		return err
	}
	unlock, err := lockCommand(o.File)
	if err != nil {
		return err
	}
	defer unlock()
	r := &rejoining{Command: c, streams: s, file: o.File}
	r.process, err = findProcess(o.File, s.Err)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := r.awaitPlan(ctx, o); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	r.result = result{Node: o.File.Node, Cluster: r.plan.Cluster, Directories: []*mailimport.Result{}, ChangeResult: cli.ResultIfChanged(true)}
	if r.lacksOnlyImport() {
		fmt.Fprintf(s.Err, "%s has already rejoined; finishing the import of its old mail\n", o.File.Node)
		r.result.Running = true
		return r.report(r.importLocally(ctx))
	}
	a, err := r.replaceNode(ctx)
	if err != nil {
		return err
	}
	return r.report(r.importAndStart(ctx, a))
}

// options checks the flags and the node's files.
func (c *Command) options(ctx context.Context, s cli.Streams) (o setup.RejoinOptions, err error) {
	o = setup.RejoinOptions{Through: c.Join, Version: version.String(), FormatVersion: formatversion.Newest, RequireFiles: !c.IgnoreMissingFiles}
	if _, _, err := net.SplitHostPort(c.Join); c.Join != "" && err != nil {
		return o, cli.UsageError{Text: fmt.Sprintf("--join %s: expected HOST:PORT, the cluster port of a running member (7900 by default)", c.Join)}
	}
	o.Token, err = c.joinToken(ctx, s)
	if err != nil {
		return o, err
	}
	o.File, err = setup.LoadWithoutPushedFiles(c.Config)
	if err != nil {
		return o, err
	}
	if owner := identity.StoredName(o.File.DataDir); owner != "" && owner != o.File.Node {
		return o, fmt.Errorf("nothing was changed: %s belongs to node %s, but this node is %s; mount the right disk, or give each node its own data directory", o.File.DataDir, owner, o.File.Node)
	}
	former, _ := recovery.ReadFormerCluster(o.File.DataDir) // a damaged disk must not prevent a rejoin
	o.Replaced = former.ID
	if o.RequireFiles {
		err = setup.MissingFilesError(o.File.Path(), rollout.AbsentFiles(o.File))
	}
	return o, err
}

// joinToken returns the token from --token or standard input, or nil if the flag is not set.
func (c *Command) joinToken(ctx context.Context, s cli.Streams) (_ *api.JoinToken, err error) {
	text := c.Token
	if text == "" {
		return nil, nil
	}
	if text == "-" {
		text, err = cli.ReadSecret(ctx, s.Err, "Join token (from quorumta cluster token)")
		if err != nil {
			return nil, err
		}
	}
	t, err := api.ParseJoinToken(text)
	if err != nil {
		return nil, cli.UsageError{Text: "--token: " + err.Error()}
	}
	return &t, nil
}

// awaitPlan sets r.plan once nothing prevents the node from rejoining. A member may just be starting, electing a leader
// or catching up.
func (r *rejoining) awaitPlan(ctx context.Context, o setup.RejoinOptions) (err error) {
	deadline := time.Now().Add(r.Wait)
	for isFirst := true; ; isFirst = false {
		r.plan, err = o.Plan(ctx)
		if err == nil && (r.plan.Obstacle == nil || r.lacksOnlyImport()) {
			return nil
		}
		if err == nil {
			err = r.plan.Obstacle
		} else if !errors.Is(err, setup.ErrNoResponse) {
			return err
		}
		if time.Now().After(deadline) {
			return err
		}
		if isFirst {
			fmt.Fprintf(r.streams.Err, "waiting up to %s for the other nodes\n", r.Wait)
		}
		if !timeutil.Sleep(ctx, planRetryDelay) {
			return err
		}
	}
}

// lacksOnlyImport reports whether the node is running with the new data of an interrupted run.
func (r *rejoining) lacksOnlyImport() bool {
	return r.process.wasRunning && setup.IsImportPending(r.file, r.plan.Cluster)
}

// replaceNode stops the node, has the cluster admit its new incarnation, and moves the old data aside.
func (r *rejoining) replaceNode(ctx context.Context) (*setup.Admission, error) {
	release, err := r.process.stop(ctx)
	if err != nil {
		return nil, fmt.Errorf("the node's data is unchanged: %w", err)
	}
	a, err := r.plan.Admit(ctx, r.Wait)
	if err != nil {
		release()
		return nil, errors.Join(fmt.Errorf("the node's data is unchanged, because the cluster has not admitted it: %w", err), r.process.undoStop(ctx))
	}
	defer release()
	r.result.Cluster = a.Cluster
	r.result.Members = a.Members
	r.result.OldData, err = r.plan.ReplaceData(a)
	if err != nil {
		return nil, fmt.Errorf("%w; correct the cause and repeat the command before you start the node", err)
	}
	fmt.Fprintf(r.streams.Err, "%s is a member of cluster %s now; it has %d members\n", a.Node, a.Cluster, len(a.Members))
	if r.result.OldData != "" {
		fmt.Fprintf(r.streams.Err, "moved the old data to %s\n", r.result.OldData)
	}
	cli.WarnAfterJoin(r.streams.Err, a)
	return a, nil
}

// importAndStart imports the old mail and starts the service, even if the import fails.
func (r *rejoining) importAndStart(ctx context.Context, a *setup.Admission) error {
	canRelay := r.plan.Relay != ""
	var importErr error
	if canRelay {
		importErr = r.importThroughMember(ctx, a)
	}
	if r.process.isService {
		if err := r.process.start(ctx); err != nil {
			return errors.Join(importErr, err)
		}
		r.result.Running = true
	}
	switch {
	case canRelay:
		return importErr
	case r.result.Running:
		return r.importLocally(ctx)
	}
	return errors.New("the old mail has not been imported yet, because only a witness has answered; start the node, then repeat the command")
}

// report prints the result and the next steps, and returns err.
func (r *rejoining) report(err error) error {
	s := r.streams
	if hasRestoredMail(r.result.Directories) {
		fmt.Fprintln(s.Err, "once every node that still has its disk has rejoined, review the old mail with quorumta queue list --state restored, then run quorumta queue release --restored")
	}
	if r.JSON {
		return errors.Join(err, cli.PrintJSON(s.Out, r.result))
	}
	if r.result.Running {
		fmt.Fprintf(s.Out, "%s has rejoined and is running; check it with quorumta cluster status\n", r.result.Node)
	} else {
		fmt.Fprintf(s.Out, "%s has rejoined, but is NOT RUNNING; start it as usual, or with: quorumta serve --config %s\n", r.result.Node, r.file.Path())
	}
	return err
}
