package transcript

import (
	"context"
	"crypto/tls"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Kind says who sent a line. The node is the server of its clients, and the client of its next hops.
type Kind string

// The kinds of lines. A Note describes something other than a command or reply.
const (
	Client Kind = "client"
	Server Kind = "server"
	Note   Kind = "note"
)

// Line is one line of a transcript. Its text is untrusted.
type Line struct {
	At time.Time `json:"at"`
	// Session numbers the connections of one capture on one node. A session's first line names its peer.
	Session int    `json:"session"`
	Kind    Kind   `json:"kind"`
	Text    string `json:"text"`
}

// TextWithMarker returns the text after a marker of its kind, as in the examples of RFC 5321.
func (l *Line) TextWithMarker() string {
	switch l.Kind {
	case Client:
		return "C: " + l.Text
	case Server:
		return "S: " + l.Text
	}
	return "-- " + l.Text
}

// Peer is the other end of a connection.
type Peer struct {
	// Addr is invalid for a Unix socket.
	Addr netip.AddrPort
	// Listener is set for a client.
	Listener string
	// Host is set for a next hop. Alias is the configured name that led to it, if that differs.
	Host, Alias string
}

func (p *Peer) isNextHop() bool { return p.Host != "" }

// describe returns the first line of a session with p.
func (p *Peer) describe() string {
	switch {
	case p.isNextHop() && p.Addr.IsValid():
		return "connection to " + p.Host + " (" + p.Addr.String() + ")"
	case p.isNextHop():
		return "connection to " + p.Host
	case p.Addr.IsValid():
		return "connection from " + p.Addr.Addr().String() + " to listener " + p.Listener
	}
	return "local connection to listener " + p.Listener
}

// maxBacklogLines limits the lines that a session keeps until its login is known.
const maxBacklogLines = 48

// Session receives the dialogue of one connection. One goroutine uses it at a time. A nil Session records nothing.
type Session struct {
	recorder *Recorder
	peer     Peer
	login    string
	// serial is that of the newest capture when the connection was opened.
	serial uint64
	// checked is the list of captures for which numberByRecording and awaitsLogin are valid.
	checked *[]*recording
	// numberByRecording holds the captures that select the session, each with the session's number or, before its first line, 0.
	numberByRecording map[*recording]int
	// awaitsLogin is set while a capture may yet select the session by its login. backlog has the lines until then.
	awaitsLogin bool
	backlog     []Line
}

// Open returns the session of a new connection, or nil if r is nil.
func (r *Recorder) Open(p Peer) *Session {
	if r == nil {
		return nil
	}
	return &Session{recorder: r, peer: p, serial: r.serial.Load()}
}

// Active reports whether lines are wanted. Without a running capture it costs one atomic load, so callers check it
// before they format anything.
func (s *Session) Active() bool {
	return s != nil && s.recorder.running.Load() != nil && s.updateSelection()
}

// updateSelection reports whether the session's lines must be recorded: a capture selects it, or may still select it by its
// login. It matches the session against the running captures again if they have changed.
func (s *Session) updateSelection() bool {
	running := s.recorder.running.Load()
	if running != nil && running != s.checked {
		s.checked = running
		s.awaitsLogin = false
		if s.numberByRecording == nil {
			s.numberByRecording = map[*recording]int{}
		}
		maps.DeleteFunc(s.numberByRecording, func(capture *recording, _ int) bool { return !slices.Contains(*running, capture) })
		for _, capture := range *running {
			// The key's presence selects the session, whose number is 0 until its first line.
			if s.numberByRecording[capture] == 0 && capture.matches(&s.peer, s.login) {
				s.numberByRecording[capture] = 0
			}
			if capture.Login != "" && s.login == "" && !s.peer.isNextHop() {
				s.awaitsLogin = true
			}
		}
	}
	return len(s.numberByRecording) > 0 || (s.awaitsLogin && len(s.backlog) < maxBacklogLines)
}

// SetLogin sets the folded name that the client has or claims. It selects captures and is never recorded, because it
// may be a password in the wrong field.
func (s *Session) SetLogin(login string) {
	if s != nil && login != s.login {
		s.login = login
		s.checked = nil
	}
}

// Add records a line.
func (s *Session) Add(kind Kind, text string) {
	if !s.Active() {
		return
	}
	if len(text) > maxLineBytes {
		text = strings.ToValidUTF8(text[:maxLineBytes], "") + ellipsis
	}
	line := Line{At: time.Now(), Kind: kind, Text: strings.Clone(text)}
	for x, number := range s.numberByRecording {
		if number == 0 {
			number = s.recorder.add(x, 0, s.openingLines(x, line.At)...)
			s.numberByRecording[x] = number
		}
		s.recorder.add(x, number, line)
	}
	if s.awaitsLogin && len(s.backlog) < maxBacklogLines {
		s.backlog = append(s.backlog, line)
	}
}

// AddTLS records a successful handshake.
func (s *Session) AddTLS(state *tls.ConnectionState) {
	if s.Active() {
		s.Add(Note, tls.VersionName(state.Version)+" started with "+tls.CipherSuiteName(state.CipherSuite))
	}
}

// openingLines returns the lines with which the session begins in a recording.
func (s *Session) openingLines(x *recording, now time.Time) []Line {
	first := Line{At: now, Kind: Note, Text: s.peer.describe()}
	if x.serial > s.serial {
		first.Text += ", opened before the capture"
		return []Line{first}
	}
	if len(s.backlog) > 0 {
		first.At = s.backlog[0].At
	}
	lines := append([]Line{first}, s.backlog...)
	if len(s.backlog) == maxBacklogLines {
		lines = append(lines, Line{At: now, Kind: Note, Text: "further lines before the login are omitted"})
	}
	return lines
}

type contextKey struct{}

// NewContext returns a context that gives s to the SMTP connection that is created with it.
func NewContext(ctx context.Context, s *Session) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// FromContext returns the session of NewContext, or nil.
func FromContext(ctx context.Context) *Session {
	s, _ := ctx.Value(contextKey{}).(*Session)
	return s
}
