package setup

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
	"quorumta/internal/encryption"
	"quorumta/internal/fileutil"
)

const (
	// carryoverFile holds the pending items in the data directory.
	carryoverFile = "inherited.json"
	// carryoverDoneItem is the item that marks the carryover as complete.
	carryoverDoneItem = "inherited"
	// carryoverPollInterval is the polling interval while the carryover is incomplete.
	carryoverPollInterval = time.Second
)

// savedItem is an item with its content.
type savedItem struct {
	Item    control.Item `json:"item"`
	Content []byte       `json:"content"`
}

// EncodeItems serializes the cluster's items for a backup, or returns "" if there are none. content reads an item's
// content as it is stored, which may be encrypted.
func EncodeItems(m control.Map, content func(control.Item) ([]byte, error)) (string, error) {
	var all []savedItem
	for _, x := range m.Items {
		if x.Name == carryoverDoneItem || x.Name == control.ReservationItem { // these concern only this cluster
			continue
		}
		itemContent, err := content(x)
		if err != nil {
			return "", fmt.Errorf("cannot read the cluster's stored configurations and certificates: %w", err)
		}
		x.Key, _ = encryption.SealingKeyID(itemContent) // the item may have been encrypted again since m
		all = append(all, savedItem{x, itemContent})
	}
	if len(all) == 0 {
		return "", nil
	}
	text, err := json.Marshal(all)
	return string(text), err
}

// DecodeItems returns the items in the output of EncodeItems, and their contents.
func DecodeItems(text string) (items []control.Item, contents [][]byte, err error) {
	if text == "" {
		return nil, nil, nil
	}
	var all []savedItem
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, nil, fmt.Errorf("cannot read the previous cluster's configurations and certificates: %w", err)
	}
	for _, p := range all {
		if p.Item.Name != "" { // see store.AddFloatingAddresses
			items = append(items, p.Item)
			contents = append(contents, p.Content)
		}
	}
	return items, contents, nil
}

// DecryptItems returns the output of EncodeItems with its contents decrypted, for inspection. It leaves out the items whose
// key ring lacks.
func DecryptItems(text string, ring *encryption.Ring) (string, error) {
	items, contents, err := DecodeItems(text)
	if err != nil || text == "" {
		return "", err
	}
	all := []savedItem{}
	for i, x := range items {
		content, err := x.Decrypt(ring, contents[i])
		x = x.DecryptMetadata(ring)
		if errors.Is(err, encryption.ErrNoKey) || (err == nil && x.IsMetadataEncrypted()) {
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

// CountItems returns how many items of each name the output of EncodeItems contains.
func CountItems(text string) (map[string]int, error) {
	items, _, err := DecodeItems(text)
	if len(items) == 0 {
		return nil, err
	}
	names := map[string]int{}
	for _, x := range items {
		names[x.Name]++
	}
	return names, nil
}

// SaveCarryover saves the output of EncodeItems in a data directory for the first start. Only the owner can read the file,
// which contains keys.
func SaveCarryover(dir, text string) error {
	if text == "" {
		return nil
	}
	if err := fileutil.ReplaceAtomically(filepath.Join(dir, carryoverFile), []byte(text)); err != nil {
		return fmt.Errorf("cannot save the previous cluster's configurations and certificates: %w", err)
	}
	return nil
}

// Carryover stores the items from a node's data directory in the new cluster.
type Carryover struct {
	node *cluster.Node
	path string
	log  *slog.Logger
	done chan struct{}
}

// NewCarryover returns the Carryover for a node and its data directory.
func NewCarryover(node *cluster.Node, dataDir string, log *slog.Logger) *Carryover {
	return &Carryover{node: node, path: filepath.Join(dataDir, carryoverFile), log: log, done: make(chan struct{})}
}

// RunAfter wraps run so that it starts only after the carryover is complete.
func (t *Carryover) RunAfter(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-t.done:
			return run(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// Run restores the previous cluster's configurations and certificates from the file at t.path, one item at a time while
// this node leads the control group. Once the cluster has them all, it deletes the file and closes t.done. It also
// returns when ctx ends.
func (t *Carryover) Run(ctx context.Context) error {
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
		if m.NewestItem(carryoverDoneItem).Number != 0 {
			break
		}
		if t.node.Leader(0) == t.node.Name() {
			ring := t.node.Keys().Ring()
			for i := range all {
				all[i].Item = all[i].Item.DecryptMetadata(ring)
			}
			x, content, previousNumber, retain := nextItem(m.DecryptItemMetadata(ring), all)
			err := t.node.StoreItem(ctx, x, content, previousNumber, retain)
			if err == nil && x.Name != carryoverDoneItem {
				t.log.Info("restored the previous cluster's configurations and certificates", "what", x.Name)
			} else if err != nil && lastLogged != err.Error() && ctx.Err() == nil {
				lastLogged = err.Error()
				t.log.Warn("failed to restore the previous cluster's configurations and certificates; retrying", "what", x.Name, "error", err)
			}
		}
		select {
		case <-changed:
		case <-time.After(carryoverPollInterval):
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
func nextItem(m control.Map, all []savedItem) (x control.Item, content []byte, previousNumber uint64, retain int) {
	has := map[string][]control.Item{}
	for _, y := range m.Items {
		has[y.Name] = append(has[y.Name], y)
	}
	count := map[string]int{}
	other := map[string]bool{}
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
			other[name] = !p.Item.IsMetadataEncrypted() && string(stored[i].Hash) != string(p.Item.Hash)
		case x.Name == "":
			x = p.Item
			content = p.Content
			previousNumber = m.NewestItem(name).Number
		}
	}
	if x.Name == "" {
		return control.Item{Name: carryoverDoneItem}, nil, 0, 1
	}
	return x, content, previousNumber, count[x.Name]
}
