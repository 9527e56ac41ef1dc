package arch

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"quorumta/internal/testenv"
)

// The headings of the changelog name every release, newest first.
func TestDocsUpgradeNotesCoverReleases(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, heading := range regexp.MustCompile(`(?m)^## From .*`).FindAllString(string(text), -1) {
		for _, m := range code.FindAllStringSubmatch(heading, -1) {
			got = append(got, m[1])
		}
	}
	for _, release := range testenv.Releases {
		want = append(want, release.Commit)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the headings in CHANGELOG.md name %q, but testenv.Releases has %q", got, want)
	}
}
