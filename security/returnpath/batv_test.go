package returnpath

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
)

func batvAddress(t testing.TB, s string) mail.Address {
	t.Helper()
	a, err := mail.ParseAddress(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func tagger() *BATVTagger {
	return &BATVTagger{Keys: map[int][]byte{3: []byte("new"), 2: []byte("old")}, Key: 3, Days: 7}
}

func TestTagAndCheckRoundTrip(t *testing.T) {
	// One day just before the day number wraps around, and one just after.
	for _, now := range []time.Time{time.Unix(86400*20998+5, 0), time.Unix(86400*21001+5, 0)} {
		for _, a := range []string{"joe@x.example", `"a b"@x.example`, "a=b@x.example", "SRS0=x=y@x.example"} {
			plain := batvAddress(t, a)
			tagged, err := tagger().Tag(plain, now)
			if err != nil || !strings.HasPrefix(tagged.Local, "prvs=3") {
				t.Fatalf("Tag(%s) = %v, %v; want a prvs=3 tag", a, tagged, err)
			}
			if again, err := tagger().Tag(tagged, now); err != nil || again != tagged {
				t.Errorf("Tag() of a tagged address = %v, %v; want it unchanged", again, err)
			}
			if back, err := tagger().Check(tagged, now.AddDate(0, 0, 7)); err != nil || back != plain {
				t.Errorf("%s: Check(%s) = %v, %v; want the original address", a, tagged, back, err)
			}
			for _, days := range []int{8, -1, 300} {
				if _, err := tagger().Check(tagged, now.AddDate(0, 0, days)); !errors.Is(err, errBATVExpired) {
					t.Errorf("Check(%s) after %d days: error = %v, want ErrExpired", tagged, days, err)
				}
			}
		}
	}
}

func TestRotation(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	old := tagger()
	old.Key = 2
	tagged, _ := old.Tag(batvAddress(t, "joe@x.example"), now)
	if back, err := tagger().Check(tagged, now); err != nil || back.Local != "joe" {
		t.Errorf("Check() with the old key = %v, %v; want joe", back, err)
	}
	gone := tagger()
	delete(gone.Keys, 2)
	if _, err := gone.Check(tagged, now); !errors.Is(err, errBATVForged) {
		t.Errorf("Check() with a removed key: error = %v, want ErrForged", err)
	}
}

func TestInvalidTagsAreRejected(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	tagged, _ := tagger().Tag(batvAddress(t, "joe@x.example"), now)
	for _, a := range []string{
		strings.Replace(tagged.String(), "joe", "jim", 1), strings.Replace(tagged.String(), "x.example", "y.example", 1),
		"prvs=3000000000=joe@x.example", "prvs=3000zzzzzz=joe@x.example", "prvs=3000=joe@x.example", "joe@x.example", "prvs=3000000000=@x.example",
	} {
		// Skip inputs that are not valid addresses.
		parsed, err := mail.ParseAddress(a)
		if err != nil {
			continue
		}
		if back, err := tagger().Check(parsed, now); !errors.Is(err, errBATVForged) {
			t.Errorf("Check(%s) = %v, %v; want ErrForged", a, back, err)
		}
	}
	if got, err := tagger().Tag(mail.Address{}, now); err != nil || !got.IsNull() {
		t.Errorf("Tag(null address) = %v, %v; want it unchanged", got, err)
	}
	long := mail.Address{Local: strings.Repeat("x", 60), Domain: "x.example"}
	if got, err := tagger().Tag(long, now); !errors.Is(err, errBATVTooLong) || got != long {
		t.Errorf("Tag(long address) = %v, %v; want it unchanged with ErrTooLong", got, err)
	}
}

// Our tags interoperate with Exim's ${prvs} and ${prvscheck}.
func TestExim(t *testing.T) {
	program := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	config := filepath.Join(t.TempDir(), "exim.conf")
	path, _ := filepath.EvalSymlinks(program)
	text := "exim_path = " + path + "\nkeep_environment =\nspool_directory = " + filepath.Dir(config) + "\nlog_file_path = " + filepath.Dir(config) + "/%slog\n"
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	expand := func(s string) string {
		t.Helper()
		out, err := exec.Command(program, "-C", config, "-be", s).CombinedOutput()
		if err != nil {
			t.Fatalf("exim -be failed: %v: %s", err, out)
		}
		return strings.TrimSpace(string(out))
	}
	now := time.Now()
	for _, a := range []string{"joe@x.example", "Joe.Doe@x.example", "a=b@x.example"} {
		theirs := expand("${prvs{" + a + "}{new}{3}}")
		if back, err := tagger().Check(batvAddress(t, theirs), now); err != nil || back.String() != a {
			t.Errorf("Check(%s) = %v, %v; want Exim's tag accepted", theirs, back, err)
		}
		ours, _ := tagger().Tag(batvAddress(t, a), now)
		if got := expand("${prvscheck{" + ours.String() + "}{new}{$prvscheck_address is $prvscheck_result}}"); got != a+" is 1" {
			t.Errorf("Exim's prvscheck of %s = %s, want it valid (Exim's own tag is %s)", ours, got, theirs)
		}
	}
}
