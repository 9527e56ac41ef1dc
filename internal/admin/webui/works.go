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

	"quorumta/internal/admin/webui/presenter"
	"quorumta/internal/system/panics"
	"quorumta/mail"
)

// Work is how far an act is. It goes on without its page, and the node that carries it out tells
// the others.
type Work struct {
	// Act is its name in URLs, Back the page from which it was begun.
	Act, Back string
	// All messages are acted on, Tried of them have been.
	All, Tried int
	// Left counts those that stay as they were, by what was in the way.
	Left map[string]int
	// One is the message, where it is one alone.
	One  string
	Over bool
}

const (
	// mostWorks is how many are remembered.
	mostWorks = 100
	// workTime bounds an act, tryTime what it takes for one message.
	workTime, tryTime = 10 * time.Minute, 30 * time.Second
	// atATime is how many messages are acted on beside each other.
	atATime = 16
	// mostReasons is how many reasons are told, and remembered.
	mostReasons = 20
	// workSoon is how long a page waits for an act to be over.
	workSoon = 3 * time.Second
)

// errBroken is why nothing is known of a message: what acted on it has panicked.
var errBroken = errors.New("internal error; see the node’s log, and check the state of the message before you try again")

// works are the acts of this node.
type works struct {
	going sync.WaitGroup

	mu sync.Mutex // guards all below
	by map[string]*Work
	// order is the order in which they were begun.
	order []string
	over  bool
}

// wait has nothing more begun, and returns when nothing goes on.
func (w *works) wait() {
	w.mu.Lock()
	w.over = true
	w.mu.Unlock()
	w.going.Wait()
}

// begin has f do a work, and forgets the oldest that is over. Without an id the server ends.
func (w *works) begin(work *Work, f func()) (id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over {
		return ""
	}
	w.going.Go(f)
	if w.by == nil {
		w.by = map[string]*Work{}
	}
	if len(w.order) >= mostWorks {
		if i := slices.IndexFunc(w.order, func(id string) bool { return w.by[id].Over }); i >= 0 {
			delete(w.by, w.order[i])
			w.order = slices.Delete(w.order, i, i+1)
		}
	}
	id = strings.ToLower(rand.Text())
	w.by[id], w.order = work, append(w.order, id)
	return id
}

// tried notes what came of a message.
func (w *works) tried(work *Work, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	work.Tried++
	if err == nil {
		return
	}
	why := err.Error()
	if _, known := work.Left[why]; !known && len(work.Left) >= mostReasons {
		why = "other errors; see the node’s log"
	}
	work.Left[why]++
}

func (w *works) end(work *Work) {
	w.mu.Lock()
	defer w.mu.Unlock()
	work.Over = true
}

// Work is how far an act is that was begun at this node; nil for one that is forgotten.
func (s *Server) Work(id string) *Work {
	s.works.mu.Lock()
	defer s.works.mu.Unlock()
	work := s.works.by[id]
	if work == nil {
		return nil
	}
	now := *work
	now.Left = maps.Clone(work.Left)
	return &now
}

// act does what was counted. It goes on when its page is gone.
func (s *Server) act(v *visit) (page, error) {
	name := v.PathValue("act")
	d, ok := deeds[name]
	if !ok {
		return problem(http.StatusNotFound, "Unknown action"), nil
	}
	ids := strings.Fields(v.PostFormValue("ids"))
	if len(ids) == 0 || len(ids) > mostAtOnce {
		return problem(http.StatusBadRequest, "Invalid message selection", "Go back and select between 1 and 5,000 messages."), nil
	}
	if d.why && strings.TrimSpace(v.PostFormValue("why")) == "" {
		return problem(http.StatusBadRequest, "A reason is required", "Go back and enter a reason for the audit log."), nil
	}
	work := &Work{Act: name, Back: within(v.PostFormValue("back")), All: len(ids), Left: map[string]int{}}
	if len(ids) == 1 {
		work.One = ids[0]
	}
	over := make(chan struct{})
	id := s.works.begin(work, func() {
		defer close(over)
		s.work(v, d, work, ids)
	})
	if id == "" {
		return problem(http.StatusServiceUnavailable, "This node is shutting down", "Nothing was changed. Open this page on another node."), nil
	}
	timer := time.NewTimer(workSoon)
	defer timer.Stop()
	select {
	case <-over:
		if work.One != "" && len(s.Work(id).Left) == 0 {
			return page{to: presenter.MessageURL(work.One)}, nil
		}
	case <-timer.C:
	}
	return page{to: "/done/" + url.PathEscape(s.o.Node) + "/" + id}, nil
}

// work acts on messages, some beside each other.
func (s *Server) work(v *visit, d deed, work *Work, ids []string) {
	ctx, cancel := s.lasting(v, workTime)
	defer cancel()
	defer s.works.end(work)
	defer s.slow.forget()
	var all sync.WaitGroup
	defer all.Wait()
	places := make(chan struct{}, atATime)
	for _, id := range ids {
		places <- struct{}{}
		all.Go(func() {
			defer func() { <-places }()
			trying, cancel := context.WithTimeout(ctx, tryTime)
			defer cancel()
			err := errBroken
			_ = panics.Try(s.o.Log, "action "+work.Act+" on "+id, func() {
				if changed := changedSince(trying, v, mail.MessageID(id)); changed != nil {
					err = changed
					return
				}
				err = d.do(trying, v.api, mail.MessageID(id), v.PostForm)
			})
			s.works.tried(work, err)
		})
	}
}

// done tells how far an act is, or what came of it.
func (s *Server) done(v *visit) (page, error) {
	node := v.PathValue("node")
	work, err := s.Work(v.PathValue("id")), error(nil)
	if node != s.o.Node {
		work, err = s.o.Work(v.Context(), node, v.PathValue("id"))
	}
	switch {
	case err != nil:
		return problem(http.StatusServiceUnavailable, "The node that runs this action is not responding", "Only "+node+" can report the progress. The history of each message shows whether the action was applied."), nil
	case work == nil:
		return problem(http.StatusNotFound, "The result of this action is no longer available", "The history of each message shows whether the action was applied."), nil
	}
	d := deeds[work.Act]
	main := notice{Acts: []presenter.Button{{Name: "Back", To: cmp.Or(work.Back, "/"), Main: work.Over}, {Name: "Overview", To: "/"}}}
	if strings.HasPrefix(work.Back, "/messages") {
		main.Acts[0].Name = "View messages"
	}
	if work.One != "" {
		main.Acts[0] = presenter.Button{Name: "View message", To: presenter.MessageURL(work.One), Main: work.Over}
	}
	reasons := slices.SortedFunc(maps.Keys(work.Left), func(a, b string) int {
		return cmp.Or(cmp.Compare(work.Left[b], work.Left[a]), strings.Compare(a, b))
	})
	done := work.Tried
	for _, why := range reasons {
		done -= work.Left[why]
		main.Left = append(main.Left, presenter.Of(presenter.Messages(uint64(work.Left[why])), ": ", presenter.Named(why)))
	}
	main.Headline = presenter.Of(d.done, ": ", presenter.Messages(uint64(done)))
	if !work.Over {
		main.Headline = presenter.Of(d.done, " so far: ", presenter.Count(uint64(done)), " of ", presenter.Messages(uint64(work.All)))
		main.Notes = []presenter.Line{presenter.Of("The action continues if you leave this page.")}
	}
	return page{name: "done", title: fmt.Sprint(d.done, " ", done), here: "Messages", main: main, live: true, going: !work.Over}, nil
}
