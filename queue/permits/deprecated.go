package permits

import "time"

// Holds is the former name of CurrentGrant.
//
// Deprecated: Use [Permit.CurrentGrant].
func (p *Permit) Holds() (Grant, time.Time) { return p.CurrentGrant() }
