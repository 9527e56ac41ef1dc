package config

const (
	// By default, one part in freeDiskDivisor of a disk stays free.
	freeDiskDivisor = 20
	// minDefaultFreeDiskBytes leaves room for the flushes and compactions that record delivery results.
	minDefaultFreeDiskBytes = 500e6
)

// FreeDiskBytes returns keep.free_disk for a file system of the given size, which is 0 if unknown. Only the default
// depends on the size.
func (f *File) FreeDiskBytes(totalBytes uint64) uint64 {
	if f.setsFreeDisk || totalBytes == 0 {
		return uint64(f.Keep.FreeDisk)
	}
	return min(uint64(f.Keep.FreeDisk), max(totalBytes/freeDiskDivisor, minDefaultFreeDiskBytes))
}
