package alert

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/atomicfile"
)

// saveInterval is how often the file is written if only the activity has changed.
const saveInterval = 15 * time.Second

// saved is the content of Options.File.
type saved struct {
	Alerts   []api.Alert       `json:"alerts"`
	Activity map[string]record `json:"activity"`
}

// restore loads the file, if there is one.
func (w *Watcher) restore() {
	text, err := os.ReadFile(w.o.File)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var s saved
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		w.o.Log.Warn("failed to read the saved alerts; they return once they are observed again", "file", w.o.File, "error", err)
		return
	}
	for i := range s.Alerts {
		s.Alerts[i].Unconfirmed = true
	}
	w.o.Activity.merge(s.Activity)
	w.list = filter(s.Alerts, w.isOwn)
	w.report.Observed = w.list
	w.restored = filter(s.Alerts, func(a api.Alert) bool { return !w.isOwn(a) })
}

// keepSaved writes the file after changes, and for the last time when ctx is done.
func (w *Watcher) keepSaved(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var open openSince
	var version int64
	var written time.Time
	for done := w.o.File == ""; !done; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			done = true
		}
		if !w.Ready() {
			continue
		}
		s := saved{Alerts: w.All()}
		due := done || time.Since(written) >= saveInterval
		changed := !maps.EqualFunc(open, startsOf(s.Alerts), time.Time.Equal) || (due && w.o.Activity.cursor() != version)
		if !changed {
			continue
		}
		var cursor int64
		s.Activity, cursor = w.o.Activity.changes(0)
		if err := s.write(w.o.File); err != nil { // a full or failing disk has its own alert
			w.o.Log.Debug("failed to save the alerts", "error", err)
			continue
		}
		open = startsOf(s.Alerts)
		version = cursor
		written = time.Now()
	}
}

// write replaces the file, or removes it if there is nothing to save.
func (s *saved) write(path string) error {
	if len(s.Alerts)+len(s.Activity) == 0 {
		return os.RemoveAll(path)
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return atomicfile.ReplaceUnsynced(path, text)
}
