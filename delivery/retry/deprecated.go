package retry

// Said is the former name of RuleResult.
//
// Deprecated: Use [RuleResult].
type Said = RuleResult

// Ours is the former name of Internal.
//
// Deprecated: Use [Internal].
const Ours = Internal

// Fits is the former name of RuleMatched.
//
// Deprecated: Use [RuleMatched].
const Fits = RuleMatched

// Passes is the former name of RuleSkipped.
//
// Deprecated: Use [RuleSkipped].
const Passes = RuleSkipped

// Broken is the former name of RuleFailed.
//
// Deprecated: Use [RuleFailed].
const Broken = RuleFailed
