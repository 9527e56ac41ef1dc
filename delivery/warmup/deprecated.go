package warmup

// Worse is the former name of BlocksGrowth.
//
// Deprecated: Use [Day.BlocksGrowth].
func (d Day) Worse() bool { return d.BlocksGrowth() }

// HasRoom is the former name of HasCapacity.
//
// Deprecated: Use [Tracker.HasCapacity].
func (t *Tracker) HasRoom(s Share, recipient string) bool { return t.HasCapacity(s, recipient) }
