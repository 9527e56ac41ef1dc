package roster

// Recipients returns a copy of all recipients. It unloads each section afterward, so that a large roster is never in
// memory twice. The roster must have no unwritten changes.
func (ro *Roster) Recipients() []Recipient {
	list := make([]Recipient, ro.count)
	for n := range ro.count {
		r, _ := ro.At(n)
		list[n] = *r
		if ro.Chunked() && n%SectionSize == SectionSize-1 {
			ro.sections[n/SectionSize].chunks = nil
		}
	}
	return list
}
