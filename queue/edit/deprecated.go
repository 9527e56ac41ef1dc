package edit

// Wish is the former name of Request.
//
// Deprecated: Use [Request].
type Wish = Request
