package statedb

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// Get returns the value of a key, or false if it does not exist. The value may be retained but not modified.
func (r *DB) Get(from pebble.Reader, key []byte) ([]byte, bool, error) {
	row, closer, err := from.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	row = bytes.Clone(row)
	// Pebble returns an empty value for a damaged blob and reports the error on Close.
	if err := closer.Close(); err != nil {
		return nil, false, err
	}
	value, err := r.Value(row)
	return value, err == nil, err
}

// Scan calls f for the names and values of the keys in [lo, hi) until it returns false.
func (r *DB) Scan(from pebble.Reader, lo, hi []byte, f func(name, value []byte) bool) error {
	var visitErr error
	err := Walk(from, lo, hi, func(it *pebble.Iterator) bool {
		value, err := it.ValueAndErr()
		if err == nil {
			value, err = r.Value(value)
		}
		visitErr = err
		return err == nil && f(it.Key()[PrefixLen:], value)
	})
	return errors.Join(visitErr, err)
}

// Walk calls f with the iterator at each key in [lo, hi), until f returns false.
func Walk(from pebble.Reader, lo, hi []byte, f func(*pebble.Iterator) bool) error {
	it, err := from.NewIter(&pebble.IterOptions{LowerBound: lo, UpperBound: hi})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && f(it); {
		ok = it.Next()
	}
	return it.Close()
}

// VerifyShard reads all of a shard's rows in db, and the bulk values that find extracts from them, to detect
// damage.
func (f *BulkFiles) VerifyShard(db *pebble.DB, shard uint16, find func(row []byte) (Ref, bool)) error {
	var visitErr error
	from, to := ShardKeyRange(shard)
	err := Walk(db, from, to, func(it *pebble.Iterator) bool {
		row, err := it.ValueAndErr()
		if r, isExternal := find(row); err == nil && isExternal {
			_, err = f.ReadFromDisk(r)
		}
		visitErr = err
		return err == nil
	})
	return errors.Join(visitErr, err)
}
