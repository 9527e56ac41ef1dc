package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log"
	"runtime"
	"runtime/coverage"
)

// cost is the number of statements executed and bytes allocated by an operation.
type cost struct{ statements, allocatedBytes uint64 }

// measureCost calls do and returns the number of statements that it executed and bytes that it allocated.
func measureCost(do func()) cost {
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
	n, err := sumCounters(b.Bytes())
	if err != nil {
		log.Fatal(err)
	}
	return cost{n, after.TotalAlloc - before.TotalAlloc}
}

// sumCounters returns the sum of all counters in a file written by runtime/coverage. The file has a 32-byte
// header, a 16-byte segment header with the number of functions and the lengths of two tables, and then those
// tables. Each function follows with its number of counters, package, index and counters.
func sumCounters(file []byte) (total uint64, err error) {
	// The byte at offset 24 gives the encoding of the counters, and 2 means ULEB128.
	const headerSize, segmentHeaderSize, encodingOffset, varintEncoding = 32, 16, 24, 2
	if len(file) < headerSize+segmentHeaderSize || string(file[:4]) != "\x00cwm" || file[encodingOffset] != varintEncoding {
		return 0, errors.New("internal error: Go's coverage counter file has an unsupported format")
	}
	functions := binary.LittleEndian.Uint64(file[headerSize:])
	tableBytes := binary.LittleEndian.Uint32(file[headerSize+8:]) + binary.LittleEndian.Uint32(file[headerSize+12:])
	// The functions start at the next multiple of 4 after the tables.
	r := bytes.NewReader(file[(headerSize+segmentHeaderSize+int(tableBytes)+3)&^3:])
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
