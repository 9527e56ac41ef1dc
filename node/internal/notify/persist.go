package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"quorumta/internal/system/atomicfile"
)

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
	if err := n.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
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

// load merges the saved ledgers, which are a JSON object indexed by destination.
func (n *Notifier) load() error {
	text, err := os.ReadFile(n.o.File)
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
	text, err := json.Marshal(n.report().Ledgers)
	if err != nil {
		return err
	}
	return atomicfile.Replace(n.o.File, text)
}
