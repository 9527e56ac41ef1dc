package event

// FallbackQueueMarker in Accepted.Rules marks a message that a node stored by itself before the cluster got it. RuleNames
// keeps it, so that the history shows it.
const FallbackQueueMarker = "(fallback queue)"
