package webui

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
	"quorumta/mail"
)

// BulkProgress is the progress of a bulk action. The action runs in the background on one node, which reports its
// progress to the others on request.
type BulkProgress struct {
	// Action is the action's name in URLs, and ReturnURL the page from which it was started.
	Action    string `json:"Act"`
	ReturnURL string `json:"Back"`
	// Total is the number of selected messages, and Processed how many have been processed.
	Total     int `json:"All"`
	Processed int `json:"Tried"`
	// SkippedByReason counts the messages that the action skipped or failed for, by reason.
	SkippedByReason map[string]int `json:"Left"`
	// Unknown counts those among them on which it may have taken effect anyway.
	Unknown int `json:"Unknown"`
	// Changed names the messages that it has changed.
	Changed []mail.MessageID `json:"changed,omitempty"`
	// Partial names the first messages of which it has changed only some recipients, and PartialCount counts them all.
	Partial      []api.PartialChange `json:"partial,omitempty"`
	PartialCount int                 `json:"partial_count,omitempty"`
	// InFlight counts the removed messages that were being sent.
	InFlight int `json:"in_flight,omitempty"`
	// NeedUpgrade is always empty, as in api.Result.
	NeedUpgrade []mail.MessageID `json:"need_upgrade,omitempty"`
	// Warnings lists the distinct warnings of the requests.
	Warnings []string `json:"warnings,omitempty"`
	// SingleID is the message ID if only one message is selected.
	SingleID string `json:"One"`
	Finished bool   `json:"Over"`
	// Error is why the action ended before it had processed all messages.
	Error string `json:"Error"`
}

const (
	// maxBulkJobs is how many actions are remembered.
	maxBulkJobs = 100
	// bulkTimeout limits a whole action, and messageTimeout the work on one message.
	bulkTimeout, messageTimeout = 10 * time.Minute, 30 * time.Second
	// bulkConcurrency is how many messages are processed at once.
	bulkConcurrency = 16
	// maxReasons limits the distinct failure reasons that are kept.
	maxReasons = 20
	// maxPartialChanges limits the messages for which a result names the changed recipients.
	maxPartialChanges = 50
	// bulkWait is how long a request waits for its action before it redirects to a progress page.
	bulkWait = 3 * time.Second
)

// errInternal is the result for a message whose action panicked.
var errInternal = errors.New("internal error; see the node’s log, and check the state of the message before you try again")

// bulkJobs tracks the background actions of this node.
type bulkJobs struct {
	running sync.WaitGroup

	mu   sync.Mutex // guards the fields below
	byID map[string]*BulkProgress
	// order lists the IDs, oldest first.
	order  []string
	closed bool
}

// shutdown prevents new actions and waits for those in progress.
func (w *bulkJobs) shutdown() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}

// start runs f in a goroutine and registers progress under a new ID, evicting the oldest finished entry if there
// are too many. It returns "" if the server is shutting down.
func (w *bulkJobs) start(progress *BulkProgress, f func()) (id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return ""
	}
	w.running.Go(f)
	if w.byID == nil {
		w.byID = map[string]*BulkProgress{}
	}
	if len(w.order) >= maxBulkJobs {
		if i := slices.IndexFunc(w.order, func(id string) bool { return w.byID[id].Finished }); i >= 0 {
			delete(w.byID, w.order[i])
			w.order = slices.Delete(w.order, i, i+1)
		}
	}
	id = strings.ToLower(rand.Text())
	w.byID[id] = progress
	w.order = append(w.order, id)
	return id
}

// recordResult counts one processed message and, unless it was changed, the reason.
func (w *bulkJobs) recordResult(progress *BulkProgress, id mail.MessageID, result api.Result, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	progress.Processed++
	progress.addDetails(result)
	reason := skipReason(id, result, err)
	if reason == "" {
		progress.Changed = append(progress.Changed, id)
		return
	}
	if result.OutcomeUnknown {
		progress.Unknown++
	}
	if _, known := progress.SkippedByReason[reason]; !known && len(progress.SkippedByReason) >= maxReasons {
		reason = "other errors; see the node’s log"
	}
	progress.SkippedByReason[reason]++
}

// addDetails notes the messages that a request has changed in part, too late, or not yet.
func (p *BulkProgress) addDetails(result api.Result) {
	p.Partial = append(p.Partial, result.Partial[:min(len(result.Partial), maxPartialChanges-len(p.Partial))]...)
	p.PartialCount += result.PartialCount
	p.InFlight += result.InFlight
	for _, text := range result.Warnings {
		if len(p.Warnings) < maxReasons && !slices.Contains(p.Warnings, text) {
			p.Warnings = append(p.Warnings, text)
		}
	}
}

// finish marks work as complete.
func (w *bulkJobs) finish(progress *BulkProgress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	progress.Finished = true
}

// finishWith marks progress as finished, with the result of a single request for all of its messages.
func (w *bulkJobs) finishWith(progress *BulkProgress, result api.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, skip := range result.Skipped {
		progress.SkippedByReason[skip.Reason] = skip.Count
	}
	progress.Processed = result.Matched - result.UnknownCount
	if gone := progress.Total - result.Matched; gone > 0 && result.Error == "" {
		progress.SkippedByReason["resent, dismissed or expired after you opened the form"] = gone
		progress.Processed += gone
	}
	progress.Changed = result.IDs
	progress.Unknown = result.UnknownCount
	progress.Error = result.Error
	progress.addDetails(result)
	progress.Finished = true
}

// BulkProgress returns a snapshot of the progress of an action on this node, or nil if the ID is unknown.
func (s *Server) BulkProgress(id string) *BulkProgress {
	s.bulkJobs.mu.Lock()
	defer s.bulkJobs.mu.Unlock()
	progress := s.bulkJobs.byID[id]
	if progress == nil {
		return nil
	}
	now := *progress
	now.SkippedByReason = maps.Clone(progress.SkippedByReason)
	return &now
}

// submitAction starts an action on the messages confirmed in the form, and redirects to its result. The action
// continues in the background.
func (s *Server) submitAction(v *pageRequest) (page, error) {
	name := v.PathValue("act")
	action, ok := messageActions[name]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	picks, err := confirmedPicks(v)
	if err != nil {
		return page{}, err
	}
	if action.needsReason && reasonOf(v) == "" {
		return page{}, errNoReason
	}
	// Validate the form's input with a dry run on the first message.
	if action.needsInput {
		if _, err := action.predict(v.Context(), v.api, picks[0], v.PostForm); err != nil && !errors.Is(err, api.ErrNotFound) {
			return page{}, err
		}
	}
	progress := &BulkProgress{Action: name, ReturnURL: localPath(v.PostFormValue("back")), Total: len(picks), SkippedByReason: map[string]int{}}
	if len(picks) == 1 {
		progress.SingleID = string(picks[0].ID)
	}
	return s.startBulkJob(progress, func() { s.runAction(v, action, progress, picks) }), nil
}

// startBulkJob calls run in the background, waits briefly for it, and returns a redirect to its progress or result.
func (s *Server) startBulkJob(progress *BulkProgress, run func()) page {
	done := make(chan struct{})
	id := s.bulkJobs.start(progress, func() {
		defer close(done)
		run()
	})
	if id == "" {
		return problemPage(http.StatusServiceUnavailable, "This node is shutting down", "Nothing was changed. Open this page on another node.")
	}
	timer := time.NewTimer(bulkWait)
	defer timer.Stop()
	select {
	case <-done:
		if progress.SingleID != "" && len(progress.SkippedByReason)+len(progress.Warnings) == 0 {
			return page{redirectTo: presenter.MessageURL(progress.SingleID)}
		}
	case <-timer.C:
	}
	return page{redirectTo: "/done/" + url.PathEscape(s.o.Node) + "/" + id}
}

// runAction applies an action to the messages concurrently, skipping those that have changed since the form
// was opened.
func (s *Server) runAction(v *pageRequest, action messageAction, progress *BulkProgress, picks []presenter.Pick) {
	ctx, cancel := s.backgroundContext(v, bulkTimeout)
	defer cancel()
	defer s.bulkJobs.finish(progress)
	defer s.cache.invalidate()
	if s.o.Records != nil && len(picks) > 1 {
		var endBatch func()
		ctx, endBatch = s.o.Records.BatchRecords(ctx)
		defer endBatch()
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	semaphore := make(chan struct{}, bulkConcurrency)
	for _, pick := range picks {
		id := pick.ID
		semaphore <- struct{}{}
		workers.Go(func() {
			defer func() { <-semaphore }()
			attemptCtx, cancel := context.WithTimeout(ctx, messageTimeout)
			defer cancel()
			result := api.Result{}
			// This error remains if the action panics.
			err := errInternal
			_ = goroutine.CatchPanic(s.o.Log, "action "+progress.Action+" on "+string(id), func() {
				if conflictErr := checkUnchanged(attemptCtx, v, id); conflictErr != nil {
					err = conflictErr
					return
				}
				result, err = action.apply(attemptCtx, v.api, pick, v.PostForm, false)
			})
			s.bulkJobs.recordResult(progress, id, result, err)
		})
	}
}
