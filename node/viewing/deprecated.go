package viewing

// Rooms is the former name of Services.
//
// Deprecated: Use [Services].
type Rooms = Services
