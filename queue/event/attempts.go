package event

// AttemptOf returns the attempt of a Delivered, Deferred or Failed event, and nil for all other events.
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

// CountFirstAttempt counts the recipients that the event reports as delivered in a message's first attempt, and
// those deferred or failed in or before it.
func CountFirstAttempt(e Event) (delivered, undelivered int) {
	if a := AttemptOf(e); a == nil || a.Number > 1 {
		return 0, 0
	}
	switch e := e.(type) {
	case *Delivered:
		delivered = len(e.Recipients)
	case *Failed:
		undelivered = len(e.Recipients)
	case *Deferred:
		if e.Error != ErrorNone { // without an error they are only waiting
			undelivered = len(e.Recipients)
		}
	}
	return delivered, undelivered
}
