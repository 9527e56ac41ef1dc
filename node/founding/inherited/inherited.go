// Package inherited copies cluster items (pushed configurations, ACME certificates and the
// ACME account key) to the new cluster after a restore or recovery.
//
// The items come from the backup and wait in a file in the data directory until the new control group leader
// stores them again. Components that use them wait through Taker.Then.
package inherited

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/system/atomicfile"
	"quorumta/internal/system/encryption"
)

const (
	// file holds the pending items in the data directory.
	file = "inherited.json"
	// marker is the item that marks the carryover as complete.
	marker = "inherited"
	// pause is the polling interval while the carryover is incomplete.
	pause = time.Second
)

// savedItem is an item with its content.
type savedItem struct {
	Item    control.Item `json:"item"`
	Content []byte       `json:"content"`
}

// Encode serializes the cluster's items for a backup, or returns "" if there are none. content reads an item's
// content as it is stored, which may be encrypted.
func Encode(m control.Map, content func(control.Item) ([]byte, error)) (string, error) {
	var all []savedItem
	for _, x := range m.Items {
		if x.Name == marker {
			continue
		}
		held, err := content(x)
		if err != nil {
			return "", fmt.Errorf("cannot read the cluster's stored configurations and certificates: %w", err)
		}
		x.Key, _ = encryption.SealedWith(held) // the item may have been encrypted again since m
		all = append(all, savedItem{x, held})
	}
	if len(all) == 0 {
		return "", nil
	}
	text, err := json.Marshal(all)
	return string(text), err
}

// Decode returns the items in the output of Encode, and their contents.
func Decode(text string) (items []control.Item, contents [][]byte, err error) {
	if text == "" {
		return nil, nil, nil
	}
	var all []savedItem
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, nil, fmt.Errorf("cannot read the previous cluster's configurations and certificates: %w", err)
	}
	for _, p := range all {
		if p.Item.Name != "" { // see snapshot.AddFloatingAddresses
			items, contents = append(items, p.Item), append(contents, p.Content)
		}
	}
	return items, contents, nil
}

// Decrypt returns the output of Encode with its contents decrypted, for inspection. It leaves out the items whose
// key ring lacks.
func Decrypt(text string, ring *encryption.Ring) (string, error) {
	items, contents, err := Decode(text)
	if err != nil || text == "" {
		return "", err
	}
	all := []savedItem{}
	for i, x := range items {
		content, err := x.Decrypt(ring, contents[i])
		x = x.Reveal(ring)
		if errors.Is(err, encryption.ErrNoKey) || (err == nil && x.Unreadable()) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("cannot decrypt the previous cluster's %s: %w", x.Name, err)
		}
		x.Key = 0
		x.Private = nil
		all = append(all, savedItem{x, content})
	}
	plain, err := json.Marshal(all)
	return string(plain), err
}

// Names returns how many items of each name the output of Encode contains.
func Names(text string) (map[string]int, error) {
	items, _, err := Decode(text)
	if len(items) == 0 {
		return nil, err
	}
	names := map[string]int{}
	for _, x := range items {
		names[x.Name]++
	}
	return names, nil
}

// Leave saves the output of Encode in a data directory for the first start. Only the owner can read the file,
// which contains keys.
func Leave(dir, text string) error {
	if text == "" {
		return nil
	}
	if err := atomicfile.Replace(filepath.Join(dir, file), []byte(text)); err != nil {
		return fmt.Errorf("cannot save the previous cluster's configurations and certificates: %w", err)
	}
	return nil
}

// Taker stores the items from a node's data directory in the new cluster.
type Taker struct {
	node *cluster.Node
	path string
	log  *slog.Logger
	done chan struct{}
}

// New returns the Taker for a node and its data directory.
func New(node *cluster.Node, data string, log *slog.Logger) *Taker {
	return &Taker{node: node, path: filepath.Join(data, file), log: log, done: make(chan struct{})}
}

// Then wraps run so that it starts only after the carryover is complete.
func (t *Taker) Then(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-t.done:
			return run(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// Run performs the carryover. It returns when the cluster has all items or ctx ends.
func (t *Taker) Run(ctx context.Context) error {
	text, err := os.ReadFile(t.path)
	var all []savedItem
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		close(t.done)
		return nil
	case err != nil:
		t.log.Error("cannot read the previous cluster's configurations and certificates: run quorumta apply", "file", t.path, "error", err)
		close(t.done)
		return nil
	}
	lastLogged := ""
	for {
		changed := t.node.MapChanged()
		m := t.node.Map()
		if m.Newest(marker).Number != 0 {
			break
		}
		if t.node.Leader(0) == t.node.Name() {
			ring := t.node.Keys().Ring()
			for i := range all {
				all[i].Item = all[i].Item.Reveal(ring)
			}
			x, content, before, retain := nextItem(m.Reveal(ring), all)
			err := t.node.Keep(ctx, x, content, before, retain)
			if err == nil && x.Name != marker {
				t.log.Info("restored the previous cluster's configurations and certificates", "what", x.Name)
			} else if err != nil && lastLogged != err.Error() && ctx.Err() == nil {
				lastLogged = err.Error()
				t.log.Warn("failed to restore the previous cluster's configurations and certificates; retrying", "what", x.Name, "error", err)
			}
		}
		select {
		case <-changed:
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
	if err := os.Remove(t.path); err != nil {
		t.log.Warn("failed to delete an obsolete file that contains keys", "file", t.path, "error", err)
	}
	close(t.done)
	return nil
}

// nextItem returns the next item to store, the number of the item that it replaces, and how many to retain. It
// skips names under which the cluster has since stored something else. The marker comes last.
func nextItem(m control.Map, all []savedItem) (x control.Item, content []byte, before uint64, retain int) {
	has := map[string][]control.Item{}
	for _, y := range m.Items {
		has[y.Name] = append(has[y.Name], y)
	}
	count, other := map[string]int{}, map[string]bool{}
	for _, p := range all {
		if m.Abandoned(p.Item.Key) {
			continue
		}
		name := p.Item.Name
		i := count[name]
		count[name]++
		stored := has[name]
		if other[name] {
			continue
		}
		switch {
		case i < len(stored):
			other[name] = !p.Item.Unreadable() && string(stored[i].Hash) != string(p.Item.Hash)
		case x.Name == "":
			x, content, before = p.Item, p.Content, m.Newest(name).Number
		}
	}
	if x.Name == "" {
		return control.Item{Name: marker}, nil, 0, 1
	}
	return x, content, before, count[x.Name]
}
