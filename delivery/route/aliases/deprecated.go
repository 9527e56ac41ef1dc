package aliases

// Mistake is the former name of SyntaxError.
//
// Deprecated: Use [SyntaxError].
type Mistake = SyntaxError

// Fault is the former name of LineProblem.
//
// Deprecated: Use [LineProblem].
type Fault = LineProblem

// Ahead is the former name of Preload.
//
// Deprecated: Use [Files.Preload].
func (f *Files) Ahead(path string) { f.Preload(path) }

// Forget is the former name of Evict.
//
// Deprecated: Use [Files.Evict].
func (f *Files) Forget(path string) { f.Evict(path) }

// Notes is the former name of Warnings.
//
// Deprecated: Use [Table.Warnings].
func (t *Table) Notes(owned bool) []LineProblem { return t.Warnings(owned) }
