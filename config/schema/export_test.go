package schema

// MixedPaths lets external tests assert which types implement mixedPaths.
type MixedPaths = mixedPaths
