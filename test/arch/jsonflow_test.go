package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// jsonFlow finds the struct fields that can reach encoding/json. It works backward from the encoders, and
// ignores the order of statements, so it may find too many.
//
// A place is a variable, a field, a type parameter, a function's result, or a string that stands for an
// argument or result of all indirect calls of one shape.
type jsonFlow struct {
	*program
	sources  map[any][]any // what flows into each place: expressions, types and other places
	seen     map[any]bool
	called   map[*ast.Ident]bool // names in the position of a called function
	roots    []any
	untagged []*types.Var
}

// untaggedJSONFields returns the fields of p whose Go names serve as JSON keys.
func untaggedJSONFields(p *program) []*types.Var {
	f := &jsonFlow{program: p, sources: map[any][]any{}, seen: map[any]bool{}, called: map[*ast.Ident]bool{}}
	for _, files := range p.files {
		for _, file := range files {
			f.scan(file, nil)
		}
	}
	for name, object := range p.info.Uses {
		if function, ok := object.(*types.Func); ok && !f.called[name] {
			f.allowIndirect("", function.Origin().Signature())
		}
	}
	for name, instance := range p.info.Instances {
		generic := p.info.Uses[name].Type().(interface{ TypeParams() *types.TypeParamList })
		for i := range generic.TypeParams().Len() {
			f.add(generic.TypeParams().At(i), instance.TypeArgs.At(i))
		}
	}
	for _, root := range f.roots {
		f.reach(root)
	}
	return f.untagged
}

// argumentsOf is the place for the dynamic arguments of one call.
type argumentsOf struct{ call *ast.CallExpr }

func (f *jsonFlow) add(place, source any) {
	if v, ok := place.(*types.Var); ok {
		place = v.Origin()
	}
	f.sources[place] = append(f.sources[place], source)
}

// scan records the flows in root, which is a file, or the body of a function with the given signature.
func (f *jsonFlow) scan(root ast.Node, function *types.Signature) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				f.allowIndirect(n.Name.Name, f.info.TypeOf(n.Name).(*types.Signature))
			}
			f.scanFunction(f.info.TypeOf(n.Name).(*types.Signature), n.Body)
			return false
		case *ast.FuncLit:
			f.allowIndirect("", f.info.TypeOf(n).(*types.Signature))
			f.scanFunction(f.info.TypeOf(n).(*types.Signature), n.Body)
			return false
		case *ast.ReturnStmt:
			for i := 0; len(n.Results) > 0 && i < function.Results().Len(); i++ {
				f.add(function.Results().At(i), f.valueAt(n.Results, i))
			}
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				f.add(f.placeOf(target), f.valueAt(n.Rhs, i))
			}
		case *ast.ValueSpec:
			for i := 0; len(n.Values) > 0 && i < len(n.Names); i++ {
				f.add(f.placeOf(n.Names[i]), f.valueAt(n.Values, i))
			}
		case *ast.RangeStmt:
			f.add(f.placeOf(n.Key), f.placeOf(n.X))
			f.add(f.placeOf(n.Value), f.placeOf(n.X))
		case *ast.SendStmt:
			f.add(f.placeOf(n.Chan), n.Value)
		case *ast.TypeSwitchStmt:
			if assign, ok := n.Assign.(*ast.AssignStmt); ok {
				for _, clause := range n.Body.List {
					f.add(f.info.Implicits[clause], f.placeOf(assign.Rhs[0]))
				}
			}
		case *ast.CompositeLit:
			f.scanLiteral(n)
		case *ast.CallExpr:
			f.scanCall(n)
		case *ast.StructType:
			if slices.ContainsFunc(n.Fields.List, hasJSONKey) {
				f.roots = append(f.roots, f.info.TypeOf(n))
			}
		}
		return true
	})
}

func hasJSONKey(field *ast.Field) bool {
	return field.Tag != nil && strings.Contains(field.Tag.Value, `json:"`) && !strings.Contains(field.Tag.Value, `json:"-"`)
}

// allowIndirect connects a function to the calls of an interface method, or of function values if method is "".
func (f *jsonFlow) allowIndirect(method string, s *types.Signature) {
	for i := range s.Params().Len() {
		f.add(s.Params().At(i), indirect(method+" argument", s.Params(), i))
	}
	for i := range s.Results().Len() {
		f.add(indirect(method+" result", s.Results(), i), s.Results().At(i))
	}
}

func (f *jsonFlow) scanFunction(s *types.Signature, body *ast.BlockStmt) {
	for i := range s.RecvTypeParams().Len() {
		receiver := s.Recv().Type()
		if pointer, ok := receiver.(*types.Pointer); ok {
			receiver = pointer.Elem()
		}
		f.add(s.RecvTypeParams().At(i), receiver.(*types.Named).TypeParams().At(i))
	}
	if body != nil {
		f.scan(body, s)
	}
}

// indirect returns the place for the ith argument or result of indirect calls with the given list of types.
func indirect(kind string, list *types.Tuple, i int) any {
	if !isDynamic(list.At(i).Type()) {
		return nil
	}
	place := fmt.Sprint(kind, i)
	for v := range list.Variables() {
		place += " " + strings.ReplaceAll(v.Type().String(), "interface{}", "any")
	}
	return place
}

func (f *jsonFlow) scanLiteral(literal *ast.CompositeLit) {
	t := f.info.TypeOf(literal).Underlying()
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem().Underlying()
	}
	fields, isStruct := t.(*types.Struct)
	for i, element := range literal.Elts {
		pair, keyed := element.(*ast.KeyValueExpr)
		switch {
		case isStruct && keyed:
			f.add(f.placeOf(pair.Key), pair.Value)
		case isStruct:
			f.add(fields.Field(i), element)
		case keyed:
			f.add(literal, pair.Value)
		default:
			f.add(literal, element)
		}
	}
}

func (f *jsonFlow) scanCall(call *ast.CallExpr) {
	s, ok := f.info.TypeOf(call.Fun).Underlying().(*types.Signature)
	if !ok || !f.info.Types[call.Fun].IsValue() {
		for _, argument := range call.Args { // of a conversion, or a built-in function such as append
			f.add(call, argument)
		}
		return
	}
	switch name := call.Fun.(type) {
	case *ast.Ident:
		f.called[name] = true
	case *ast.SelectorExpr:
		f.called[name.Sel] = true
	}
	callee := f.callee(call)
	for i, argument := range call.Args {
		i = min(i, s.Params().Len()-1)
		switch {
		case callee == nil:
			f.add(indirect(f.methodName(call)+" argument", s.Params(), i), argument)
		case callee.Pkg().Path() == "encoding/json":
			if types.Identical(s.Params().At(i).Type(), types.Universe.Lookup("any").Type()) {
				f.roots = append(f.roots, argument)
			}
		case callee.Signature().Params().Len() == s.Params().Len(): // not a method expression
			f.add(callee.Signature().Params().At(i), argument)
		}
	}
	if s.Results().Len() > 0 {
		f.add(call, f.resultOf(call, 0))
	}
}

// callee returns the function that is called, or nil for a call through an interface or a function value.
func (f *jsonFlow) callee(call *ast.CallExpr) *types.Func {
	function, ok := f.placeOf(call.Fun).(*types.Func)
	if !ok {
		return nil
	}
	if receiver := function.Signature().Recv(); receiver != nil && types.IsInterface(receiver.Type()) {
		return nil
	}
	return function.Origin()
}

// methodName returns the name of the interface method that an indirect call uses, or "" for a function value.
func (f *jsonFlow) methodName(call *ast.CallExpr) string {
	if method, ok := f.placeOf(call.Fun).(*types.Func); ok {
		return method.Name()
	}
	return ""
}

func (f *jsonFlow) resultOf(call *ast.CallExpr, i int) any {
	if callee := f.callee(call); callee != nil {
		result := callee.Signature().Results().At(i)
		if isDynamic(result.Type()) {
			return result
		}
		// A generic function, such as maps.Clone, can return only the dynamic values that it was given.
		for _, argument := range call.Args {
			if isDynamic(f.info.TypeOf(argument)) {
				f.add(argumentsOf{call}, argument)
			}
		}
		return argumentsOf{call}
	}
	return indirect(f.methodName(call)+" result", f.info.TypeOf(call.Fun).Underlying().(*types.Signature).Results(), i)
}

// valueAt returns the source of the ith value of an expression list, which may be one call with many results.
func (f *jsonFlow) valueAt(values []ast.Expr, i int) any {
	results, ok := f.info.TypeOf(values[0]).(*types.Tuple)
	if !ok {
		return values[i]
	}
	t := results.At(i).Type()
	if !isDynamic(t) {
		return t
	}
	if call, ok := values[0].(*ast.CallExpr); ok {
		return f.resultOf(call, i)
	}
	return f.placeOf(values[0])
}

// placeOf returns the place that e refers to. A container and its elements are one place.
func (f *jsonFlow) placeOf(e ast.Expr) any {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return f.info.ObjectOf(e)
	case *ast.SelectorExpr:
		return f.placeOf(e.Sel)
	case *ast.IndexExpr:
		return f.placeOf(e.X)
	case *ast.IndexListExpr:
		return f.placeOf(e.X)
	case *ast.SliceExpr:
		return f.placeOf(e.X)
	case *ast.StarExpr:
		return f.placeOf(e.X)
	case *ast.UnaryExpr:
		return f.placeOf(e.X)
	case *ast.TypeAssertExpr:
		return f.placeOf(e.X)
	default:
		return e
	}
}

// isDynamic reports whether t is an interface other than error, or a container of such.
func isDynamic(t types.Type) bool {
	if container, ok := t.Underlying().(interface{ Elem() types.Type }); ok {
		return container.Elem() != t && isDynamic(container.Elem())
	}
	_, isParameter := t.(*types.TypeParam)
	return types.IsInterface(t) && !isParameter && t != types.Universe.Lookup("error").Type()
}

// reach notes that an expression, type or place is encoded, and so is everything that flows into it.
func (f *jsonFlow) reach(x any) {
	if v, ok := x.(*types.Var); ok {
		x = v.Origin()
	}
	if x == nil || f.seen[x] {
		return
	}
	f.seen[x] = true
	switch x := x.(type) {
	case types.Type:
		f.reachType(x)
	case *types.Var:
		f.reach(x.Type())
		if !isDynamic(x.Type()) {
			return
		}
	case ast.Expr:
		t := f.info.TypeOf(x)
		f.reach(t)
		if !isDynamic(t) {
			return
		}
		f.reach(f.placeOf(x))
	}
	for _, source := range f.sources[x] {
		f.reach(source)
	}
}

func hasMethod(t types.Type, name string) bool {
	method, _, _ := types.LookupFieldOrMethod(t, false, nil, name)
	return method != nil
}

func (f *jsonFlow) reachType(t types.Type) {
	if hasMethod(t, "MarshalText") || (hasMethod(t, "MarshalJSON") && hasMethod(types.NewPointer(t), "UnmarshalJSON")) {
		return // whatever these methods encode is found in their bodies
	}
	switch t := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		f.reach(t.Elem())
	case *types.Struct:
		for i := range t.NumFields() {
			f.reachField(t.Field(i), reflect.StructTag(t.Tag(i)).Get("json"))
		}
	}
}

func (f *jsonFlow) reachField(field *types.Var, tag string) {
	t := field.Type()
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	_, isStruct := t.Underlying().(*types.Struct)
	flattened := field.Embedded() && isStruct
	if tag == "-" || (!field.Exported() && !flattened) {
		return
	}
	name, _, _ := strings.Cut(tag, ",")
	if name == "" && !flattened && f.files[field.Pkg().Path()] != nil {
		f.untagged = append(f.untagged, field)
	}
	f.reach(field.Type())
	if isDynamic(field.Origin().Type()) {
		f.reach(field)
	}
}
