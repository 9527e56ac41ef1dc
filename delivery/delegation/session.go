package delegation

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxSessions limits the tasks that a helper works on at once. It reports further ones as Unavailable.
const maxSessions = 4096

// errUnknownSession means that the helper has restarted, or has given up waiting for the leader.
var errUnknownSession = errors.New("the delegated delivery has already ended on this node")

// Replica is a *leader.Leader. Package site imports this package, which therefore must not depend on the queue.
type Replica interface {
	// LacksKey reports whether this node cannot decrypt the message.
	LacksKey(*event.Accepted) bool
}

// Session is the helper's end of one delegation. Its methods are safe for concurrent use.
type Session struct {
	Task *Task
	// Replica reads this node's replica of the shard, which has supplied Message. Both are set before the first job
	// of the session is created.
	Replica Replica
	Message *state.Message
	// Fallback is set if the message is in this node's fallback queue.
	Fallback FallbackLog

	ctx      context.Context
	cancel   context.CancelFunc
	expiry   *time.Timer
	steps    chan pendingStep
	attempts atomic.Int64

	// The Server's mutex guards these fields. sequence is that of the next request, whose answer goes to awaited.
	sequence        int
	pendingResponse chan Response
}

// pendingStep is a step whose sender is waiting for the answer.
type pendingStep struct {
	Step
	response chan Response
}

// Context returns a context that is canceled when the delegation has ended.
func (s *Session) Context() context.Context { return s.ctx }

// NextAttempt returns a new value for Step.Attempt.
func (s *Session) NextAttempt() int { return int(s.attempts.Add(1)) }

// Request passes a step to the leader and returns its answer, which is not OK if the delegation ends first.
func (s *Session) Request(step Step) Response {
	pending := pendingStep{Step: step, response: make(chan Response, 1)}
	select {
	case s.steps <- pending:
	case <-s.ctx.Done():
		return Response{}
	}
	select {
	case response := <-pending.response:
		return response
	case <-s.ctx.Done():
	}
	select {
	case response := <-pending.response: // it came with the last request
		return response
	default:
		return Response{}
	}
}

// Server runs the tasks that leaders delegate to this node. It is safe for concurrent use.
type Server struct {
	work    func(*Session) Action
	running sync.WaitGroup

	mu       sync.Mutex
	sessions map[string]*Session
	open     bool
}

// NewServer returns a Server that calls work in a new goroutine for each task. work returns the last step. The
// Server accepts no task before Open.
func NewServer(work func(*Session) Action) *Server {
	return &Server{work: work, sessions: map[string]*Session{}}
}

// Register adds the Server's RPC handler to r.
func (v *Server) Register(r rpc.Registry) { method.Handle(r, v.serve) }

// Open makes the Server accept tasks.
func (v *Server) Open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open = true
}

// Drain makes the Server refuse new tasks.
func (v *Server) Drain() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open = false
}

// Wait waits for the sessions to end. Call it after Drain.
func (v *Server) Wait() { v.running.Wait() }

// serve passes on the answer in a request, and waits for the session's next step.
func (v *Server) serve(ctx context.Context, r request) (Step, error) {
	if r.Task != nil && !v.start(r) {
		return Step{Action: Unavailable}, nil
	}
	s := v.resume(r)
	if s == nil {
		return Step{}, errUnknownSession
	}
	if r.End {
		s.cancel()
		return Step{}, nil
	}
	wait := time.NewTimer(pollWait)
	defer wait.Stop()
	select {
	case pending := <-s.steps:
		v.mu.Lock()
		defer v.mu.Unlock()
		s.pendingResponse = pending.response
		return pending.Step, nil
	case <-wait.C:
		return Step{}, nil
	case <-ctx.Done():
		s.cancel()
		return Step{}, ctx.Err()
	}
}

// start creates the session for a task, and reports whether that was possible.
func (v *Server) start(r request) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.open || len(v.sessions) >= maxSessions || v.sessions[r.Session] != nil {
		return false
	}
	s := &Session{Task: r.Task, steps: make(chan pendingStep)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.expiry = time.AfterFunc(sessionTTL, s.cancel)
	v.sessions[r.Session] = s
	v.running.Go(func() {
		s.Request(Step{Action: v.work(s)})
		s.cancel()
		v.mu.Lock()
		defer v.mu.Unlock()
		s.expiry.Stop()
		delete(v.sessions, r.Session)
	})
	return true
}

// resume delivers a request's answer and returns its session, or nil if the request is not the expected one.
func (v *Server) resume(r request) *Session {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.sessions[r.Session]
	if s == nil || s.sequence != r.Sequence || s.ctx.Err() != nil {
		return nil
	}
	s.sequence++
	s.expiry.Reset(sessionTTL)
	if s.pendingResponse != nil {
		s.pendingResponse <- r.Response
		s.pendingResponse = nil
	}
	return s
}
