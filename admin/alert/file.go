package alert

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/fileutil"
	"quorumta/internal/timeutil"
	"quorumta/telemetry/mailflow"
)

// FileName is the name of Options.File in a node's data directory.
const FileName = "problems.json"

// saveInterval is how often the file is written if only the activity or the flow has changed.
const saveInterval = 15 * time.Second

// savedState is the content of Options.File.
type savedState struct {
	Alerts    []api.Alert               `json:"alerts"`
	Activity  map[string]activityRecord `json:"activity"`
	Flow      []mailflow.Update         `json:"flow,omitempty"`
	Addresses installedAddresses        `json:"floating_addresses,omitempty"`
}

// restore loads the file, if there is one.
func (w *Watcher) restore() {
	text, err := os.ReadFile(w.o.File)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var s savedState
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
	w.o.Flow.Merge(s.Flow)
	w.installed = s.Addresses
	if w.o.Floating != nil {
		w.o.Floating.SetKnownAddresses(w.installed.list())
	}
	w.list = filterAlerts(s.Alerts, w.isOwn)
	w.report.Observed = w.list
	w.restored = filterAlerts(s.Alerts, func(a api.Alert) bool { return !w.isOwn(a) })
}

// saveLoop keeps the state file current until ctx is done. Changes to alerts and floating addresses are written within
// a second, and changes to activity and mail flow every saveInterval and on exit. Without a file it returns at once.
func (w *Watcher) saveLoop(ctx context.Context) {
	tick := timeutil.NewAlignedTicker(time.Second)
	defer tick.Stop()
	var savedStarts alertStarts
	var savedCursors cursors
	var savedRevisions int
	var savedAddresses installedAddresses
	var writtenAt time.Time
	for done := w.o.File == ""; !done; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			done = true
		}
		if !w.Ready() {
			continue
		}
		s := savedState{Alerts: w.Alerts()}
		w.mu.Lock()
		s.Addresses = w.installed
		w.mu.Unlock()
		due := done || time.Since(writtenAt) >= saveInterval
		current := cursors{w.o.Activity.cursor(), w.o.Flow.Cursor()}
		sameAlerts := maps.EqualFunc(savedStarts, alertStartsOf(s.Alerts), time.Time.Equal) && savedRevisions == sumRevisions(s.Alerts)
		if sameAlerts && maps.Equal(savedAddresses, s.Addresses) && (!due || current == savedCursors) {
			continue
		}
		s.Activity, _ = w.o.Activity.changesSince(0)
		s.Flow, _ = w.o.Flow.Changes(0)
		if err := s.write(w.o.File); err != nil { // a full or failing disk has its own alert
			w.o.Log.Debug("failed to save the alerts", "error", err)
			continue
		}
		savedStarts = alertStartsOf(s.Alerts)
		savedRevisions = sumRevisions(s.Alerts)
		savedAddresses = s.Addresses
		savedCursors = current
		writtenAt = time.Now()
	}
}

// sumRevisions returns a number that changes when one of the alerts is revised.
func sumRevisions(alerts []api.Alert) (total int) {
	for _, a := range alerts {
		total += a.Revision
	}
	return total
}

// write replaces the file, or removes it if there is nothing to save.
func (s *savedState) write(path string) error {
	if len(s.Alerts)+len(s.Activity)+len(s.Flow)+len(s.Addresses) == 0 {
		return os.RemoveAll(path)
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return fileutil.ReplaceAtomically(path, text)
}
