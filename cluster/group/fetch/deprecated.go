package fetch

// Taken is the former name of InstalledCount.
//
// Deprecated: Use [Fetcher.InstalledCount].
func (f *Fetcher) Taken() int { return f.InstalledCount() }
