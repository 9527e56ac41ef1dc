package window

import "quorumta/delivery/site"

// Impatient removes and returns up to n jobs that have waited for longer than Limits.Patience and whose
// destination is failing now.
//
// Deprecated: Use [Window.TakeStuck], which also considers broken transactions and recent deliveries.
func (w *Window) Impatient(n int) []*Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*Job
	before := w.now().Add(-w.limits.Patience)
	for _, dq := range w.destQueues {
		if _, failing := dq.Site.Failing(); failing {
			old := dq.queue.takeOlderThan(before, n-len(list))
			w.waiting -= len(old)
			list = append(list, old...)
		}
	}
	return list
}

// Unnoticed is the former name of RecoveryDetectionDelay.
//
// Deprecated: Use [RecoveryDetectionDelay].
const Unnoticed = RecoveryDetectionDelay

// WaysOut is the former name of Upstreams.
//
// Deprecated: Use [Upstreams].
type WaysOut = Upstreams

// Office is the former name of Leadership.
//
// Deprecated: Use [Gap.Leadership].
func (g Gap) Office() Leadership { return g.Leadership() }

// Ahead is the former name of Prefetch.
//
// Deprecated: Use [Window.Prefetch].
func (w *Window) Ahead(dq *DestinationQueue) *Job { return w.Prefetch(dq) }

// Ended is the former name of ReleaseWorker.
//
// Deprecated: Use [Window.ReleaseWorker].
func (w *Window) Ended(dq *DestinationQueue) { w.ReleaseWorker(dq) }

// Enter is the former name of AddLeadership.
//
// Deprecated: Use [Window.AddLeadership].
func (w *Window) Enter(leadership Leadership) { w.AddLeadership(leadership) }

// Leave is the former name of RemoveLeadership.
//
// Deprecated: Use [Window.RemoveLeadership].
func (w *Window) Leave(leadership Leadership) { w.RemoveLeadership(leadership) }

// PassOn is the former name of FailOver.
//
// Deprecated: Use [Window.FailOver].
func (w *Window) PassOn(old *Job, recipients []uint32, upstreams *Upstreams, to *site.Site) *DestinationQueue {
	return w.FailOver(old, recipients, upstreams, to)
}

// Rung is the former name of TakeDueForRouting.
//
// Deprecated: Use [Window.TakeDueForRouting].
func (w *Window) Rung() []Key { return w.TakeDueForRouting() }

// Starts is the former name of AcquireWorkers.
//
// Deprecated: Use [Window.AcquireWorkers].
func (w *Window) Starts() []*DestinationQueue { return w.AcquireWorkers() }

// Stirred is the former name of WorkerExited.
//
// Deprecated: Use [Window.WorkerExited].
func (w *Window) Stirred() <-chan struct{} { return w.WorkerExited() }

// Where is the former name of Locate.
//
// Deprecated: Use [Window.Locate].
func (w *Window) Where(k Key) (jobs []*Job, routing bool) { return w.Locate(k) }

// Office is the former name of Leadership.
//
// Deprecated: Use [Leadership].
type Office = Leadership

// Lane is the former name of DestinationQueue.
//
// Deprecated: Use [DestinationQueue].
type Lane = DestinationQueue
