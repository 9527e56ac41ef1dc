package kubecmd

import (
	"encoding/json"
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/schema"
)

var update = flag.Bool("update", false, "regenerate the chart's table of types")

// numericType matches the types of keys whose values may be written as numbers, including TLS versions.
var numericType = regexp.MustCompile("^(list of )?(number|size|duration)|^`\\d")

// scalarType returns what a key may hold besides text: a "boolean", a "number", or a "switch" with the keywords on
// and off.
func scalarType(k *schema.Key) string {
	switch {
	case k.Type == "boolean" || k.Type == "condition":
		return "boolean"
	case numericType.MatchString(k.Type):
		return "number"
	case slices.Contains(k.Choices, "off") || strings.Contains(k.Type, "`off`"):
		return "switch"
	case strings.HasPrefix(k.Type, "keyword") && strings.Contains(k.Description, "`off`"):
		return "switch"
	}
	return ""
}

// collectTypes adds a key and those below it to types, under all their names.
func collectTypes(types map[string]string, parent string, k *schema.Key) {
	for name := range strings.FieldsSeq(k.Name + " " + k.LegacyName) {
		path := parent + "." + name
		if strings.HasSuffix(k.Path, ".NAME") {
			types[path] = "map"
			path += ".NAME"
		}
		if kind := scalarType(k); kind != "" {
			types[path] = kind
		}
		for _, inner := range k.Keys {
			collectTypes(types, path, inner)
		}
	}
}

// The chart uses this table to find the values that Helm has retyped.
func TestChartKnowsTheTypesOfAllKeys(t *testing.T) {
	types := map[string]string{}
	keys := config.Schema()
	for _, k := range keys.Keys() {
		section, _, _ := strings.Cut(k.Path, ".")
		collectTypes(types, "config", keys.Find(section))
	}
	want, err := json.MarshalIndent(types, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	const path = chartDir + "/files/types.json"
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); !slices.Equal(got, want) {
		t.Errorf("%s is out of date (%v); run go test ./cmd/quorumta/kubecmd -update", path, err)
	}
}
