package state

// CountUnencrypted returns the number of queued and completed messages whose content the shard stores unencrypted,
// and how many rows it has scanned. Older versions kept no counter of them.
func CountUnencrypted(r Reader) (messages, rows uint64) {
	messages = ReadCounts(r).Messages
	for _, use := range KeysInUse(r) {
		messages -= use.Queued
	}
	eachStoredContent(r, func(k RetainedContent) bool {
		rows++
		if k.Key == 0 {
			messages++
		}
		return true
	})
	return messages, rows
}
