package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
)

const (
	// revokedItem holds the fingerprints of the credentials that commands have revoked, one per line, oldest first.
	// Their key is that of the stored files, which witnesses lack. The item outlasts the history and a restore.
	revokedItem = "revoked credentials"
	// maxRevoked limits the fingerprints, of which the oldest are dropped.
	maxRevoked = 15_000
)

// userChange compares the credentials of a new version with the current ones.
type userChange struct {
	before, after credentialFiles
	// key is the key for fingerprints.
	key []byte
	// revoked is the content of item, the revokedItem.
	item    control.Item
	revoked []string
}

// credentialsOf returns the credentials in the files of a version.
func (r *Manager) credentialsOf(ctx context.Context, shared config.Part) (credentialFiles, error) {
	if err := r.fetchFiles(ctx, shared.FileSetID); err != nil {
		return nil, err
	}
	f, err := r.inspect(shared)
	if err != nil {
		return nil, err
	}
	return readCredentials(f)
}

// currentVersion returns the newest stored version or, if the node's file decides, the one that it runs.
func (r *Manager) currentVersion(ctx context.Context, h *history) (config.Part, error) {
	text, err := r.textOf(ctx, r.prescribedConfig(h))
	if err != nil {
		return config.Part{}, err
	}
	return config.ParseSharedPart(r.o.Memo, text)
}

// compareUsers returns how a version changes the credentials. It needs a full node.
func (r *Manager) compareUsers(ctx context.Context, h *history, shared config.Part) (c userChange, err error) {
	current, err := r.currentVersion(ctx, h)
	if err != nil {
		return c, err
	}
	c.before, err = r.credentialsOf(ctx, current)
	if err != nil {
		return c, err
	}
	c.after, err = r.credentialsOf(ctx, shared)
	if err != nil {
		return c, err
	}
	c.key = r.files.ChecksumKey(cmp.Or(current.FileSetID, shared.FileSetID))
	c.item = r.o.Node.Map().NewestItem(revokedItem)
	if c.item.Number == 0 {
		return c, nil
	}
	content, err := r.o.Node.Content(ctx, c.item)
	c.revoked = strings.Fields(string(content))
	return c, err
}

// checkUserChanges names the users that a valid version changes, and returns the reasons to refuse it.
func (r *Manager) checkUserChanges(ctx context.Context, h *history, q *api.PushRequest, shared config.Part) (notes, reasons []string) {
	if r.o.Witness {
		if shared.FileSetID != r.runningFileSetID() && r.o.Node.Map().NewestItem(revokedItem).Number != 0 {
			reasons = append(reasons, "a witness cannot tell whether this configuration restores removed users; run the command on a full node")
		}
		return nil, reasons
	}
	c, err := r.compareUsers(ctx, h, shared)
	if err != nil {
		return nil, []string{"cannot tell whether this configuration restores removed users: " + err.Error()}
	}
	slices.Sort(c.revoked)
	revived := slices.DeleteFunc(c.after.Without(c.before), func(x credential) bool {
		_, found := slices.BinarySearch(c.revoked, x.Fingerprint(c.key))
		return !found
	})
	if len(revived) > 0 {
		reasons = append(reasons, "this configuration restores the revoked credentials of "+listUsers(revived)+"; --keep-users keeps the current ones")
	}
	if q.FromNodeDirectory && r.o.Witness && r.runningFileSetID() != "" && len(c.before.WithoutSecrets().Without(c.after.WithoutSecrets())) > 0 {
		reasons = append(reasons, "the node's directory lacks users that the cluster has, and may be out of date; --keep-users keeps them")
	}
	return describeCredentialChanges(c.before, c.after), reasons
}

// RevokedUsers returns the users whose credentials in the files of f have been revoked, as far as this node knows.
func (r *Manager) RevokedUsers(f *config.File) (users []string) {
	item := r.o.Node.Map().NewestItem(revokedItem)
	if item.Number == 0 || r.o.Witness || f.PushedFiles == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), surveyTimeout)
	defer cancel()
	content, err := r.o.Node.Content(ctx, item)
	files, readErr := readCredentials(f)
	if err != nil || readErr != nil {
		return nil // holding the files back would also hold back the removal of a user
	}
	revoked := slices.Sorted(strings.FieldsSeq(string(content)))
	key := r.files.ChecksumKey(f.PushedFiles)
	// Without(nil) lists all credentials.
	for _, x := range files.Without(nil) {
		if _, found := slices.BinarySearch(revoked, x.Fingerprint(key)); found {
			users = append(users, x.User)
		}
	}
	return users
}

// recordRevocations stores the credentials that a version removes from its files, together with all earlier ones of
// the same users. This precedes the commit: a record has no effect while its credential is still in use.
func (r *Manager) recordRevocations(ctx context.Context, h *history, actor string, shared config.Part) error {
	c, err := r.compareUsers(ctx, h, shared)
	if err != nil {
		return err
	}
	maps.DeleteFunc(c.before, func(name string, _ []credential) bool {
		_, kept := c.after[name]
		return !kept // disabling a whole backend revokes nobody
	})
	accounts := map[credential]bool{}
	fresh := map[string]bool{}
	for _, x := range c.before.Without(c.after) {
		accounts[x.WithoutSecret()] = true
		fresh[x.Fingerprint(c.key)] = true
	}
	if len(fresh) == 0 {
		return nil
	}
	for _, item := range h.configs {
		version, err := r.loadItem(ctx, item)
		if err != nil {
			return err
		}
		earlier, _ := r.credentialsOf(ctx, version) // a version without its files cannot return
		for _, x := range earlier.Without(c.after) {
			if accounts[x.WithoutSecret()] {
				fresh[x.Fingerprint(c.key)] = true
			}
		}
	}
	all := slices.DeleteFunc(c.revoked, func(fingerprint string) bool { return fresh[fingerprint] })
	all = append(all, slices.Sorted(maps.Keys(fresh))...)
	content := strings.Join(all[max(0, len(all)-maxRevoked):], "\n")
	return r.o.Node.StoreItem(ctx, control.Item{Name: revokedItem, By: actor}, []byte(content), c.item.Number, 1)
}

// keepUsers returns a version like shared, but with the current content of its files of credentials.
func (r *Manager) keepUsers(ctx context.Context, h *history, shared config.Part) (config.Part, error) {
	current, err := r.currentVersion(ctx, h)
	if err != nil {
		return shared, err
	}
	id := r.directory.State().FileSetID(shared.Digest, shared.FileSetID)
	if r.o.Witness || id == "" || current.FileSetID == "" {
		return shared, errors.New("--keep-users needs a full node, and configurations that were stored with their files")
	}
	c, err := r.compareUsers(ctx, h, shared)
	if err != nil {
		return shared, err
	}
	stored, err := r.files.Manifest(id)
	if err != nil {
		return shared, err
	}
	m := *stored
	m.Files = slices.Clone(m.Files)
	merged, err := r.files.Add(&m, func(name string) (io.ReadCloser, error) {
		if _, hasUsers := c.before[name]; hasUsers {
			return r.files.Open(current.FileSetID, name)
		}
		return r.files.Open(id, name)
	})
	if err != nil {
		return shared, fmt.Errorf("cannot keep the current users: %w", err)
	}
	return config.ParseSharedPart(r.o.Memo, []byte(store.WithFileSetID(string(shared.Text), merged)))
}
