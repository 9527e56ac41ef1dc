package table

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// million returns a virtual alias table with a million entries.
func million() string {
	var b strings.Builder
	for i := range 1_000_000 {
		fmt.Fprintf(&b, "user%d@domain%d.example  box%d@mail.example\n", i, i%1000, i)
	}
	b.WriteString("@domain7.example rest@mail.example\n")
	return b.String()
}

// BenchmarkMillion measures opening a table of a million entries, and lookups that hit and miss.
func BenchmarkMillion(b *testing.B) {
	path := write(b, b.TempDir(), "table", million())
	f, err := Open(path, Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("open", func(b *testing.B) {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for b.Loop() {
			if f, err = Open(path, Options{}); err != nil {
				b.Fatal(err)
			}
		}
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "MB")
	})
	for _, part := range []struct{ name, format string }{{"found", "user%d@domain%d.example"}, {"missing", "nobody%d+x@domain%d.example"}} {
		b.Run(part.name, func(b *testing.B) {
			keys := make([]string, 10_000)
			for i := range keys {
				n := i * 97 % 1_000_000
				keys[i] = fmt.Sprintf(part.format, n, n%1000)
			}
			b.ResetTimer()
			for i := 0; b.Loop(); i++ {
				if _, _, err := f.Lookup(Query{Key: keys[i%len(keys)], Fallbacks: true}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
