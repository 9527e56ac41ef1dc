package activequeue

import "strings"

// family is a group of similar sender addresses within one leadership. A mailing with a return path for each
// recipient (VERP) has thousands of senders but only one family, and so gets one turn. The senders of a family
// take turns too, so grouping unrelated addresses costs them little.
//
// Because the leadership is part of it, the mail of a shard gained by failover moves at once, whatever else is
// waiting.
type family struct {
	leadership Leadership
	// stem is the first word of the local part, or "" if that word varies.
	stem string
	// tagged separates bounce+17 and bounce-17 from the plain address bounce.
	tagged bool
	// domain holds the last two labels, since a tag can also be a subdomain.
	domain string
}

// family returns the family of the job's sender.
func (j *Job) family() family {
	f := family{leadership: j.Leadership}
	local := j.Sender
	if at := strings.LastIndexByte(local, '@'); at >= 0 {
		f.domain = lastTwoLabels(local[at+1:])
		local = local[:at]
	}
	f.stem = local
	if i := strings.IndexAny(local, "+-=._"); i >= 0 {
		f.stem = local[:i]
		f.tagged = true
	}
	if word := strings.TrimRight(f.stem, "0123456789"); word != f.stem {
		f.stem = word
		f.tagged = true
	}
	// A word that still has digits is probably an ID, and in alice=example.com@ the first word is the recipient's.
	if i := strings.IndexAny(local, "+-="); (i >= 0 && local[i] == '=') || strings.ContainsAny(f.stem, "0123456789") {
		f.stem = ""
		f.tagged = true
	}
	return f
}

// lastTwoLabels returns example.com for mail.example.com.
func lastTwoLabels(domain string) string {
	last := max(strings.LastIndexByte(domain, '.'), 0)
	return domain[strings.LastIndexByte(domain[:last], '.')+1:]
}
