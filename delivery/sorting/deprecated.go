package sorting

// Ended is the former name of Unrouted.
//
// Deprecated: Use [Unrouted].
type Ended = Unrouted

// Places is the former name of Result.
//
// Deprecated: Use [Result].
type Places = Result

// One is the former name of RoutedRecipient.
//
// Deprecated: Use [RoutedRecipient].
type One = RoutedRecipient
