package activequeue

import "time"

// UnparkOne releases one parked or paced message, and reports whether it was parked. It requests no sweep, so the
// caller must route the message.
func (w *Queue) UnparkOne(k Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.paced[k]; p != nil {
		p.until = time.Time{}
	}
	_, parked := w.parked[k]
	delete(w.parked, k)
	return parked
}
