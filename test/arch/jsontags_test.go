package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// JSON decoding ignores unknown keys, so renaming an untagged field would silently drop the values that
// other nodes send and that earlier releases stored.
func TestJSONFieldsAreTagged(t *testing.T) {
	fset, files := parseProgram(t)
	var found []string
	for _, field := range untaggedJSONFields(typeCheck(t, fset, files)) {
		found = append(found, tree{fset: fset}.position(field.Pos())+": "+field.Name())
	}
	slices.Sort(found)
	for _, field := range slices.Compact(found) {
		t.Errorf("%s can reach encoding/json, and needs a json tag with a name", field)
	}
}

const jsonSample = `package sample

import "encoding/json"

type inner struct{ Embedded int }
type direct struct {
	inner
	Direct   []struct{ Nested int }
	Nameless int "json:\",omitzero\""
	Tagged   any "json:\"Tagged\""
	Skipped  struct{ Unused int } "json:\"-\""
	private  int
}
type method[T any] string
type writer interface{ write(string, any) }
type file struct{}

func (file) write(_ string, v any)   { json.Marshal(map[string]any{"v": v}) }
func (method[T]) decode(text []byte) { json.Unmarshal(text, new(T)) }
func ignore(any)                     {}

var _ method[struct{ Generic int }]
var handler = func() (any, error) { return struct{ Result int }{}, nil }

func run(w writer) {
	json.Marshal(direct{Tagged: struct{ Dynamic int }{}})
	w.write("", struct{ Argument int }{})
	result, _ := handler()
	json.NewEncoder(nil).Encode(result)
	ignore(struct{ Ignored int }{})
}
`

func TestUntaggedJSONFieldsAreFound(t *testing.T) {
	fset := token.NewFileSet()
	sample, err := parser.ParseFile(fset, "sample.go", jsonSample, 0)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, field := range untaggedJSONFields(typeCheck(t, fset, map[string][]*ast.File{"sample": {sample}})) {
		got = append(got, field.Name())
	}
	slices.Sort(got)
	want := strings.Fields("Argument Direct Dynamic Embedded Generic Nameless Nested Result")
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}
