package retry

// Said is the former name of RuleResult.
//
// Deprecated: Use [RuleResult].
type Said = RuleResult
