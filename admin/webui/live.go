package webui

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/internal/goroutine"
)

const (
	// liveInterval is how often an open page is rendered again. maxStreamAge limits one stream, after which
	// the browser reconnects.
	liveInterval = 2 * time.Second
	maxStreamAge = time.Hour
	// nodeInterval is how often a page receives a new nodeEvent, whose token expires after a few minutes.
	nodeInterval = 20 * time.Second
)

// streamUpdates keeps an open page current with server-sent events: "main" with its content whenever that
// changes, "asof" with the time of each update, "wait" while there is none, and "node" with a nodeEvent.
func (s *Server) streamUpdates(w http.ResponseWriter, r *http.Request) {
	at, err := url.Parse(localPath(r.FormValue("page")))
	user := s.o.Auth.Authenticate(r)
	if err != nil || user.IsZero() {
		http.Error(w, "not logged in", http.StatusUnauthorized)
		return
	}
	release, ok := s.perUser.Acquire(user.Name)
	if !ok {
		w.Header().Set("Retry-After", "60")
		http.Error(w, "live updates are unavailable because you have too many pages open", http.StatusServiceUnavailable)
		return
	}
	defer release()
	select {
	case s.streams <- struct{}{}:
		defer func() { <-s.streams }()
	default:
		w.Header().Set("Retry-After", "60")
		http.Error(w, "live updates are unavailable because too many web UI pages are connected to this node", http.StatusServiceUnavailable)
		return
	}
	out := http.NewResponseController(w)
	_ = out.SetReadDeadline(time.Time{}) // nothing more is read from the client
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	sendEvent := func(event, data string) bool {
		_ = out.SetWriteDeadline(time.Now().Add(10 * time.Second)) // not every writer supports deadlines
		_, err := fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, data)
		return err == nil && out.Flush() == nil
	}
	tick := time.NewTicker(liveInterval)
	defer tick.Stop()
	expired := time.After(maxStreamAge)
	var describedAt time.Time
	for last := []byte(nil); ; {
		if time.Since(describedAt) > nodeInterval {
			describedAt = time.Now()
			sendEvent("node", s.describeNode(r, at)) // a failure also ends the next event
		}
		now, known := s.awaitMain(r, at, func() { sendEvent("wait", "") })
		if !known {
			sendEvent("over", "")
			return
		}
		if now != nil && !bytes.Equal(now, last) {
			text, _ := json.Marshal(string(now)) // a string always encodes
			if !sendEvent("main", string(text)) {
				return
			}
		}
		clock := clockOf(r)
		switch {
		case now == nil: // no data, so the page keeps its previous content
			if !sendEvent("wait", "") {
				return
			}
		case !sendEvent("asof", clock.WithSeconds(clock.Now)):
			return
		default:
			last = now
		}
		select {
		case <-tick.C:
		case <-expired:
			return
		case <-r.Context().Done():
			return
		}
	}
}

// nodeEvent tells a page which node updates it, since a floating address can move, and how to fail over.
type nodeEvent struct {
	Name   string    `json:"name"`
	Others []navLink `json:"others"`
	// Token continues the session on one of the others. It is "" for a user with a certificate.
	Token string `json:"token"`
}

// describeNode returns the nodeEvent for the page at the given URL, as JSON.
func (s *Server) describeNode(r *http.Request, at *url.URL) string {
	text, _ := json.Marshal(nodeEvent{Name: s.o.Node, Others: s.otherNodes(at.RequestURI()), Token: s.o.Auth.HandoverToken(r)}) // strings always encode
	return string(text)
}

// otherNodes returns links to the given path on the other nodes.
func (s *Server) otherNodes(path string) []navLink {
	links := []navLink{}
	for name, at := range s.o.PeerURLs() {
		links = append(links, navLink{Name: name, To: strings.TrimSuffix(at, "/") + path})
	}
	slices.SortFunc(links, func(a, b navLink) int { return strings.Compare(a.Name, b.Name) })
	return links
}

// contentSecurityPolicyFor returns the Content-Security-Policy of a page that may probe other nodes and fail over to them.
func contentSecurityPolicyFor(nodes []navLink) string {
	var sources strings.Builder
	sources.WriteString("'self'")
	for _, node := range nodes {
		if u, err := url.Parse(node.To); err == nil && !strings.ContainsAny(u.Host, ";,'[") {
			sources.WriteString(" " + u.Scheme + "://" + u.Host)
		}
	}
	return strings.NewReplacer("connect-src 'self'", "connect-src "+sources.String(), "form-action 'self'", "form-action "+sources.String()).
		Replace(contentSecurityPolicy)
}

// awaitMain is like renderMain, but calls onWait every liveInterval until it returns. A page can thus tell a slow
// cluster from a dead node.
func (s *Server) awaitMain(r *http.Request, at *url.URL, onWait func()) (part []byte, hasSession bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		hasSession = true
		_ = goroutine.CatchPanic(s.o.Log, at.Path, func() { part, hasSession = s.renderMain(r, at) }) // the page is not updated
	}()
	for {
		select {
		case <-done:
			return part, hasSession
		case <-time.After(liveInterval):
			onWait()
		}
	}
}

// renderMain renders the main content of the page at the given URL for the user of r. hasSession is false if the
// session has ended.
func (s *Server) renderMain(r *http.Request, at *url.URL) (part []byte, hasSession bool) {
	if s.o.Auth.Authenticate(r).IsZero() {
		return nil, false
	}
	ctx := context.WithValue(r.Context(), mainContentKey{}, &part)
	inner := r.Clone(ctx)
	inner.Method = http.MethodGet
	inner.URL = at
	inner.RequestURI = at.RequestURI()
	inner.Form = nil
	inner.PostForm = nil
	inner.Header.Del("Sec-Fetch-Site")
	s.pages.ServeHTTP(discardWriter{http.Header{}}, inner)
	return part, true
}

// discardWriter is a ResponseWriter that discards its output.
type discardWriter struct{ header http.Header }

func (w discardWriter) Header() http.Header         { return w.header }
func (w discardWriter) WriteHeader(int)             {}
func (w discardWriter) Write(b []byte) (int, error) { return len(b), nil }
