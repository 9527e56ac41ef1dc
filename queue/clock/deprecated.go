package clock

import "time"

// Right is the former name of Corrected.
//
// Deprecated: Use [Watch.Corrected].
func (w *Watch) Right() time.Time { return w.Corrected() }
