package parts

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// partNames returns the names of the parts of a message that has LF line endings.
func partNames(t *testing.T, message string) []string {
	t.Helper()
	var names []string
	for _, part := range found(t, lines(message)) {
		names = append(names, strings.Split(part, "|")[1])
	}
	return names
}

// multipartBody returns a multipart body with one named part.
func multipartBody(boundary, name string) string {
	return fmt.Sprintf("--%s\nContent-Type: a/b; name=%s\n\nx\n--%[1]s--\n", boundary, name)
}

// A file name is found wherever a mail client might end the parameters.
func TestNamesInMalformedFields(t *testing.T) {
	for value, want := range map[string][]string{
		`attachment; x="1" filename="a.exe"`:                 {"a.exe"},
		`attachment; x=1 filename=a.exe`:                     {"a.exe"},
		`attachment; x="1", filename*0=a. filename*1=exe`:    {"a.exe"},
		`attachment; filename=a b=c.exe`:                     {"a b=c.exe"},
		`attachment; filename=a.exe b=c.exe`:                 {"a.exe b=c.exe"},
		`attachment; filename=a.exe size=3`:                  {"a.exe size=3", "a.exe"},
		`attachment; filename=a (1).exe`:                     {"a (1).exe"},
		`attachment; filename="a.txt".exe`:                   {"a.txt", "a.txt.exe"},
		`attachment; (; filename=a.exe`:                      {"a.exe"},
		`; filename=a.exe`:                                   {"a.exe"},
		`attachment; x="; filename=a.exe"`:                   {""},
		"a; x=1 filename=b.exe\nContent-Type: a; name=a.exe": {"a.exe"},
	} {
		if got := partNames(t, "Content-Disposition: "+value+"\n\n"); !slices.Equal(got, want) {
			t.Errorf("%s: names = %q, want %q", value, got, want)
		}
	}
}

// The parts of a multipart are found under whichever reading of the boundary the body uses.
func TestBoundaryReadings(t *testing.T) {
	for value, boundaries := range map[string][]string{
		`multipart/mixed; charset=x boundary=b`:                                      {"b"},
		`multipart/mixed; boundary*=us-ascii''a%3Db`:                                 {"a=b", "us-ascii''a%3Db"},
		`(c) multipart/mixed; boundary=b`:                                            {"b"},
		`multipart/mixed; boundary=a b=c`:                                            {"a", "a b=c"},
		`multipart/mixed; boundary=b(c)`:                                             {"b", "b(c)"},
		`multipart/mixed; boundary="b "`:                                             {"b"},
		`multipart/mixed; (; boundary=b`:                                             {"b"},
		`multipart/mixed; x=1 boundary=a; boundary=b`:                                {"a", "b"},
		"(c) multipart/mixed; boundary=a\nContent-Type: multipart/mixed; boundary=b": {"a", "b"},
	} {
		for _, boundary := range boundaries {
			message := "Content-Type: " + value + "\n\npreamble\n" + multipartBody(boundary, "a.exe")
			if got, want := found(t, lines(message)), []string{"a/b|a.exe|exe|1"}; !slices.Equal(got, want) {
				t.Errorf("%s with the delimiter --%s: parts = %q, want %q", value, boundary, got, want)
			}
		}
	}
}

// One reading of a boundary cannot hide the parts that another delimits.
func TestConflictingBoundariesAreMalformed(t *testing.T) {
	const field = "Content-Type: multipart/mixed; boundary=a b=c"
	many := field
	for i := range 100 {
		many += fmt.Sprint("; boundary=", i)
	}
	for _, message := range []string{
		field + "\n\n" + multipartBody("a", "a.txt") + multipartBody("a b=c", "a.exe"),
		field + "\n\n--a b=c\n\n" + multipartBody("a", "a.exe"),
		many + "\n\n",
	} {
		if s, err := Read(strings.NewReader(lines(message))); !errors.Is(err, ErrMalformed) {
			t.Errorf("Read(%.200q) = %+v, %v, want ErrMalformed", message, s, err)
		}
	}
}

// A mail client that finds no boundary offers the multipart as a single file.
func TestAmbiguousMultipartIsAlsoAFile(t *testing.T) {
	const field = "Content-Type: multipart/mixed; charset=x boundary=b"
	for message, want := range map[string][]string{
		field + "; name=a.exe\n\n" + multipartBody("b", "b.txt"):                          {"a.exe", "b.txt"},
		field + "\nContent-Transfer-Encoding: base64\n\n" + wrapped(zipped(t, "a.exe")):   {"", "a.exe"},
		field + "\n\n" + multipartBody("b", "a.txt") + multipartBody("b", "epilogue.txt"): {"a.txt"},
	} {
		if got := partNames(t, message); !slices.Equal(got, want) {
			t.Errorf("%q: names = %q, want %q", message, got, want)
		}
	}
}
