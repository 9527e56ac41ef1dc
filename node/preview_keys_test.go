package node

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/preview"
)

// For every documented key, a change is evaluated by the preview, is reported as not evaluated or as left out,
// or is declared irrelevant to mail.
func TestPreviewCoversEveryKey(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.writeKeys(t, "a.key", "b.key")
	f.previewMail(t)
	coverage, examples := preview.KeyCoverage(), readExamples(t)
	for _, k := range config.Schema().Keys() {
		key := strings.ReplaceAll(k.Path, "[]", "")
		class, example := coverage[key], examples[k.Path]
		if class == preview.Evaluated {
			delete(examples, k.Path)
		}
		t.Run(k.Path, func(t *testing.T) {
			switch class {
			case preview.Evaluated:
				if example == "" {
					t.Fatalf("%s is declared as evaluated: add an example for it to node/testdata/evaluated.txt", k.Path)
				}
				checkEvaluated(t, f, key, example)
			default:
				checkReported(t, k, class)
			}
		})
	}
	for _, key := range slices.Sorted(maps.Keys(examples)) {
		t.Errorf("node/testdata/evaluated.txt has an example for %s, which is not declared as evaluated", key)
	}
}

// readExamples returns the settings in testdata/evaluated.txt by key.
func readExamples(t *testing.T) map[string]string {
	text, err := os.ReadFile("testdata/evaluated.txt")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, settings, ok := strings.Cut(strings.TrimSpace(line), " "); ok && key != "#" {
			all[key] = strings.TrimSpace(settings)
		}
	}
	return all
}

var changeMarker = regexp.MustCompile(`«([^|»]*)\|([^»]*)»`)

// checkEvaluated checks that an example changes only key, and that the preview predicts a difference.
func checkEvaluated(t *testing.T, f *previewFixture, key, example string) {
	before, after := changeMarker.ReplaceAllString(example, "$1"), changeMarker.ReplaceAllString(example, "$2")
	changed, _ := changesBetween(t, before, after)
	if stage, ok := strings.CutPrefix(key, "policy."); ok && !strings.Contains(stage, ".") {
		changed = slices.DeleteFunc(changed, func(s compile.Setting) bool { return s.IsWithin(key) }) // all stages share their rule keys
	}
	for _, s := range changed {
		related := strings.HasPrefix(s.Key+".", key+".") || strings.HasPrefix(key, s.Key+".")
		if !related && !strings.HasSuffix(s.Key, ".name") {
			t.Errorf("the example also changes %s", s.Key)
		}
	}
	if got := f.preview(t, before, after, nil); got.Changed == 0 {
		t.Errorf("the preview reports no change: %s %+v", got.Summary, got.Unknowns)
	}
}

// checkReported adds the key k to an empty configuration, and checks how that change is reported.
func checkReported(t *testing.T, k *schema.Key, class preview.Coverage) {
	text := "x"
	if k.Type == "section" || strings.HasSuffix(k.Path, "[]") {
		text = "{}"
	}
	for _, name := range slices.Backward(strings.Split(k.Path, ".")) {
		if list, ok := strings.CutSuffix(name, "[]"); ok {
			name, text = list, "["+text+"]"
		}
		text = "{" + strings.Replace(name, "NAME", "some", 1) + ": " + text + "}"
	}
	own, shared, err := config.SplitText(nil, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if local := len(own.Text) > 0; local != (class == preview.NodeSpecific) {
		t.Fatalf("%s is %s, but exactly the node-specific keys must be local", k.Path, class)
	}
	changed, _, err := compile.ChangedSettings(nil, append(own.Text, shared.Text...))
	key := strings.ReplaceAll(k.Path, "[]", "")
	i := slices.IndexFunc(changed, func(s compile.Setting) bool { return s.Key == key })
	if err != nil || i < 0 {
		t.Fatalf("rules.Changes() for %s = %v, %v; want a change to %s", text, changed, err, key)
	}
	if listed := slices.Contains(preview.Changes(changed).NotEvaluated(), changed[i].Location); listed != (class != preview.Irrelevant) {
		t.Errorf("the key is %s, but listing it as not evaluated = %v", class, listed)
	}
}
