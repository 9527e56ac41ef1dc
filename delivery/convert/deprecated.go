package convert

import "io"

// Want is the former name of Requirements.
//
// Deprecated: Use [Requirements].
type Want = Requirements

// Look is the former name of Inspect.
//
// Deprecated: Use [Inspect].
func Look(r io.Reader) (*Survey, error) { return Inspect(r) }
