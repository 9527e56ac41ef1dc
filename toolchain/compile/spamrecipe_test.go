package compile

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/config/value"
	"quorumta/policy"
)

func TestSpamRecipeHandlesEveryActionOfRspamd(t *testing.T) {
	page, err := os.ReadFile("../../docs/recipes.md")
	recipe := regexp.MustCompile("(?s)## Reject spam with rspamd.*?```yaml\n(.*?)```").FindSubmatch(page)
	if recipe == nil {
		t.Fatal("the recipe is missing:", err)
	}
	f := load(t, t.TempDir(), string(recipe[1]))
	for found, want := range map[string]string{
		"": "", "no action: DKIM_ALLOW": "", "greylist: MISSING_DATE": "",
		"add header: BAYES_SPAM": "X-Spam: yes", "rewrite subject": "X-Spam: yes", "phishing: PHISHED": "X-Spam: yes",
		"soft reject: GREYLIST": "defer", "reject: GTUBE": "reject", "discard: X": "discard", "quarantine: X": "hold",
	} {
		facts := &policy.Input{}
		facts.Content = policy.ContentOf(nil)
		facts.Content.Filters = map[string]policy.FilterResult{"spam": {Found: found}}
		i := slices.IndexFunc(f.Policy.Content, func(r value.Rule) bool {
			condition, err := f.Env().Condition(r.If, policy.ContentStageGroups()...)
			if err != nil {
				t.Fatal(err)
			}
			matches, err := condition.Eval(facts)
			if err != nil {
				t.Fatal(err)
			}
			return matches
		})
		got := ""
		if i >= 0 {
			got = f.Policy.Content[i].Action + strings.Join(f.Policy.Content[i].HeadersAdd, "")
		}
		if got != want {
			t.Errorf("the first rule for %q does %q, want %q", found, got, want)
		}
	}
}
