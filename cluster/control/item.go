package control

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/internal/encryption"
)

// MaxItemBytes is the maximum size of an item's content in bytes. The content must fit into one log entry.
const MaxItemBytes = 512 << 10

// encryptionAllowance is how many bytes encryption may add to the content.
const encryptionAllowance = 64

// Item describes one version of a cluster object, such as a configuration. The map lists the item, and the
// replicas of the control group store its content separately.
type Item struct {
	// Name identifies the object. All its versions have the same name.
	Name string `json:"name"`
	// Number is the index of the log entry that created the item, and is unique.
	Number uint64 `json:"number,omitempty"`
	// Hash is the SHA-256 of its unencrypted content.
	Hash []byte `json:"hash,omitempty"`
	// Key is the key with which its stored content is encrypted, or 0.
	Key encryption.KeyID `json:"key,omitempty"`
	// Label is metadata from the item's owner that can be read without fetching the content.
	Label string `json:"label,omitempty"`
	// Private, if set, is stored in place of Hash and Label, and holds them encrypted.
	Private []byte `json:"private,omitempty"`
	// By names the item's author, and At is its creation time in Unix seconds. StoreItem replaces a zero At with
	// the current time.
	By string `json:"by,omitempty"`
	At int64  `json:"at,omitempty"`
	// Reason is the author's explanation. Like By, it is never encrypted.
	Reason string `json:"reason,omitempty"`
	// Drops asks StoreItem to drop these older versions, instead of the oldest ones. It is never stored.
	Drops []uint64 `json:"drops,omitempty"`
}

// Empty reports whether the item has only a label. Such an item is never encrypted.
func (x Item) Empty() bool { return bytes.Equal(x.Hash, hashOf(nil)) }

// Encrypt returns the item and its content as they are stored under key.
func (x Item) Encrypt(key *encryption.Key, content []byte) (Item, []byte) {
	x.Key = key.ID()
	x.Hash = hashOf(content)
	return x, key.Seal("item "+x.Name, content)
}

// Decrypt returns the item's content, given the stored form that x.Key describes. It fails with
// encryption.ErrNoKey or encryption.ErrCorrupt.
func (x Item) Decrypt(ring *encryption.Ring, stored []byte) ([]byte, error) {
	if x.Key == 0 {
		return stored, nil
	}
	return ring.Open("item "+x.Name, stored)
}

// ErrVersionConflict means that another version of the item was stored concurrently.
var ErrVersionConflict = errors.New("another operation stored a new version of this configuration, certificate or token at the same time")

// NewestItem returns the newest item with the name. Its Number is 0 if there is none.
func (m Map) NewestItem(name string) (newest Item) {
	for _, x := range m.Items {
		if x.Name == name {
			newest = x
		}
	}
	return newest
}

// CheckItemsSupported returns an error while the cluster is bootstrapping, and cannot store items yet.
func (m Map) CheckItemsSupported() error { return m.requireBootstrapped() }

// StoreItem returns the events that store a new version of an item and drop old ones, so that no more than retain
// remain. It returns ErrVersionConflict unless currentNumber is the number of the newest version. If item.Key is set, item and
// content are the results of Encrypt.
func (m Map) StoreItem(item Item, content []byte, currentNumber uint64, retain int, now time.Time) ([]Event, error) {
	newest := m.NewestItem(item.Name)
	hash := hashOf(content)
	size := len(content)
	if item.Key != 0 {
		hash = item.Hash
		size -= encryptionAllowance
	}
	switch {
	case m.requireBootstrapped() != nil:
		return nil, m.requireBootstrapped()
	case item.Name == "" || retain < 1:
		return nil, errors.New("internal error: cannot store a configuration, certificate or token: its name or retention count is missing")
	case size > MaxItemBytes:
		return nil, fmt.Errorf("%s is %d bytes long, but the cluster can store at most %d", item.Name, len(content), MaxItemBytes)
	case newest.Number != currentNumber && !newest.IsMetadataEncrypted() && bytes.Equal(newest.Hash, hash) && newest.By == item.By:
		return nil, nil // a retry after a lost response
	case newest.Number != currentNumber:
		return nil, fmt.Errorf("%s: %w", item.Name, ErrVersionConflict)
	}
	drops := item.Drops
	item.Drops = nil
	item.Number = 0
	item.Hash = hash
	if item.At == 0 {
		item.At = now.Unix()
	}
	var events []Event
	versionCount := 0
	for _, v := range slices.Backward(m.Items) {
		if v.Name != item.Name {
			continue
		}
		requested := slices.Contains(drops, v.Number)
		if !requested {
			versionCount++
		}
		if requested || versionCount >= retain {
			events = append(events, Event{Kind: ItemDropped, Item: &Item{Name: item.Name, Number: v.Number}})
		}
	}
	return append(events, Event{Kind: ItemStored, Item: &item, Content: content}), nil
}

// applyItem applies an ItemStored, ItemDropped or Reencrypted event. A new item gets index as its number.
func (m *Map) applyItem(e Event, index uint64) error {
	if e.Item == nil {
		return errInconsistent
	}
	x := *e.Item
	i := slices.IndexFunc(m.Items, func(y Item) bool { return y.Number == x.Number })
	switch {
	case e.Kind == ItemStored && x.Number == 0:
		x.Number = index
		m.Items = append(m.Items, x)
	case e.Kind == ItemDropped && i >= 0:
		m.Items = slices.Delete(m.Items, i, i+1)
	case e.Kind == Reencrypted && i >= 0:
		m.Items[i].Key = x.Key
		if x.Private != nil {
			m.Items[i].Private = x.Private
			m.Items[i].Hash = nil
			m.Items[i].Label = ""
		}
	default:
		return errInconsistent
	}
	return nil
}

// Redacted returns the change as JSON without the content of items, which may be secret, and without their hashes
// and labels, which confirm guesses at it.
func (c Change) Redacted() string {
	c.Events = slices.Clone(c.Events)
	for i := range c.Events {
		c.Events[i].Content = nil
		if x := c.Events[i].Item; x != nil {
			c.Events[i].Item = &Item{Name: x.Name, Number: x.Number, Key: x.Key, By: x.By, At: x.At}
		}
	}
	text, err := c.Encode()
	if err != nil {
		return err.Error()
	}
	return string(text)
}
