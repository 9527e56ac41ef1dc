package disk

// Scarce is the former name of CriticallyLow.
//
// Deprecated: Use [Watch.CriticallyLow].
func (w *Watch) Scarce() bool { return w.CriticallyLow() }
