package rejoincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/queuecmd"
	"quorumta/node/setup"
)

// importThroughMember imports the old mail while the admitted node is not running.
func (r *rejoining) importThroughMember(ctx context.Context, a *setup.Admission) error {
	client, closeClient, err := r.plan.DialRelay(ctx, a)
	if err != nil {
		return unfinishedError(err)
	}
	defer closeClient()
	return r.importOldMail(ctx, client)
}

// importLocally imports the old mail through the running node.
func (r *rejoining) importLocally(ctx context.Context) error {
	client, err := (&cli.Target{Config: r.Config}).Dial()
	if err != nil {
		return unfinishedError(err)
	}
	defer client.Close()
	return r.importOldMail(ctx, client)
}

// importOldMail imports the node's old data directories together, except those that the cluster has imported before.
func (r *rejoining) importOldMail(ctx context.Context, client *api.Client) error {
	dirs, sources, err := r.findSources()
	if err != nil {
		return unfinishedError(err)
	}
	if len(sources) > 0 && r.plan.Restricted {
		fmt.Fprintln(r.streams.Err, "nothing was imported, because with encryption on, a witness has no access to mail")
	}
	if len(sources) == 0 || r.plan.Restricted {
		return setup.FinishImport(r.file)
	}
	o := mailimport.Options{Cluster: client, By: cli.CurrentUser(), RecordCompleted: true}
	results, err := queuecmd.Import(ctx, r.streams, sources, o, r.JSON)
	r.result.Directories = results
	if err != nil {
		return unfinishedError(err)
	}
	for _, dir := range dirs {
		isIncomplete := func(x *mailimport.Result) bool { return !x.IsComplete() && strings.HasPrefix(x.Directory+"/", dir+"/") }
		if slices.ContainsFunc(results, isIncomplete) {
			fmt.Fprintf(r.streams.Err, "warning: some of %s could not be imported, and may be mail that no other disk has; keep that directory\n", dir)
		} else if err := setup.MarkImported(dir, r.result.Cluster); err != nil {
			fmt.Fprintf(r.streams.Err, "warning: the next rejoin will import %s again: %v\n", dir, err)
		}
	}
	// Unreadable data is expected on a damaged disk, and is no failure unless the cluster is known to lack a message.
	if slices.ContainsFunc(results, func(x *mailimport.Result) bool { return len(x.Incomplete) > 0 }) {
		err = errors.New("the node has rejoined, but some of its messages could not be imported; another node's disk may have intact copies")
	}
	return errors.Join(err, setup.FinishImport(r.file))
}

// findSources returns the old data directories that the cluster has yet to import, and their parts that can hold mail.
func (r *rejoining) findSources() (dirs, sources []string, err error) {
	dirs, err = setup.OldDataDirs(r.file)
	if err != nil {
		return nil, nil, err
	}
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { return setup.IsImported(dir, r.result.Cluster) })
	for _, dir := range dirs {
		found, err := mailimport.Sources(dir)
		if err != nil {
			return nil, nil, err
		}
		sources = append(sources, found...)
	}
	return dirs, sources, nil
}

// unfinishedError returns the error for an import that has to be repeated.
func unfinishedError(err error) error {
	return fmt.Errorf("the import of the old mail did not finish: %w; repeat the command before you release restored mail", err)
}

// hasRestoredMail reports whether an import has added or changed restored mail.
func hasRestoredMail(results []*mailimport.Result) bool {
	return slices.ContainsFunc(results, func(x *mailimport.Result) bool { return len(x.Imported)+len(x.Updated) > 0 })
}
