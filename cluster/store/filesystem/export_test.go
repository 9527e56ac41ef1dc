package filesystem

// SpaceAwaiter lets external tests assert which types implement spaceAwaiter.
type SpaceAwaiter = spaceAwaiter
