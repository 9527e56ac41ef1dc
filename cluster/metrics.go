package cluster

// publishMetrics exports the metrics for storage and differing settings until stop is called. Failures are
// only logged, because a missing metric must not stop mail.
func (n *Node) publishMetrics() (stop func()) {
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
	return func() {
		_ = unregister()
		_ = unregisterToo()
	} // they fail only if the meter has shut down
}
