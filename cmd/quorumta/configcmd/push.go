package configcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/mail"
)

const (
	// settleTimeout is how long a command waits for a cluster that is starting or applying a push.
	settleTimeout = 15 * time.Second
	settlePause   = 200 * time.Millisecond
	// peerTimeout is how long it waits for a node that has just started to hear from the others.
	peerTimeout = 4 * time.Second
)

// editPolicy says what a command does if another node has edited settings.
type editPolicy int

const (
	refuseEdits editPolicy = iota
	// replaceEdits proceeds if that node will save them, because a revocation must not wait.
	replaceEdits
)

// awaitSettled returns the cluster's status once the configuration of the local node f is a safe basis for a change.
func awaitSettled(ctx context.Context, client *api.Client, f *config.File, policy editPolicy) (*api.Status, error) {
	for start := time.Now(); ; {
		status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
		if err != nil && f.PushedFiles == "" {
			err = fmt.Errorf("%w; to change only the files, use --dir %s", err, filepath.Dir(f.Path()))
		}
		if err != nil {
			return nil, err
		}
		if err := findObstacle(f, status); err != nil {
			return nil, fmt.Errorf("nothing was changed, because %w", err)
		}
		err = checkSettled(ctx, client, f, status, policy)
		if err == nil && !awaitsPeers(status, start) {
			return status, nil
		}
		if time.Since(start) > settleTimeout {
			return nil, fmt.Errorf("nothing was changed, because %w", err)
		}
		select {
		case <-time.After(settlePause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// awaitsPeers reports whether a command that has been waiting since start should give the node more time to hear from
// enough full nodes to store the files of a push. A node that has just started can know the leader before that.
func awaitsPeers(status *api.Status, start time.Time) bool {
	if !status.Starting || time.Since(start) > peerTimeout {
		return false
	}
	alive := 0
	full := 0
	for _, n := range status.Nodes {
		if n.Witness {
			continue
		}
		full++
		if n.Alive {
			alive++
		}
	}
	return 2*alive <= full
}

// findObstacle returns an error if a push would be refused, or would override a decision of the administrator.
func findObstacle(f *config.File, status *api.Status) error {
	if status.ManagedByFiles() {
		return errors.New("the nodes are managed by their files (cluster.managed_by: files); use --dir with the directory that you deploy")
	}
	if u := status.Unconfirmed; u != nil && u.RollbackReason == "" {
		return fmt.Errorf("configuration %d awaits confirmation; first run quorumta cluster config confirm or quorumta cluster config rollback", u.Number)
	}
	// A push would overwrite the other nodes' versions of a file that differs between nodes.
	for i := 0; status.Drift != nil && i < len(status.Drift.Files); i++ {
		d := status.Drift.Files[i]
		if len(d.Differing) > 0 && slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool {
			return n.IsPushable() && !n.Pushed && !n.NodeSpecific && strings.HasPrefix(d.File, n.ConfiguredPath)
		}) {
			return fmt.Errorf("%s; on the node with the right version, run quorumta apply", d.Text())
		}
	}
	return nil
}

// checkSettled returns an error unless all responding nodes run the same configuration, and that is both the newest
// and the one in their files. A push would otherwise discard a change, or apply an unfinished one. policy can exempt
// other nodes.
func checkSettled(ctx context.Context, client *api.Client, f *config.File, status *api.Status, policy editPolicy) error {
	if isStandalone(f, status) && status.Nodes[0].Configuration != nil {
		return nil
	}
	if status.Control.Leader == "" {
		return api.ErrNoQuorum
	}
	const advice = "on the node with the right version, run quorumta apply"
	digest := ""
	if status.FollowsPush(api.LocalStatus{}) {
		digest = status.Configurations[len(status.Configurations)-1].Digest
	}
	replacesPeerEdits := policy == replaceEdits && digest != ""
	for _, n := range status.Nodes {
		c := n.Configuration
		if c == nil || !n.Alive || n.Witness {
			continue
		}
		if replacesPeerEdits && isEditedPeer(f, n, digest) {
			continue
		}
		if c.ReloadPending {
			return fmt.Errorf("the configuration file of %s has changes that are not applied yet; undo them or, %s", n.Name, advice)
		}
		if digest != "" && c.Digest != digest {
			return fmt.Errorf("%s runs a different configuration than the rest of the cluster; %s", n.Name, advice)
		}
		digest = c.Digest
	}
	return nil
}

// isEditedPeer reports whether n is a full node other than that of f, and has edited its settings, with or without a
// reload. digest is that of the cluster's configuration.
func isEditedPeer(f *config.File, n api.Node, digest string) bool {
	c := n.Configuration
	if c == nil || !n.Alive || n.Witness || f.Node == "" || n.Name == f.Node {
		return false
	}
	return c.ReloadPending || (c.Digest != digest && len(c.Unapplied) > 0)
}

// push applies the draft to all nodes. The cluster rejects it if there has been another push since d.status.
func (d *draft) push(ctx context.Context, w io.Writer) error {
	for _, n := range d.status.Nodes {
		for name := range d.secrets {
			if n.Configuration != nil && slices.Contains(n.Configuration.Unapplied, name) {
				return fmt.Errorf("nothing was changed, because %s has been edited on %s; first run quorumta apply or quorumta apply --discard there", name, n.Name)
			}
		}
	}
	var newest api.StoredConfiguration
	if all := d.status.Configurations; len(all) > 0 {
		newest = all[len(all)-1]
	}
	after := newest.Number
	if old := d.unversionedFiles(); len(old) > 0 { // the nodes would take the old content for an edit
		base, err := d.send(ctx, old, after)
		if err == nil {
			err = reportPush(io.Discard, base)
		}
		if err != nil {
			return fmt.Errorf("cannot store the current files, which must precede the change: %w", err)
		}
		after = base.Pushed.Number
	}
	done, err := d.send(ctx, d.secrets, after)
	if err != nil {
		return err
	}
	if err := reportPush(w, done); err != nil {
		return err
	}
	for _, n := range d.status.Nodes {
		if d.status.FollowsPush(api.LocalStatus{}) && isEditedPeer(d.file, n, newest.Digest) {
			fmt.Fprintf(w, "%s had unapplied edits; those of cluster-wide settings were replaced, and saved in its directory %s\n", n.Name, store.SavedEditsDir)
		}
	}
	return nil
}

// unversionedFiles returns the current content of the files that the draft changes and that no version contains yet.
func (d *draft) unversionedFiles() map[string][]byte {
	old := map[string][]byte{}
	for name := range d.secrets {
		if content, err := d.root.ReadFile(name); err == nil && d.file.PushedFiles == "" {
			old[name] = content
		}
	}
	return old
}

// send pushes the draft's text with these changed files, as the successor of the configuration with the number after.
func (d *draft) send(ctx context.Context, changed map[string][]byte, after uint64) (*api.PushResponse, error) {
	_, shared, err := config.SplitText(nil, d.text)
	if err != nil {
		return nil, err
	}
	dir, err := store.OpenEditedDirectory(d.file.Path(), d.text, changed)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed, because the node's configuration cannot be pushed: %w", err)
	}
	defer func() { _ = dir.Close() }()
	id, err := Upload(ctx, d.client, dir)
	if err != nil {
		return nil, err
	}
	return d.client.Call(ctx, api.ProcConfigurationPush, api.PushRequest{
		Text: store.WithFileSetID(string(shared.Text), id), By: cli.CurrentUser(), ExpectedNumber: &after, Interactive: true,
	})
}

// reportPush names the nodes that run a pushed configuration, and returns an error unless all responding ones do.
func reportPush(w io.Writer, response *api.PushResponse) error {
	var active, problems []string
	for _, n := range response.Nodes {
		switch {
		case n.Active:
			active = append(active, n.Name)
			if n.Error != "" {
				fmt.Fprintln(w, n.Name+":", mail.Printable(n.Error))
			}
		case n.Down && response.Pushed.Number != 0:
			fmt.Fprintln(w, n.Name, "is not responding; it will apply the change when it returns")
		case n.Invalid, n.StopsMail != "", response.Pushed.Number != 0:
			problems = append(problems, strings.TrimSpace(n.Name+": "+strings.Join(append(n.Output, n.Error), "\n  ")))
		}
	}
	switch {
	case response.Pushed.Number == 0:
		return fmt.Errorf("nothing was changed, because the cluster rejected the new configuration:\n%s", strings.Join(problems, "\n"))
	case response.ReplacedBy != nil:
		return fmt.Errorf("the change was stored as configuration %d, but configuration %d has already replaced it; check whether that still has the change",
			response.Pushed.Number, response.ReplacedBy.Number)
	case len(problems) > 0:
		return fmt.Errorf("the change was stored as configuration %d, but some nodes have not applied it yet; see quorumta cluster status:\n%s",
			response.Pushed.Number, strings.Join(problems, "\n"))
	}
	_, err := fmt.Fprintf(w, "pushed configuration %d to %s\n", response.Pushed.Number, strings.Join(active, ", "))
	return err
}

// Upload sends the files that the node does not have yet, and returns the ID of the set.
func Upload(ctx context.Context, client *api.Client, dir *store.Directory) (id string, err error) {
	staged, err := client.StageFiles(ctx, api.StageRequest{})
	if err != nil {
		return "", err
	}
	m, err := dir.Manifest(staged.Key)
	if err != nil {
		return "", err
	}
	staged, err = client.StageFiles(ctx, api.StageRequest{Manifest: m.Encode()})
	if err != nil {
		return "", err
	}
	id = m.ID()
	for _, i := range staged.Missing {
		if i < 0 || i >= len(m.Files) {
			return "", errors.New("the node asked for a file that is not part of the configuration")
		}
		err := dir.Send(m.Files[i], func(offset int64, part []byte) error {
			return client.UploadFile(ctx, api.UploadRequest{ID: id, File: i, Offset: offset, Data: part})
		})
		if err != nil {
			return "", err
		}
	}
	return id, nil
}
