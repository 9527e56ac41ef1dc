package statedb

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// directReads is the number of reads before a Cursor opens iterators, which cost more than a single read.
const directReads = 8

// Cursor reads single rows. For many rows in ascending order, as in a change to a page of the queue, it is faster than
// DB.Get, because it keeps an iterator for each kind of row. An iterator does not see later writes. A Cursor is
// not safe for concurrent use, and the zero value is ready.
type Cursor struct {
	reads     int
	iterators map[byte]*pebble.Iterator // by the first byte of the name
}

// Get is like DB.Get. All calls until Close must pass the same reader.
func (c *Cursor) Get(db *DB, from pebble.Reader, key []byte) ([]byte, bool, error) {
	c.reads++
	if c.reads <= directReads || len(key) == PrefixLen {
		return db.Get(from, key)
	}
	it, err := c.iteratorFor(from, key[PrefixLen])
	if err != nil {
		return nil, false, err
	}
	if !it.SeekPrefixGE(key) { // the prefix is the whole key
		return nil, false, it.Error()
	}
	row, err := it.ValueAndErr()
	if err != nil {
		return nil, false, err
	}
	value, err := db.Value(bytes.Clone(row))
	return value, err == nil, err
}

// iteratorFor returns the iterator for a kind of row, and opens it if necessary.
func (c *Cursor) iteratorFor(from pebble.Reader, kind byte) (*pebble.Iterator, error) {
	if it := c.iterators[kind]; it != nil {
		return it, nil
	}
	it, err := from.NewIter(&pebble.IterOptions{UseL6Filters: true})
	if err != nil {
		return nil, err
	}
	if c.iterators == nil {
		c.iterators = map[byte]*pebble.Iterator{}
	}
	c.iterators[kind] = it
	return it, nil
}

// Close closes the iterators. The cursor can be used again.
func (c *Cursor) Close() (err error) {
	for _, it := range c.iterators {
		err = errors.Join(err, it.Close())
	}
	*c = Cursor{}
	return err
}
