package parameter

// Wishes is the former name of ExtraMailOptions.
//
// Deprecated: Use [ExtraMailOptions].
type Wishes = ExtraMailOptions
