package throughput

import (
	"fmt"
	"strings"
)

const (
	// featureSender is the envelope sender of all generated mail, and application the name of its API key.
	featureSender      = "load@bench.example"
	featureApplication = "shop"
	// kilobyte is the unit of message sizes.
	kilobyte = 1000
)

// word returns 3 to 10 random letters.
func (r *featureRelay) word() string {
	letters := make([]byte, 3+r.random.IntN(8))
	for i := range letters {
		letters[i] = 'a' + byte(r.random.IntN(26))
	}
	return string(letters)
}

// text returns about size bytes of random words in lines.
func (r *featureRelay) text(size int) string {
	var b strings.Builder
	for line := 0; b.Len() < size; {
		b.WriteString(r.word())
		if b.Len()-line < 60 {
			b.WriteByte(' ')
			continue
		}
		b.WriteByte('\n')
		line = b.Len()
	}
	return b.String()
}

// binary returns size random bytes.
func (r *featureRelay) binary(size int) []byte {
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(r.random.Uint32())
	}
	return data
}

// domains returns n distinct domains.
func (r *featureRelay) domains(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("%s%d.example", r.word(), i)
	}
	return all
}

// addresses returns n distinct addresses in one domain.
func (r *featureRelay) addresses(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("%s.%d@sink.example", r.word(), i)
	}
	return all
}

// benchID returns a new value for the X-Bench-ID header, by which the next hop tells messages apart.
func (r *featureRelay) benchID() string { return fmt.Sprintf("%x-0", r.random.Uint64()) }
