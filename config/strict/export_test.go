package strict

// Lenient lets external tests assert which types implement lenient.
type Lenient = lenientScalar
