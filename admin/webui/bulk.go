package webui

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
	// Changed names the first messages that it has changed.
	Changed []mail.MessageID `json:"changed,omitempty"`
	// Partial names the first messages of which it has changed only some recipients, and PartialCount counts them all.
	Partial      []api.PartialChange `json:"partial,omitempty"`
	PartialCount int                 `json:"partial_count,omitempty"`
	// InFlight counts the removed messages that were being sent.
	InFlight int `json:"in_flight,omitempty"`
	// NeedUpgrade names the first messages that it has skipped because the cluster's upgrade is not finished.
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
	// maxNamedMessages limits the messages that a result names.
	maxNamedMessages = 50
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
		if len(progress.Changed) < maxNamedMessages {
			progress.Changed = append(progress.Changed, id)
		}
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
	p.Partial = append(p.Partial, result.Partial[:min(len(result.Partial), maxNamedMessages-len(p.Partial))]...)
	p.PartialCount += result.PartialCount
	p.InFlight += result.InFlight
	for _, text := range result.Warnings {
		if len(p.Warnings) < maxReasons && !slices.Contains(p.Warnings, text) {
			p.Warnings = append(p.Warnings, text)
		}
	}
	p.NeedUpgrade = append(p.NeedUpgrade, result.NeedUpgrade[:min(len(result.NeedUpgrade), maxNamedMessages-len(p.NeedUpgrade))]...)
}

// describeDetails returns a line for each message that addDetails has noted.
func (p *BulkProgress) describeDetails() (lines []presenter.Line) {
	if p.InFlight > 0 {
		lines = append(lines, presenter.NewLine("A delivery was in progress for ", presenter.FormatMessageCount(uint64(p.InFlight)), ", and may still succeed. The history shows the outcome."))
	}
	for _, text := range p.Warnings {
		lines = append(lines, presenter.NewLine(presenter.DiagnosticText(toSentence(text))))
	}
	for _, change := range p.Partial {
		lines = append(lines, presenter.NewLine(messageLink(change.ID), presenter.Untrusted(strings.TrimPrefix(change.String(), string(change.ID)))))
	}
	if more := p.PartialCount - len(p.Partial); more > 0 {
		lines = append(lines, presenter.NewLine("Only the matching recipients were changed in another ", presenter.FormatMessageCount(uint64(more)), "."))
	}
	for _, id := range p.NeedUpgrade {
		lines = append(lines, presenter.NewLine(messageLink(id), " was skipped until the upgrade is finished."))
	}
	return lines
}

// describeChanged returns links to the changed messages, of which there are total. The search that selected them may
// not find them again.
func (p *BulkProgress) describeChanged(total int) presenter.Line {
	line := presenter.NewLine("Messages: ")
	for i, id := range slices.Sorted(slices.Values(p.Changed)) {
		if i > 0 {
			line = presenter.NewLine(line, ", ")
		}
		line = presenter.NewLine(line, messageLink(id))
	}
	if more := total - len(p.Changed); more > 0 {
		line = presenter.NewLine(line, " and ", presenter.FormatCount(uint64(more)), " more")
	}
	return presenter.NewLine(line, ".")
}

// messageLink returns a link to a message's page.
func messageLink(id mail.MessageID) presenter.Piece {
	return presenter.TextLink(presenter.MessageURL(string(id)), string(id))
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
	ids, err := confirmedIDs(v)
	if err != nil {
		return page{}, err
	}
	if action.needsReason && reasonOf(v) == "" {
		return page{}, errNoReason
	}
	// Validate the form's input with a dry run on the first message.
	if action.needsInput {
		if _, err := action.predict(v.Context(), v.api, ids[0], v.PostForm); err != nil && !errors.Is(err, api.ErrNotFound) {
			return page{}, err
		}
	}
	progress := &BulkProgress{Action: name, ReturnURL: localPath(v.PostFormValue("back")), Total: len(ids), SkippedByReason: map[string]int{}}
	if len(ids) == 1 {
		progress.SingleID = string(ids[0])
	}
	return s.startBulkJob(progress, func() { s.runAction(v, action, progress, ids) }), nil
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
func (s *Server) runAction(v *pageRequest, action messageAction, progress *BulkProgress, ids []mail.MessageID) {
	ctx, cancel := s.backgroundContext(v, bulkTimeout)
	defer cancel()
	defer s.bulkJobs.finish(progress)
	defer s.cache.invalidate()
	if s.o.Records != nil && len(ids) > 1 {
		var endBatch func()
		ctx, endBatch = s.o.Records.BatchRecords(ctx)
		defer endBatch()
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	semaphore := make(chan struct{}, bulkConcurrency)
	for _, id := range ids {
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
				result, err = action.apply(attemptCtx, v.api, id, v.PostForm, false)
			})
			s.bulkJobs.recordResult(progress, id, result, err)
		})
	}
}

// progressPage shows the progress or result of a bulk action.
func (s *Server) progressPage(v *pageRequest) (page, error) {
	node := v.PathValue("node")
	progress := s.BulkProgress(v.PathValue("id"))
	err := error(nil)
	if node != s.o.Node {
		progress, err = s.o.BulkProgress(v.Context(), node, v.PathValue("id"))
	}
	switch {
	case err != nil:
		return problemPage(http.StatusServiceUnavailable, "Cannot show the progress of this action", "The action was started on "+node+", which is not responding. The history of each message shows whether the action was applied."), nil
	case progress == nil:
		return problemPage(http.StatusNotFound, "The result of this action is no longer available", "The history of each message shows whether the action was applied."), nil
	}
	action := messageActions[progress.Action]
	action.pastTense = cmp.Or(action.pastTense, retainedActions[progress.Action].pastTense)
	main := notice{Actions: []presenter.Button{{Name: "Back", To: cmp.Or(progress.ReturnURL, "/"), Main: progress.Finished}, {Name: "Overview", To: "/"}}}
	if strings.HasPrefix(progress.ReturnURL, "/messages") {
		main.Actions[0].Name = "Back to the search"
	}
	if progress.SingleID != "" {
		main.Actions[0] = presenter.Button{Name: "View message", To: presenter.MessageURL(progress.SingleID), Main: progress.Finished}
	}
	changedCount := progress.Processed
	for _, n := range progress.SkippedByReason {
		changedCount -= n
	}
	main.Left = describeReasons(progress.SkippedByReason)
	main.Headline = presenter.NewLine(action.pastTense, ": ", presenter.FormatMessageCount(uint64(changedCount)))
	if progress.Unknown > 0 {
		main.Headline = presenter.NewLine(main.Headline, "; outcome unknown for ", presenter.FormatMessageCount(uint64(progress.Unknown)))
	}
	if progress.Error != "" {
		main.Notes = []presenter.Line{presenter.NewLine("The action did not finish, and can be repeated: ", presenter.DiagnosticText(progress.Error))}
	}
	main.Notes = append(main.Notes, progress.describeDetails()...)
	if progress.SingleID == "" && len(progress.Changed) > 0 {
		main.Notes = append(main.Notes, progress.describeChanged(changedCount))
	}
	if !progress.Finished {
		main.Headline = presenter.NewLine(action.pastTense, " so far: ", presenter.FormatCount(uint64(changedCount)), " of ", presenter.FormatMessageCount(uint64(progress.Total)))
		main.Notes = []presenter.Line{presenter.NewLine("The action continues if you leave this page.")}
	}
	return page{name: "done", title: fmt.Sprint(action.pastTense, " ", changedCount), navEntry: "Messages", data: main, live: true, reload: !progress.Finished}, nil
}

// describeReasons returns a line for each reason and its number of messages, the most frequent first.
func describeReasons(counts map[string]int) (lines []presenter.Line) {
	reasons := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})
	for _, reason := range reasons {
		lines = append(lines, presenter.NewLine(presenter.FormatMessageCount(uint64(counts[reason])), ": ", presenter.DiagnosticText(reason)))
	}
	return lines
}
