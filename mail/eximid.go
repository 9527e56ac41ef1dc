package mail

// base62 are the digits of Exim's ids.
const base62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// Exim is the id for programs that know only Exim's, as 1tPzq7-2Xb0Qd-7k: the seconds since
// 1970, and behind them milliseconds, shard and the first 25 random bits. The other 15 have no
// room, so that it finds an id and does not spell it. It is "" if id is not valid.
func (id MessageID) Exim() string {
	if _, err := ParseMessageID(string(id)); err != nil || len(id) != idLength {
		return ""
	}
	var random uint64
	for i := 12; i < 17; i++ {
		random = random<<5 | uint64(crockfordValues[id[i]]-1)
	}
	ms := id.high() >> 12
	rest := (ms%1000<<12|id.high()&0xfff)<<25 | random
	digits := func(n uint64, length int) string {
		text := make([]byte, length)
		for i := range text {
			text[length-1-i] = base62[n%62]
			n /= 62
		}
		return string(text)
	}
	tail := digits(rest, 8)
	return digits(ms/1000, 6) + "-" + tail[:6] + "-" + tail[6:]
}
