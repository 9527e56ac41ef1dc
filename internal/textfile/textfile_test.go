package textfile

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/text/encoding/unicode"
)

func TestDecodeConvertsToUTF8(t *testing.T) {
	utf16 := func(order unicode.Endianness, text string) string {
		raw, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().Bytes([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	for name, x := range map[string]struct{ raw, want string }{
		"as it is":             {"müller: anna\r\n", "müller: anna\r\n"},
		"a mark":               {"\uFEFFinfo: anna\n", "info: anna\n"},
		"marks of joined ones": {"\uFEFFa: b\n\uFEFFc: d\n", "a: b\nc: d\n"},
		"UTF-16, Windows":      {utf16(unicode.LittleEndian, "müller: 𝄞\r\n"), "müller: 𝄞\r\n"},
		"UTF-16, the other":    {utf16(unicode.BigEndian, "müller\n"), "müller\n"},
		"an old code page":     {"m\xfcller: anna\n", "m\xfcller: anna\n"},
		"bytes like a mark":    {"\xff\xfe\x00\xd8", "\xff\xfe\x00\xd8"},
		"carriage returns":     {"a: b\rc: d\r", "a: b\nc: d\n"},
		"a random secret":      {"\xfc\ra", "\xfc\ra"},
		"invalid after a mark": {"\uFEFFm\xfcller\x00\n", "m\xfcller\x00\n"},
		"zero bytes at an end": {"a: b\n\x00\x00\x00", "a: b\n\x00\x00\x00"},
		"a key of 32 bytes":    {"\x8a\x00\x17\x99\x21\x00\xfe\x10", "\x8a\x00\x17\x99\x21\x00\xfe\x10"},
		"half a character":     {"\xff\xfea", "\xff\xfea"},
		"nothing":              {"", ""},
	} {
		if got := string(Decode([]byte(x.raw))); got != x.want {
			t.Errorf("%s: Decode() = %q, want %q", name, got, x.want)
		}
	}
}

func TestUnicodeSpacesAreNormalized(t *testing.T) {
	for text, want := range map[string]string{
		"a b\tc\n": "a b\tc\n", "ann\u00a0REJECT\u202fno\u3000x\n\u00a0b": "ann REJECT no x\n b",
		"a\u200bnn\u00ad": "ann", "\xfc\u00a0\xe4": "\xfc \xe4", "für ➜": "für ➜",
	} {
		if got := string(NormalizeSpaces([]byte(text))); got != want {
			t.Errorf("normalizing %q = %q, want %q", text, got, want)
		}
	}
}

func TestQuotedSpacesArePreserved(t *testing.T) {
	const s = "\u00a0"
	for text, want := range map[string]string{
		"a: b\n": "a: b\n", s + "a:" + s + "b # don't" + s + "x": " a: b # don't x",
		`a == "x` + s + `y"` + s + `&& b in` + s + `'x` + s + `y'`: `a == "x` + s + `y" && b in 'x` + s + `y'`,
		`open "` + s + "x\n" + s + "'":                             "open \" x\n '",
	} {
		if got := string(NormalizeUnquotedSpaces([]byte(text))); got != want {
			t.Errorf("normalizing %q outside quotes = %q, want %q", text, got, want)
		}
	}
}

func TestReadRemovesByteOrderMark(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	if err := os.WriteFile(path, []byte("\uFEFFinfo: anna\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, read := range map[string]func() ([]byte, error){
		"Read": func() ([]byte, error) { return Read(path) },
		"ReadFS": func() ([]byte, error) {
			return ReadFS(fstest.MapFS{"x": {Data: []byte("\uFEFFinfo: anna\n")}}, "x")
		},
	} {
		if text, err := read(); err != nil || string(text) != "info: anna\n" {
			t.Errorf("%s() = %q, %v; want the text without its byte-order mark", name, text, err)
		}
	}
	if _, err := Read(path + ".gone"); !os.IsNotExist(err) {
		t.Errorf("Read() of a missing file = %v, want ErrNotExist", err)
	}
}

func TestEncodingErrorsAreLocated(t *testing.T) {
	if errs := EncodingErrors([]byte("# Büro\nmüller: anna\n"), ""); errs != nil {
		t.Errorf("faults in valid UTF-8 = %v, want none", errs)
	}
	text := []byte("# B\xfcro\nm\xfcller: anna\nb\x00e\x00\n\xe4")
	got := EncodingErrors(text, "#")
	if want := []EncodingError{{2, invalidUTF8Message}, {3, nulBytesMessage}, {4, invalidUTF8Message}}; !reflect.DeepEqual(got, want) {
		t.Errorf("faults = %v, want %v", got, want)
	}
	if got := EncodingErrors(text, ""); len(got) != 4 {
		t.Errorf("faults including comment lines = %v, want 4", got)
	}
	many := EncodingErrors(bytes.Repeat([]byte("\xfc\n"), 1000), "")
	if last := many[len(many)-1]; len(many) != maxErrors+1 || last.String() != "1000: 980 more lines up to this one have encoding errors" {
		t.Errorf("1000 bad lines gave %d faults ending in %s, want maxFaults and a summary", len(many), last)
	}
}

func TestAppendedUTF16IsAnError(t *testing.T) {
	for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
		const lines = "почта.example REJECT\r\nspam.example REJECT\r\njunk.example REJECT\r\n"
		encoder := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder()
		appended, _ := encoder.String("a" + lines)
		for _, start := range []string{"#\n", "a.example OK", "a.example OK\n", "a.example OK\r\n", "\uFEFFa.example OK\n", "\xfc.example OK\r\n"} {
			if text := Decode([]byte(start + appended)); len(EncodingErrors(text, "")) == 0 {
				t.Errorf("UTF-16 after %q is decoded as %q, without an error", start, text)
			}
		}
	}
}

func TestUnmarkedAndMixedUTF16IsRefused(t *testing.T) {
	const lines = "spam.example REJECT\r\njunk.example REJECT\r\n"
	for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
		encode := func(text string) string {
			raw, _ := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
			return raw
		}
		for _, end := range []string{"", "# 東京支店", "# 打印机在上海\n", "打印机在上海\n", "# 東京線上", "上", "あいうえお", "ਸਰਸਰ", "почта"} {
			if got := string(Decode([]byte(encode(lines + end)))); got != lines+end {
				t.Errorf("Decode() = %q, want %q", got, lines+end)
			}
		}
		marked := encode(lines)
		unmarked := marked[2:]
		files := []string{unmarked, marked[:len(marked)-1]}
		for _, line := range []string{"a.example OK\n", "ab.example OK\n", "a.example OK\r\n", "root: anna\r\n", "10.1.2.3/8\r\n", "müller: anna\n"} {
			files = append(files, marked+line, marked+line+marked, marked+line+unmarked, encode("c OK")+line, marked+strings.TrimSpace(line), encode("")+line)
		}
		for _, raw := range files {
			text, err := ReadFS(fstest.MapFS{"x": {Data: []byte(raw)}}, "x")
			if err == nil || !strings.Contains(err.Error(), "save the file as UTF-8") {
				t.Errorf("ReadFS(%q) = %q, %v; want advice to save it as UTF-8", raw, text, err)
			}
			if len(EncodingErrors(Decode([]byte(raw)), "")) == 0 {
				t.Errorf("%q has no encoding errors", raw)
			}
		}
	}
}

// The letters of these scripts include the bytes of line endings, tabs and ASCII punctuation.
func TestUTF16IsReadInAnyLanguage(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, sample := range []string{
		"打印机在上海张三为一《不》尊央服务器…", "東京本社の上にあるプリンター※です三機※★", "ਪੰਜਾਬੀਸਰਦਫ਼ਤਰਊ।", "ગુજરાતીછાપકામ", "कार्यालयऊपरहै।",
		"മലയാളംഊർജ്ജം", "서울사무실프린터갊", "почтаЊ", "مكتبالطابعة؊", "เครื่องพิมพ์ช", "打印机上😊📠",
	} {
		letters := []rune(sample)
		word := func() string {
			var b strings.Builder
			for range 1 + random.IntN(9) {
				b.WriteRune(letters[random.IntN(len(letters))])
			}
			return b.String()
		}
		for range 500 {
			text := "# " + word() + "\r\n" + word() + " REJECT " + word() + "\r\n" + word() + string(letters[0])
			for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
				raw, _ := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
				if got := string(Decode([]byte(raw))); got != text {
					t.Fatalf("Decode(%q) = %q, want %q", raw, got, text)
				}
				raw, _ = unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text + "\r\n")
				for _, line := range []string{"a.example OK\n", "192.0.2.10 OK\n", "root: anna\r\n"} {
					if got := Decode([]byte(raw + line)); CheckDecoded(got) == nil {
						t.Fatalf("Decode(%q) = %q, without an error", raw+line, got)
					}
				}
			}
		}
	}
}
