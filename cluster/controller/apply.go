package controller

import (
	"errors"
	"fmt"

	"quorumta/cluster/control"
)

// mapKey is the key of the cluster map in the control group's state.
const mapKey = "map"

// View reads the control group's state.
type View interface {
	Get(key []byte) (value []byte, ok bool)
}

// Batch writes the control group's state.
type Batch interface {
	Set(key, value []byte)
	Delete(key []byte)
}

// ItemContentPrefix is the prefix of the rows that hold the items' contents.
const ItemContentPrefix = "item/"

// contentKey returns the key of an item's content.
func contentKey(number uint64) []byte { return fmt.Appendf(nil, ItemContentPrefix+"%020d", number) }

// ItemContent returns the stored content of the item with the given number.
func ItemContent(view View, number uint64) (content []byte, ok bool) {
	return view.Get(contentKey(number))
}

// Apply applies the log entry at index to the control group's state, and returns the new map. ok is false if
// the change is rejected. It panics on a change that this version does not support, which stops the replica.
func Apply(view View, batch Batch, index uint64, entry []byte) (m control.Map, ok bool) {
	change, err := control.DecodeChange(entry)
	if err != nil {
		panic(err)
	}
	m, err = ReadMap(view).Apply(index, change)
	if errors.Is(err, control.ErrUnknownChange) {
		panic(err)
	}
	if err != nil {
		return m, false
	}
	for _, e := range change.Events {
		switch e.Kind {
		case control.ItemStored:
			batch.Set(contentKey(index), e.Content)
		case control.Reencrypted:
			batch.Set(contentKey(e.Item.Number), e.Content)
		case control.ItemDropped:
			batch.Delete(contentKey(e.Item.Number))
		}
	}
	batch.Set([]byte(mapKey), m.Encode())
	return m, true
}

// ReadMap returns the cluster map in the control group's state. Its version is 0 before the first change.
func ReadMap(view View) (m control.Map) {
	text, ok := view.Get([]byte(mapKey))
	if !ok {
		return m
	}
	m, err := control.DecodeMap(text)
	if err != nil {
		panic(fmt.Sprintf("cannot load the control group's state: %v", err))
	}
	return m
}
