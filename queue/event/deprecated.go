package event

// KeptContent is the former name of RetainedContentVersion.
//
// Deprecated: Use [RetainedContentVersion].
const KeptContent = RetainedContentVersion

// AtLevel is the former name of Downgrade.
//
// Deprecated: Use [Downgrade].
func AtLevel(level int, g Group) Group { return Downgrade(level, g) }

// LevelOf is the former name of RequiredVersion.
//
// Deprecated: Use [RequiredVersion].
func LevelOf(e Event) int { return RequiredVersion(e) }

// Level is the former name of FormatVersion.
//
// Deprecated: Use [Kind.FormatVersion].
func (k Kind) Level() int { return k.FormatVersion() }

// Of is the former name of AppliesTo.
//
// Deprecated: Use [PolicyAction.AppliesTo].
func (t *PolicyAction) Of(n uint32) bool { return t.AppliesTo(n) }

// Treatment is the former name of PolicyAction.
//
// Deprecated: Use [PolicyAction].
type Treatment = PolicyAction
