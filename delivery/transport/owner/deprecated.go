package owner

// Take is the former name of Chown.
//
// Deprecated: Use [Owner.Chown].
func (o Owner) Take(dir string) error { return o.Chown(dir) }

// TakeIn is the former name of ChownEntries.
//
// Deprecated: Use [Owner.ChownEntries].
func (o Owner) TakeIn(dir string, names ...string) error { return o.ChownEntries(dir, names...) }
