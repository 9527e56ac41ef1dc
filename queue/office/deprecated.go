package office

// Office is the former name of Leader.
//
// Deprecated: Use [Leader].
type Office = Leader

// ErrNotInOffice is the former name of ErrLeadershipLost.
//
// Deprecated: Use [ErrLeadershipLost].
var ErrNotInOffice = ErrLeadershipLost
