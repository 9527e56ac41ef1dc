package window

// Impatient removes and returns up to n jobs that have waited for longer than Limits.Patience and whose
// destination is failing now.
//
// Deprecated: Use [Window.TakeStuck], which also considers broken transactions and recent deliveries.
func (w *Window) Impatient(n int) []*Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*Job
	before := w.now().Add(-w.limits.Patience)
	for _, l := range w.lanes {
		if _, failing := l.Site.Failing(); failing {
			old := l.queue.takeOlderThan(before, n-len(list))
			w.waiting -= len(old)
			list = append(list, old...)
		}
	}
	return list
}
