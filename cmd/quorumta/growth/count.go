package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log"
	"runtime"
	"runtime/coverage"
)

// cost is what it takes to do something.
type cost struct{ statements, octets uint64 }

// costOf does something, and counts the statements that are run meanwhile, and the octets that are
// allocated.
func costOf(do func()) cost {
	var before, after runtime.MemStats
	if err := coverage.ClearCounters(); err != nil {
		log.Fatal(err)
	}
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	var b bytes.Buffer
	if err := coverage.WriteCounters(&b); err != nil {
		log.Fatal(err)
	}
	n, err := sum(b.Bytes())
	if err != nil {
		log.Fatal(err)
	}
	return cost{n, after.TotalAlloc - before.TotalAlloc}
}

// sum adds up the counters of a file as package runtime/coverage writes it: a head of 32 octets,
// one of 16 with the number of functions and the lengths of two tables, these, and for each
// function how many counters it has, its package, its number, and the counters.
func sum(file []byte) (total uint64, err error) {
	const head, segment, kind, varints = 32, 16, 24, 2
	if len(file) < head+segment || string(file[:4]) != "\x00cwm" || file[kind] != varints {
		return 0, errors.New("unsupported format of Go's coverage counter file; update the function sum for this Go version")
	}
	functions := binary.LittleEndian.Uint64(file[head:])
	tables := binary.LittleEndian.Uint32(file[head+8:]) + binary.LittleEndian.Uint32(file[head+12:])
	r := bytes.NewReader(file[(head+segment+int(tables)+3)&^3:])
	next := func() uint64 {
		n, e := binary.ReadUvarint(r)
		err = errors.Join(err, e)
		return n
	}
	for ; functions > 0 && err == nil; functions-- {
		counters := next()
		next()
		next()
		for ; counters > 0 && err == nil; counters-- {
			total += next()
		}
	}
	return total, err
}
