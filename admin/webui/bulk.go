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
	// Act is the action's name in URLs, and Back the page from which it was started.
	Act  string `json:"Act"`
	Back string `json:"Back"`
	// All is the number of selected messages, and Tried how many have been processed.
	All   int `json:"All"`
	Tried int `json:"Tried"`
	// Left counts the messages that the action skipped or failed for, by reason.
	Left map[string]int `json:"Left"`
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
	// One is the message ID if only one message is selected.
	One  string `json:"One"`
	Over bool   `json:"Over"`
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

// start runs f in a goroutine and registers work under a new ID, evicting the oldest finished entry if there
// are too many. It returns "" if the server is shutting down.
func (w *bulkJobs) start(work *BulkProgress, f func()) (id string) {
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
		if i := slices.IndexFunc(w.order, func(id string) bool { return w.byID[id].Over }); i >= 0 {
			delete(w.byID, w.order[i])
			w.order = slices.Delete(w.order, i, i+1)
		}
	}
	id = strings.ToLower(rand.Text())
	w.byID[id], w.order = work, append(w.order, id)
	return id
}

// recordResult counts one processed message and, unless it was changed, the reason.
func (w *bulkJobs) recordResult(work *BulkProgress, id mail.MessageID, done api.Result, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	work.Tried++
	work.addDetails(done)
	reason := skipReason(id, done, err)
	if reason == "" {
		if len(work.Changed) < maxNamedMessages {
			work.Changed = append(work.Changed, id)
		}
		return
	}
	if done.Unknown {
		work.Unknown++
	}
	if _, known := work.Left[reason]; !known && len(work.Left) >= maxReasons {
		reason = "other errors; see the node’s log"
	}
	work.Left[reason]++
}

// addDetails notes the messages that a request has changed in part, too late, or not yet.
func (p *BulkProgress) addDetails(done api.Result) {
	p.Partial = append(p.Partial, done.Partial[:min(len(done.Partial), maxNamedMessages-len(p.Partial))]...)
	p.PartialCount += done.PartialCount
	p.InFlight += done.InFlight
	for _, text := range done.Warnings {
		if len(p.Warnings) < maxReasons && !slices.Contains(p.Warnings, text) {
			p.Warnings = append(p.Warnings, text)
		}
	}
	p.NeedUpgrade = append(p.NeedUpgrade, done.NeedUpgrade[:min(len(done.NeedUpgrade), maxNamedMessages-len(p.NeedUpgrade))]...)
}

// describeDetails returns a line for each message that addDetails has noted.
func (p *BulkProgress) describeDetails() (lines []presenter.Line) {
	if p.InFlight > 0 {
		lines = append(lines, presenter.Of("A delivery was in progress for ", presenter.Messages(uint64(p.InFlight)), ", and may still succeed. The history shows the outcome."))
	}
	for _, text := range p.Warnings {
		lines = append(lines, presenter.Of(presenter.Reported(toSentence(text))))
	}
	for _, change := range p.Partial {
		lines = append(lines, presenter.Of(messageLink(change.ID), presenter.Untrusted(strings.TrimPrefix(change.String(), string(change.ID)))))
	}
	if more := p.PartialCount - len(p.Partial); more > 0 {
		lines = append(lines, presenter.Of("Only the matching recipients were changed in another ", presenter.Messages(uint64(more)), "."))
	}
	for _, id := range p.NeedUpgrade {
		lines = append(lines, presenter.Of(messageLink(id), " was skipped until the upgrade is finished."))
	}
	return lines
}

// describeChanged returns links to the changed messages, of which there are total. The search that selected them may
// not find them again.
func (p *BulkProgress) describeChanged(total int) presenter.Line {
	line := presenter.Of("Messages: ")
	for i, id := range slices.Sorted(slices.Values(p.Changed)) {
		if i > 0 {
			line = presenter.Of(line, ", ")
		}
		line = presenter.Of(line, messageLink(id))
	}
	if more := total - len(p.Changed); more > 0 {
		line = presenter.Of(line, " and ", presenter.Count(uint64(more)), " more")
	}
	return presenter.Of(line, ".")
}

// messageLink returns a link to a message's page.
func messageLink(id mail.MessageID) presenter.Piece {
	return presenter.TextLink(presenter.MessageURL(string(id)), string(id))
}

// finish marks work as complete.
func (w *bulkJobs) finish(work *BulkProgress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	work.Over = true
}

// finishWith marks work as complete, with the result of a single request for all of its messages.
func (w *bulkJobs) finishWith(work *BulkProgress, done api.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, skip := range done.Skipped {
		work.Left[skip.Reason] = skip.Count
	}
	work.Tried = done.Matched - done.UnknownCount
	if gone := work.All - done.Matched; gone > 0 && done.Error == "" {
		work.Left["resent, dismissed or expired after you opened the form"] = gone
		work.Tried += gone
	}
	work.Unknown = done.UnknownCount
	work.Error = done.Error
	work.addDetails(done)
	work.Over = true
}

// BulkProgress returns a snapshot of the progress of an action on this node, or nil if the ID is unknown.
func (s *Server) BulkProgress(id string) *BulkProgress {
	s.bulkJobs.mu.Lock()
	defer s.bulkJobs.mu.Unlock()
	work := s.bulkJobs.byID[id]
	if work == nil {
		return nil
	}
	now := *work
	now.Left = maps.Clone(work.Left)
	return &now
}

// submitAction starts an action on the messages confirmed in the form, and redirects to its result. The action
// continues in the background.
func (s *Server) submitAction(v *pageRequest) (page, error) {
	name := v.PathValue("act")
	d, ok := messageActions[name]
	if !ok {
		return problemPage(http.StatusNotFound, "Unknown action"), nil
	}
	ids, err := confirmedIDs(v)
	if err != nil {
		return page{}, err
	}
	if d.needsReason && reasonOf(v) == "" {
		return page{}, errNoReason
	}
	if d.needsInput {
		if _, err := d.predict(v.Context(), v.api, ids[0], v.PostForm); err != nil && !errors.Is(err, api.ErrNotFound) {
			return page{}, err
		}
	}
	work := &BulkProgress{Act: name, Back: localPath(v.PostFormValue("back")), All: len(ids), Left: map[string]int{}}
	if len(ids) == 1 {
		work.One = string(ids[0])
	}
	return s.startBulkJob(work, func() { s.runAction(v, d, work, ids) }), nil
}

// startBulkJob calls run in the background, waits briefly for it, and returns a redirect to its progress or result.
func (s *Server) startBulkJob(work *BulkProgress, run func()) page {
	done := make(chan struct{})
	id := s.bulkJobs.start(work, func() {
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
		if work.One != "" && len(work.Left)+len(work.Warnings) == 0 {
			return page{to: presenter.MessageURL(work.One)}
		}
	case <-timer.C:
	}
	return page{to: "/done/" + url.PathEscape(s.o.Node) + "/" + id}
}

// runAction applies an action to the messages concurrently, skipping those that have changed since the form
// was opened.
func (s *Server) runAction(v *pageRequest, d messageAction, work *BulkProgress, ids []mail.MessageID) {
	ctx, cancel := s.backgroundContext(v, bulkTimeout)
	defer cancel()
	defer s.bulkJobs.finish(work)
	defer s.cache.invalidate()
	if s.o.Records != nil && len(ids) > 1 {
		var endBatch func()
		ctx, endBatch = s.o.Records.BatchRecords(ctx)
		defer endBatch()
	}
	var all sync.WaitGroup
	defer all.Wait()
	slots := make(chan struct{}, bulkConcurrency)
	for _, id := range ids {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			attemptCtx, cancel := context.WithTimeout(ctx, messageTimeout)
			defer cancel()
			done, err := api.Result{}, errInternal
			_ = goroutine.CatchPanic(s.o.Log, "action "+work.Act+" on "+string(id), func() {
				if changed := checkUnchanged(attemptCtx, v, id); changed != nil {
					err = changed
					return
				}
				done, err = d.do(attemptCtx, v.api, id, v.PostForm, false)
			})
			s.bulkJobs.recordResult(work, id, done, err)
		})
	}
}

// progressPage shows the progress or result of a bulk action.
func (s *Server) progressPage(v *pageRequest) (page, error) {
	node := v.PathValue("node")
	work, err := s.BulkProgress(v.PathValue("id")), error(nil)
	if node != s.o.Node {
		work, err = s.o.BulkProgress(v.Context(), node, v.PathValue("id"))
	}
	switch {
	case err != nil:
		return problemPage(http.StatusServiceUnavailable, "Cannot show the progress of this action", "The action was started on "+node+", which is not responding. The history of each message shows whether the action was applied."), nil
	case work == nil:
		return problemPage(http.StatusNotFound, "The result of this action is no longer available", "The history of each message shows whether the action was applied."), nil
	}
	d := messageActions[work.Act]
	d.done = cmp.Or(d.done, retainedActions[work.Act].done)
	main := notice{Actions: []presenter.Button{{Name: "Back", To: cmp.Or(work.Back, "/"), Main: work.Over}, {Name: "Overview", To: "/"}}}
	if strings.HasPrefix(work.Back, "/messages") {
		main.Actions[0].Name = "Back to the search"
	}
	if work.One != "" {
		main.Actions[0] = presenter.Button{Name: "View message", To: presenter.MessageURL(work.One), Main: work.Over}
	}
	done := work.Tried
	for _, n := range work.Left {
		done -= n
	}
	main.Left = describeReasons(work.Left)
	main.Headline = presenter.Of(d.done, ": ", presenter.Messages(uint64(done)))
	if work.Unknown > 0 {
		main.Headline = presenter.Of(main.Headline, "; outcome unknown for ", presenter.Messages(uint64(work.Unknown)))
	}
	if work.Error != "" {
		main.Notes = []presenter.Line{presenter.Of("The action did not finish, and can be repeated: ", presenter.Reported(work.Error))}
	}
	main.Notes = append(main.Notes, work.describeDetails()...)
	if work.One == "" && len(work.Changed) > 0 {
		main.Notes = append(main.Notes, work.describeChanged(done))
	}
	if !work.Over {
		main.Headline = presenter.Of(d.done, " so far: ", presenter.Count(uint64(done)), " of ", presenter.Messages(uint64(work.All)))
		main.Notes = []presenter.Line{presenter.Of("The action continues if you leave this page.")}
	}
	return page{name: "done", title: fmt.Sprint(d.done, " ", done), navEntry: "Messages", main: main, live: true, reload: !work.Over}, nil
}

// describeReasons returns a line for each reason and its number of messages, the most frequent first.
func describeReasons(counts map[string]int) (lines []presenter.Line) {
	reasons := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})
	for _, reason := range reasons {
		lines = append(lines, presenter.Of(presenter.Messages(uint64(counts[reason])), ": ", presenter.Reported(reason)))
	}
	return lines
}
