package table

import (
	"fmt"
	"strings"
	"testing"
)

func TestParsingNetworksAllocatesLittle(t *testing.T) {
	const lines = 1000
	var text strings.Builder
	for i := range lines {
		fmt.Fprintf(&text, "10.%d.%d.0/24 REJECT\n", i/256, i%256)
	}
	if n := testing.AllocsPerRun(1, func() { parse([]byte(text.String()), Options{Form: Nets}, false) }); n > 4*lines {
		t.Errorf("%v allocations for %d lines", n, lines)
	}
}
