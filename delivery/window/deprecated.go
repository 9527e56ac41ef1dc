package window

// Impatient is TakeStuck with Limits.Patience.
//
// Deprecated: Use [Window.TakeStuck].
func (w *Window) Impatient(n int) []*Job {
	w.mu.Lock()
	patience := w.limits.Patience
	w.mu.Unlock()
	return w.TakeStuck(n, patience)
}
