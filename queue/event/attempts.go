package event

// AttemptOf is the attempt that an event is the outcome of; nil for all other events.
func AttemptOf(e Event) *Attempt {
	switch e := e.(type) {
	case *Delivered:
		return &e.Attempt
	case *Deferred:
		return &e.Attempt
	case *Failed:
		return &e.Attempt
	}
	return nil
}

// FirstAttempt counts the recipients that an event says were delivered at a message's first attempt, and
// those that were deferred or have failed at that or before it.
func FirstAttempt(e Event) (delivered, undelivered int) {
	if a := AttemptOf(e); a == nil || a.Number > 1 {
		return 0, 0
	}
	switch e := e.(type) {
	case *Delivered:
		delivered = len(e.Recipients)
	case *Failed:
		undelivered = len(e.Recipients)
	case *Deferred:
		if e.Error != ErrorNone { // else they merely wait
			undelivered = len(e.Recipients)
		}
	}
	return delivered, undelivered
}
