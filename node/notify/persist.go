package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorumta/internal/fileutil"
)

// LedgerFile is the name of Options.File in a node's data directory.
const LedgerFile = "notified.json"

// movedAsideSuffix follows the name of a data directory that has been moved aside as the manual describes.
const movedAsideSuffix = ".old"

// requestSave makes persist write the ledgers. It never blocks.
func (n *Notifier) requestSave() {
	select {
	case n.unsaved <- struct{}{}:
	default:
	}
}

// persist loads the ledgers and then saves each change, until ctx ends. It has its own goroutine, so that a hung
// disk delays no notification.
func (n *Notifier) persist(ctx context.Context) {
	if err := n.load(); err != nil {
		n.o.Log.Warn("cannot read which alerts have been announced; notifications may be repeated", "error", err)
	}
	for ctx.Err() == nil || len(n.unsaved) > 0 {
		select {
		case <-ctx.Done():
		case <-n.unsaved:
			if err := n.save(); err != nil {
				n.o.Log.Warn("cannot save which alerts have been announced; a restart may repeat notifications", "error", err)
			}
		}
	}
}

// load merges the saved ledgers. A node that starts with a new data directory adopts those of its earlier ones, since
// it may be the only node that knows which alerts have yet to be resolved.
func (n *Notifier) load() error {
	err := n.loadFile(n.o.File)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := filepath.Dir(n.o.File)
	siblings, _ := os.ReadDir(filepath.Dir(dir)) // the node may lack the permission
	var failures []error
	for _, sibling := range siblings {
		if !strings.HasPrefix(sibling.Name(), filepath.Base(dir)+movedAsideSuffix) {
			continue
		}
		err := n.loadFile(filepath.Join(filepath.Dir(dir), sibling.Name(), filepath.Base(n.o.File)))
		if !errors.Is(err, fs.ErrNotExist) {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// loadFile merges the ledgers in a file, which are a JSON object indexed by destination.
func (n *Notifier) loadFile(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var ledgers map[string]ledger
	if err := json.Unmarshal(text, &ledgers); err != nil {
		return err
	}
	n.mergeLedgers(ledgers)
	return nil
}

// save replaces the file with the current ledgers.
func (n *Notifier) save() error {
	text, err := json.Marshal(n.localReport().Ledgers)
	if err != nil {
		return err
	}
	return fileutil.ReplaceAtomically(n.o.File, text)
}
