package compress

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
)

// samples returns typical kinds of mail content, at least 20 KB each.
func samples() map[string][]byte {
	noise := make([]byte, 57*350)
	_, _ = rand.Read(noise)
	var lines []byte
	for i := 0; i < len(noise); i += 57 {
		lines = append(base64.StdEncoding.AppendEncode(lines, noise[i:i+57]), '\r', '\n')
	}
	var text strings.Builder
	for i := 0; text.Len() < len(noise); i++ {
		text.WriteString([]string{"the ", "message ", "of ", "a ", "sender ", "waits ", "until ", "morning, ", "\r\n"}[int(noise[i])%9])
	}
	return map[string][]byte{"text": []byte(text.String()), "base64": lines, "noise": noise}
}

func TestMailShrinks(t *testing.T) {
	p := NewCompressor()
	all := samples()
	for desc, maxRatio := range map[string]float64{"text": 0.5, "base64": 0.8} {
		b := all[desc]
		packed, ok := p.Compress([]byte("before"), b)
		if !ok || !bytes.HasPrefix(packed, []byte("before")) || float64(len(packed)) > maxRatio*float64(len(b)) {
			t.Errorf("%s: Compress() returned %d bytes for %d, ok %v, want a smaller result after the prefix", desc, len(packed), len(b), ok)
			continue
		}
		if back, err := p.Decompress(packed[len("before"):], len(b)); err != nil || !bytes.Equal(back, b) {
			t.Errorf("%s: Decompress() returned %d bytes, %v, want the original", desc, len(back), err)
		}
	}
}

func TestIncompressibleDataIsNotPacked(t *testing.T) {
	p := NewCompressor()
	for desc, b := range map[string][]byte{"noise": samples()["noise"], "little": bytes.Repeat([]byte("x"), minInputBytes-1), "nothing": nil} {
		if packed, ok := p.Compress([]byte("before"), b); ok || string(packed) != "before" {
			t.Errorf("%s: Compress() returned %d bytes, want only the prefix and false", desc, len(packed))
		}
	}
}

// A decompression bomb cannot expand beyond the given size.
func TestUnpackNeverExceedsGivenSize(t *testing.T) {
	p := NewCompressor()
	bomb, ok := p.Compress(nil, make([]byte, 64<<20))
	if !ok {
		t.Fatal("Compress() of 64 MB of zeros returned false")
	}
	for _, size := range []int{0, 1000, 64<<20 - 1} {
		if _, err := p.Decompress(bomb, size); !errors.Is(err, ErrMalformed) {
			t.Errorf("Decompress() of 64 MB with size %d = %v, want ErrMalformed", size, err)
		}
	}
	if got := testing.AllocsPerRun(1, func() { _, _ = p.Decompress(bomb, 1000) }); got > 100 {
		t.Errorf("a rejected Decompress() made %v allocations, want at most 100", got)
	}
}

func FuzzUnpack(f *testing.F) {
	p := NewCompressor()
	for _, b := range samples() {
		packed, _ := p.Compress(nil, b)
		f.Add(packed, len(b))
	}
	f.Fuzz(func(t *testing.T, b []byte, size int) {
		size &= 1<<20 - 1
		if out, err := p.Decompress(b, size); err == nil && len(out) != size || err != nil && !errors.Is(err, ErrMalformed) {
			t.Errorf("Decompress() returned %d bytes for size %d, %v, want that size or ErrMalformed", len(out), size, err)
		}
	})
}

func BenchmarkPack(b *testing.B) {
	p := NewCompressor()
	for desc, all := range samples() {
		b.Run(desc, func(b *testing.B) {
			var buf []byte
			b.SetBytes(10_000)
			for b.Loop() {
				buf, _ = p.Compress(buf[:0], all[:10_000])
			}
			b.ReportMetric(float64(len(buf))/10_000, "ratio")
		})
	}
}
