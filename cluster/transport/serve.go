package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// maxReadAhead is how many appends are buffered per connection while one is being processed.
const maxReadAhead = 32

// acceptLoop serves incoming append connections until the stream layer is closed.
func (t *Transport) acceptLoop() {
	for {
		conn, err := t.o.Stream.AcceptAppends()
		if err != nil {
			return
		}
		t.running.Go(func() { t.serveAppends(&appendConn{Conn: conn}) })
	}
}

// serveAppends passes a connection's appends to Raft until it closes. Pipelined appends that have arrived
// meanwhile are merged, so that they share one sync.
func (t *Transport) serveAppends(l *appendConn) {
	readAhead := make(chan *raft.AppendEntriesRequest, maxReadAhead)
	ended := make(chan struct{})
	defer close(ended)
	defer l.Close()
	t.running.Go(func() { t.readAhead(l, readAhead, ended) })
	var next *raft.AppendEntriesRequest
	for {
		first := next
		if first == nil {
			first = <-readAhead
			if first == nil {
				return
			}
		}
		var appends []*raft.AppendEntriesRequest
		appends, next = gatherContiguous(first, readAhead)
		if !t.processAppends(l, appends) {
			return
		}
	}
}

// readAhead reads appends into readAhead until the connection fails, and then closes readAhead.
func (t *Transport) readAhead(l *appendConn, readAhead chan<- *raft.AppendEntriesRequest, ended <-chan struct{}) {
	defer close(readAhead)
	for {
		req, err := t.readAppend(l)
		if errors.Is(err, errMalformed) {
			t.o.Log.Error("cannot read a log replication request from another node", "peer", l.RemoteAddr().String(), "err", err)
		}
		if err != nil {
			return
		}
		select {
		case readAhead <- req:
		case <-ended:
			return
		}
	}
}

// gatherContiguous returns first and the buffered appends that directly continue it, up to a size limit. next
// is the append that did not continue them, if any.
func gatherContiguous(
	first *raft.AppendEntriesRequest, readAhead <-chan *raft.AppendEntriesRequest,
) (appends []*raft.AppendEntriesRequest, next *raft.AppendEntriesRequest) {
	appends = []*raft.AppendEntriesRequest{first}
	size := 0
	count := 0
	for last := first; ; last = next {
		for _, e := range last.Entries {
			size += len(e.Data) + entryOverhead
		}
		count += len(last.Entries)
		if len(last.Entries) == 0 || size > appendLimit || count > maxEntries/2 {
			return appends, nil
		}
		select {
		case next = <-readAhead:
		default:
			return appends, nil
		}
		end := last.Entries[len(last.Entries)-1]
		if next == nil || next.Term != first.Term || next.PrevLogEntry != end.Index || next.PrevLogTerm != end.Term {
			return appends, next
		}
		appends = append(appends, next)
	}
}

// processAppends merges contiguous appends into one request to Raft, and sends a response to each. It reports
// whether the connection is still usable.
func (t *Transport) processAppends(l *appendConn, appends []*raft.AppendEntriesRequest) bool {
	merged := appends[0]
	var onResponses []func(raft.RPCResponse)
	for i, request := range appends {
		if end := t.o.TraceAppend(request.Entries); end != nil {
			onResponses = append(onResponses, end)
		}
		if i == 1 {
			combined := *merged
			merged = &combined
			combined.Entries = append([]*raft.Log(nil), combined.Entries...)
		}
		if i > 0 {
			merged.Entries = append(merged.Entries, request.Entries...)
			merged.LeaderCommitIndex = request.LeaderCommitIndex
		}
	}
	responses := make(chan raft.RPCResponse, 1)
	select {
	case t.appends <- raft.RPC{Command: merged, RespChan: responses}:
	case <-t.done:
		return false
	}
	select {
	case a := <-responses:
		for _, end := range onResponses {
			end(a)
		}
		for range appends {
			if l.reply(a) != nil {
				return false
			}
		}
		return true
	case <-t.done:
		return false
	}
}
