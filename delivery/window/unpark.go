package window

// UnparkOne releases one message, and reports whether it was parked. It requests no sweep, so the caller must route
// the message.
func (w *Window) UnparkOne(k Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, parked := w.parked[k]
	delete(w.parked, k)
	return parked
}
