package state

// Recipients returns a copy of up to limit recipients, starting at first. It unloads each section afterward, so that a
// large list is never in memory twice. The list must have no unwritten changes.
func (ro *recipientList) Recipients(first, limit uint32) []Recipient {
	list := make([]Recipient, min(limit, ro.count-first))
	for i := range list {
		n := first + uint32(i)
		r, _ := ro.At(n)
		list[i] = *r
		if ro.IsChunked() && n%recipientsPerSection == recipientsPerSection-1 {
			ro.sections[n/recipientsPerSection].chunks = nil
		}
	}
	return list
}
