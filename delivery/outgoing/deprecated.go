package outgoing

import "quorumta/delivery/egress"

// Form is the former name of Prepared.
//
// Deprecated: Use [Prepared].
type Form = Prepared

// Letter is the former name of Input.
//
// Deprecated: Use [Input].
type Letter = Input

// Fit is the former name of Convert.
//
// Deprecated: Use [Input.Convert].
func (l *Input) Fit(sevenBit bool, settings egress.Convert) error {
	return l.Convert(sevenBit, settings)
}
