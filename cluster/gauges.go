package cluster

// publish tells of the store, its disk and settings that differ for as long as the node runs. A metric that
// cannot be made keeps no mail.
func (n *Node) publish() (stop func()) {
	unregister, err := localOf(n).store.PublishMetrics(n.o.Meter)
	if err != nil {
		n.o.Log.Warn("failed to register storage metrics", "err", err)
		return func() {}
	}
	unregisterToo, err := n.publishDifferences()
	if err != nil {
		n.o.Log.Warn("failed to register the metric for differing settings", "err", err)
		unregisterToo = func() error { return nil }
	}
	return func() { _, _ = unregister(), unregisterToo() } // they fail only for a meter that is gone
}
