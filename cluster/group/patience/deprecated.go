package patience

import "time"

// Most is the former name of MaxTimeout.
//
// Deprecated: Use [MaxTimeout].
const Most = MaxTimeout

// Pace is the former name of Estimator.
//
// Deprecated: Use [Estimator].
type Pace = Estimator

// Concerns is the former name of IsRequest.
//
// Deprecated: Use [IsRequest].
func Concerns(b []byte) bool { return IsRequest(b) }

// Now is the former name of Timeout.
//
// Deprecated: Use [Estimator.Timeout].
func (p *Estimator) Now() time.Duration { return p.Timeout() }

// Kept is the former name of Timeout.
//
// Deprecated: Use [Promise.Timeout].
func (p *Promise) Kept() time.Duration { return p.Timeout() }
