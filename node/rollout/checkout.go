package rollout

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
)

// CompleteCheckout adds the cluster's secrets to the uploaded files of a checkout. Neither their content nor their
// checksums leave the node.
func (r *Manager) CompleteCheckout(ctx context.Context, q api.CheckoutRequest) (*api.CompletedCheckout, error) {
	_, shared, err := r.splitPushed([]byte(q.Text))
	if err != nil {
		return nil, err
	}
	if r.o.Witness || shared.FileSetID == "" {
		return nil, errors.New("the files of the directory must first be uploaded to a full node")
	}
	if r.o.Node.Leader(controlGroup) != "" {
		_ = r.syncMap(ctx) // the push is refused unless Number is still the newest
	}
	h := r.history()
	out := &api.CompletedCheckout{ID: shared.FileSetID, Number: h.newest.Number}
	o := store.CompleteOptions{Checkout: store.Version{SetID: shared.FileSetID}}
	o.Checkout.Config, err = r.inspect(shared)
	if err != nil {
		return nil, err
	}
	current, isStored, err := r.currentWithFiles(ctx, h, shared)
	if err == nil {
		o.Current.Config, err = r.inspect(current)
	}
	if err != nil && q.Force {
		return out, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's secrets: %w; to continue with only those in the directory, use --force", err)
	}
	o.Current.SetID = current.FileSetID
	o.Earlier = storedVersions(ctx, r, h)
	o.KeepOverrides = isStored // otherwise each node has its own
	o.SameSettings = current.SettingsDigest == shared.SettingsDigest
	completion, err := r.files.Complete(o)
	if err != nil {
		return nil, err
	}
	out.ID = completion.SetID
	out.Secrets = completion.Secrets
	out.Dirs = completion.Dirs
	if isStored && r.differsOnlyIn(ctx, h, strings.Fields(q.BaseDigests), current, completion.Secrets) {
		out.BaseDigest = h.newest.Label
	}
	return out, nil
}

// storedVersions yields the versions in h whose files this node can obtain, newest first.
func storedVersions(ctx context.Context, r *Manager, h *history) iter.Seq[store.Version] {
	return func(yield func(store.Version) bool) {
		for _, x := range slices.Backward(h.configs) {
			shared, err := r.loadItem(ctx, x)
			if err != nil || shared.FileSetID == "" || r.fetchFiles(ctx, shared.FileSetID) != nil {
				continue
			}
			if f, err := r.inspect(shared); err == nil && !yield(store.Version{Config: f, SetID: shared.FileSetID}) {
				return
			}
		}
	}
}

// currentWithFiles returns the configuration that a push of next replaces, and stores its files. isStored is false if
// they come from a node's directory, because no version in effect has any.
func (r *Manager) currentWithFiles(ctx context.Context, h *history, next config.Part) (current config.Part, isStored bool, err error) {
	current, err = r.currentVersion(ctx, h)
	if err != nil {
		return current, false, err
	}
	if current.FileSetID != "" && r.prescribedConfig(h).Number != 0 {
		return current, true, r.fetchFiles(ctx, current.FileSetID)
	}
	b, err := r.findBaseline(ctx, next)
	return b.Part, false, err
}

// differsOnlyIn reports whether current differs only in the given files, which are sorted, from the latest version that
// has one of the digests.
func (r *Manager) differsOnlyIn(ctx context.Context, h *history, digests []string, current config.Part, files []string) bool {
	for _, x := range slices.Backward(h.configs) {
		if !slices.Contains(digests, x.Label) {
			continue
		}
		base, err := r.loadItem(ctx, x)
		if err != nil || base.SettingsDigest != current.SettingsDigest {
			return false
		}
		before, err := r.files.Manifest(base.FileSetID)
		after, secondErr := r.files.Manifest(current.FileSetID)
		return err == nil && secondErr == nil && !slices.ContainsFunc(store.ChangedFiles(before, after), func(name string) bool {
			_, listed := slices.BinarySearch(files, name)
			return !listed
		})
	}
	return false
}
