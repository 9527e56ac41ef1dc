package control

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"
)

// MostItem is the longest content of an item, bytes: it goes into the log in one entry.
const MostItem = 512 << 10

// Item is something that the cluster keeps for its members, such as a configuration. The map
// names it; the content lies beside the map, with the members of the control group.
type Item struct {
	// Name says what it is. There may be several of one name, the newest last.
	Name string `json:"name"`
	// Number is the index of the control entry that made it: no other item has it.
	Number uint64 `json:"number,omitempty"`
	// Hash is the SHA-256 of its content.
	Hash []byte `json:"hash,omitempty"`
	// Label is what its owner wants everybody to know of it.
	Label string `json:"label,omitempty"`
	// By is who made it, At when, in Unix seconds; 0 asks for the time when it is kept.
	By string `json:"by,omitempty"`
	At int64  `json:"at,omitempty"`
}

// ErrOvertaken: somebody else has kept an item of that name meanwhile.
var ErrOvertaken = errors.New("another version was stored concurrently")

// Newest is the newest item of a name; of number 0 where there is none.
func (m Map) Newest(name string) (newest Item) {
	for _, x := range m.Items {
		if x.Name == name {
			newest = x
		}
	}
	return newest
}

// MayKeep says why no item can be kept yet; nil: some can.
func (m Map) MayKeep() error { return m.old() }

// Keep decides that an item is kept, and of those of its name the newest ones, so many in all.
// It is refused with ErrOvertaken unless the newest is that of the number before.
func (m Map) Keep(x Item, content []byte, before uint64, most int, now time.Time) ([]Event, error) {
	newest := m.Newest(x.Name)
	hash := hashOf(content)
	switch {
	case m.old() != nil:
		return nil, m.old()
	case x.Name == "" || most < 1:
		return nil, errors.New("a cluster object needs a name and a positive history length")
	case len(content) > MostItem:
		return nil, fmt.Errorf("%s is %d bytes long, but the cluster can store at most %d", x.Name, len(content), MostItem)
	case newest.Number != before && bytes.Equal(newest.Hash, hash) && newest.By == x.By:
		return nil, nil // it was kept, and the answer got lost
	case newest.Number != before:
		return nil, fmt.Errorf("%s: %w", x.Name, ErrOvertaken)
	}
	x.Number, x.Hash = 0, hash
	if x.At == 0 {
		x.At = now.Unix()
	}
	var events []Event
	has := 0
	for i := len(m.Items) - 1; i >= 0; i-- {
		if m.Items[i].Name != x.Name {
			continue
		}
		if has++; has >= most {
			events = append(events, Event{Kind: Dropped, Item: &Item{Name: x.Name, Number: m.Items[i].Number}})
		}
	}
	return append(events, Event{Kind: Kept, Item: &x, Content: content}), nil
}

// foldItem folds what is kept, at the index of its entry, and what is dropped.
func (m *Map) foldItem(e Event, index uint64) error {
	if e.Item == nil {
		return errUnfit
	}
	x := *e.Item
	i := slices.IndexFunc(m.Items, func(y Item) bool { return y.Number == x.Number })
	switch {
	case e.Kind == Kept && x.Number == 0:
		x.Number = index
		m.Items = append(m.Items, x)
	case e.Kind == Dropped && i >= 0:
		m.Items = slices.Delete(m.Items, i, i+1)
	default:
		return errUnfit
	}
	return nil
}

// Redacted is the change without what items hold, which may be secret.
func (c Change) Redacted() string {
	c.Events = slices.Clone(c.Events)
	for i := range c.Events {
		c.Events[i].Content = nil
	}
	text, err := c.Encode()
	if err != nil {
		return err.Error()
	}
	return string(text)
}
