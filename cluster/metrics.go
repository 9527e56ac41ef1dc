package cluster

// publishMetrics exports the metrics for storage, differing settings and redundancy until stop is called. Failures
// are only logged, because a missing metric must not stop mail.
func (n *Node) publishMetrics() (stop func()) {
	var registered []func() error
	track := func(unregister func() error, err error) {
		if err != nil {
			n.o.Log.Warn("failed to register a metric", "err", err)
			return
		}
		registered = append(registered, unregister)
	}
	track(localOf(n).store.PublishMetrics(n.o.Meter))
	track(n.publishDifferences())
	track(n.publishSingleCopyShards())
	return func() {
		for _, unregister := range registered {
			_ = unregister() // it fails only if the meter has shut down
		}
	}
}
