package mail

// base62Alphabet is the alphabet of Exim's message IDs.
const base62Alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// Exim returns the ID in Exim's format, such as 1tPzq7-2Xb0Qd-7k, or "" if id is invalid. It encodes the Unix
// seconds, then the milliseconds, the shard and the first 25 random bits. The other 15 bits do not fit, so the
// result can be used to look up an ID but not to reconstruct it.
func (id MessageID) Exim() string {
	if _, err := ParseMessageID(string(id)); err != nil || len(id) != idLength {
		return ""
	}
	var random uint64
	// Characters 12 to 16 hold the first 25 random bits. crockfordValues stores each value plus 1.
	for i := 12; i < 17; i++ {
		random = random<<5 | uint64(crockfordValues[id[i]]-1)
	}
	// The shard takes the low 12 bits.
	ms := id.timeAndShardBits() >> 12
	rest := (ms%1000<<12|id.timeAndShardBits()&0xfff)<<25 | random
	base62 := func(n uint64, length int) string {
		text := make([]byte, length)
		for i := range text {
			text[length-1-i] = base62Alphabet[n%62]
			n /= 62
		}
		return string(text)
	}
	tail := base62(rest, 8)
	return base62(ms/1000, 6) + "-" + tail[:6] + "-" + tail[6:]
}
