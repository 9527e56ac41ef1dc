package activequeue

import "quorumta/delivery/site"

// growth is what a destination queue needs to ask for further connections.
type growth struct {
	// nextBytes is the likely size of the message that a new worker takes: that of a job that has just arrived, and
	// otherwise largestBytes, the largest that the queue has had.
	nextBytes, largestBytes int64
	// paced counts the arrivals that have started no worker only because the answer was site.Paced.
	paced int
}

// recordArrival records the size of a new job's message.
func (g *growth) recordArrival(sizeBytes int64) {
	g.nextBytes = sizeBytes
	g.largestBytes = max(g.largestBytes, sizeBytes)
}

// acquireSlot asks the destination for another connection, and reports whether it was granted.
func (destQueue *DestinationQueue) acquireSlot() bool {
	g := &destQueue.growth
	jobs := max(1, destQueue.queue.len())
	switch destQueue.Site.Admit(site.Backlog{Jobs: jobs, SizeBytes: g.nextBytes}) {
	case site.Admitted:
		g.nextBytes = g.largestBytes
		g.paced = max(0, g.paced-1)
		return true
	case site.Paced:
		g.paced = min(g.paced+1, jobs)
	case site.Denied:
		g.paced = 0
	}
	return false
}

// workersWanted returns how many workers may start at once for the waiting jobs: one, or those that were paced.
func (destQueue *DestinationQueue) workersWanted() int {
	return min(destQueue.queue.len(), max(1, destQueue.growth.paced))
}
