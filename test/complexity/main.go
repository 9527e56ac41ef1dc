// Command complexity finds parsers whose cost grows faster than their input.
//
// It feeds repetitive input of several shapes to every parser of untrusted or operator-written text, and
// counts the statements executed and the bytes allocated. It also checks that input ten times a parser's size
// limit is rejected without being buffered. Counting statements requires a coverage build, which the test
// creates:
//
//	go build -cover -covermode=atomic -coverpkg=./...,slices ./test/complexity
//
// With -length, it instead prints the CPU time of each parser's slowest shape, at a tenth of that length and
// at the full length.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// shortLength is the size in bytes of the shorter input. The longer input is lengthFactor times that size.
const shortLength, lengthFactor = 2 << 10, 4

// main checks that the cost of each parser grows linearly with its input and that the size limits are enforced. It
// exits with status 1 if a check fails. With -length, it prints CPU times instead.
func main() {
	length := flag.Int("length", 0, "print the CPU time for an input of this many `bytes` instead of checking growth")
	nameFilter := flag.String("of", "", "run only the parsers whose name contains this `text`")
	flag.Parse()
	failures := 0
	for _, r := range allCases() {
		// The deliberately slow parser, which tests this program, runs only if it is selected.
		if !strings.Contains(r.name, *nameFilter) || (r.name == planted && *nameFilter == "") {
			continue
		}
		if *length > 0 {
			shape := r.slowestShape(*length / 100)
			fmt.Printf("%8.3f s, and %8.3f s for ten times as much: %s, %q\n",
				r.timeParse(shape, *length/10).Seconds(), r.timeParse(shape, *length).Seconds(), r.name, shape)
			continue
		}
		for _, shape := range r.shapes {
			if problem := r.checkGrowth(shape); problem != "" {
				fmt.Printf("%s: %q: %s\n", r.name, shape, problem)
				failures++
			}
		}
	}
	for _, l := range limitCases() {
		if !strings.Contains(l.name, *nameFilter) || *length > 0 {
			continue
		}
		if problem := l.check(); problem != "" {
			fmt.Printf("size limit of %s: %s\n", l.name, problem)
			failures++
		}
	}
	if failures > 0 {
		os.Exit(1)
	}
}

// parserCase is a test case: a parser and the input shapes to try on it.
type parserCase struct {
	name string
	read func(text string)
	// The input is prefix, then a repeated shape, then suffix. Each repetition replaces # in the shape with a
	// different word.
	prefix, suffix string
	shapes         []string
	warmedUp       bool
}

// buildInput repeats shape until it fills at least length bytes, between the reader's prefix and suffix.
func (r *parserCase) buildInput(shape string, length int) string {
	var b strings.Builder
	b.WriteString(r.prefix)
	for i := 0; b.Len() < len(r.prefix)+length; i++ {
		b.WriteString(strings.ReplaceAll(shape, "#", nthWord(i)))
	}
	b.WriteString(r.suffix)
	return b.String()
}

// nthWord returns a distinct word of at least three lowercase letters for each i.
func nthWord(i int) string {
	var b []byte
	for ; i > 0 || len(b) < 3; i /= 26 {
		b = append(b, byte('a'+i%26))
	}
	return string(b)
}

// checkGrowth compares the cost of parsing a short and a long input of the given shape. It describes the costs
// if they grow faster than linearly, and returns "" otherwise.
func (r *parserCase) checkGrowth(shape string) string {
	small := r.buildInput(shape, shortLength)
	large := r.buildInput(shape, lengthFactor*shortLength)
	if !r.warmedUp { // exclude one-time initialization
		r.warmedUp = true
		r.read(small)
	}
	none := measureCost(func() { r.read(r.buildInput(shape, 0)) })
	a := measureCost(func() { r.read(small) })
	b := measureCost(func() { r.read(large) })
	for _, x := range []struct {
		unit              string
		none, small, more uint64
		few               uint64
	}{
		{"statements", none.statements, a.statements, b.statements, 200_000},
		{"bytes allocated", none.allocatedBytes, a.allocatedBytes, b.allocatedBytes, 4 << 20},
	} {
		// Subtract the cost of an empty input. Ignore small totals, and allow 60% more than linear growth.
		growth := float64(x.more-min(x.more, x.none)) / float64(max(x.small, x.none+1)-x.none)
		if x.more > x.few && growth > 1.6*lengthFactor {
			return fmt.Sprintf("cost grows faster than the input: %d %s for %d input bytes, %d for %d", x.small, x.unit, len(small), x.more, len(large))
		}
	}
	return ""
}

// slowestShape returns the shape that takes the most CPU time to parse at the given length.
func (r *parserCase) slowestShape(length int) (slowest string) {
	longest := time.Duration(-1)
	for _, shape := range r.shapes {
		if cost := r.timeParse(shape, length); cost > longest {
			longest = cost
			slowest = shape
		}
	}
	return slowest
}

// timeParse returns the CPU time needed to parse one input of the given shape and length.
func (r *parserCase) timeParse(shape string, length int) time.Duration {
	text := r.buildInput(shape, length)
	start := cpuTime()
	r.read(text)
	return cpuTime() - start
}

// cpuTime returns the CPU time that this process has used so far.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
