package site

import (
	"slices"
	"time"
)

// Hang is a session in which the host has been silent for much longer than working hosts are. SMTP timeouts take up to
// ten minutes, so the destination would look healthy for as long.
type Hang struct {
	// Since is when the session began to wait, and NoticedAt when that had lasted too long.
	Since, NoticedAt time.Time
	Failure          Failure
	// ended is set by EndHang. The Site's mutex guards it and NoticedAt.
	ended bool
}

// BeginHang records a hang, unless EndHang has already been called for it. It affects only Status.
func (s *Site) BeginHang(h *Hang) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !h.ended {
		h.NoticedAt = s.set.o.Now()
		s.hangs = append(s.hangs, h)
	}
}

// EndHang records that the session has received a reply, or has ended.
func (s *Site) EndHang(h *Hang) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.ended = true
	s.hangs = slices.DeleteFunc(s.hangs, func(x *Hang) bool { return x == h })
}
