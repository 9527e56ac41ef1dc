package encryption

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// material is a fixed key whose encodings differ in all alphabets.
var material = bytes.Repeat([]byte{0xfb, 0xff, 0x01, 0x7e}, 8)

func parse(t *testing.T, lines ...string) *Ring {
	t.Helper()
	r, err := ParseRing([]byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestKeyEncodingsAndOrder(t *testing.T) {
	const want = "da560edc0520e557" // stored data names this key by this ID
	for _, text := range []string{
		hex.EncodeToString(material), strings.ToUpper(hex.EncodeToString(material)), base64.RawURLEncoding.EncodeToString(material),
		"# comment\r\n\r\n  " + base64.StdEncoding.EncodeToString(material) + "  # 2026\r\n",
	} {
		if got := parse(t, text).Newest().ID().String(); got != want {
			t.Errorf("ID of %q = %s, want %s", text, got, want)
		}
	}
	a, b := GenerateKey(), GenerateKey()
	if got, want := parse(t, a, b, a).IDs(), parse(t, b, a).IDs(); !slices.Equal(got, want) || len(want) != 2 {
		t.Errorf("IDs with a repeated key = %v, want %v", got, want)
	}
}

func TestBadKeysAreRejectedWithoutBeingQuoted(t *testing.T) {
	good := GenerateKey()
	for _, text := range []string{"", "# nothing\n", good[:40], good + "\n" + good[1:], good + " " + good, "key=" + good} {
		if _, err := ParseRing([]byte(text)); err == nil || strings.Contains(err.Error(), good[5:15]) {
			t.Errorf("ParseRing(%q) = %v, want an error without the key", text, err)
		}
	}
}

func TestKeysCannotBePrinted(t *testing.T) {
	r := parse(t, hex.EncodeToString(material))
	//lint:ignore SA9005 the test checks that no field is exported
	encoded, _ := json.Marshal(r.Newest())
	text := fmt.Sprintf("%v %+v %#v %x %s", *r.Newest(), *r.Newest(), *r.Newest(), r.Newest().ID(), encoded)
	for _, form := range []string{"251 255", "0xfb, 0xff", "fbff017e"} {
		if strings.Contains(text, form) {
			t.Errorf("%s contains the key", text)
		}
	}
}

func TestSealedValue(t *testing.T) {
	ring, other := parse(t, GenerateKey()), parse(t, GenerateKey())
	sealed := ring.Newest().Seal("token", []byte("sesame"))
	if id, ok := SealingKeyID(sealed); !ok || id != ring.Newest().ID() || bytes.Contains(sealed, []byte("sesame")) {
		t.Fatalf("Seal() = %q, which names key %s", sealed, id)
	}
	if got, err := ring.Open("token", sealed); err != nil || string(got) != "sesame" {
		t.Errorf("Open() = %q, %v", got, err)
	}
	if _, err := ring.Open("certificate", sealed); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Open() in another context = %v, want ErrCorrupt", err)
	}
	for _, without := range []*Ring{other, nil} {
		if _, err := without.Open("token", sealed); !errors.Is(err, ErrNoKey) {
			t.Errorf("Open() without the key = %v, want ErrNoKey", err)
		}
	}
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		for _, damaged := range [][]byte{changed, sealed[:i]} {
			if _, err := ring.Open("token", damaged); err == nil {
				t.Errorf("Open() succeeded after damage at byte %d", i)
			}
		}
	}
}
