package policy

import (
	"context"
	"fmt"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"

	"quorumta/policy/taint"
)

// tableValue is the CEL value of lookups.NAME during one evaluation.
type tableValue struct {
	opaqueValue
	table    *binding[Table]
	resolver *resolver
}

// tableFunctions declares the operator in and the functions find and get for tables. The variants prefixed
// with @ keep the taint markers in their results (see package taint).
func tableFunctions(table *cel.Type) []cel.EnvOption {
	keys := map[string]*cel.Type{"text": cel.StringType, "ip": ext.IPType, "texts": cel.ListType(cel.StringType)}
	var in []cel.FunctionOpt
	for name, key := range keys {
		in = append(in, cel.Overload(name+"_in_table", []*cel.Type{key, table}, cel.BoolType))
	}
	options := []cel.EnvOption{cel.Function(operators.In, in...)}
	for _, kind := range []string{queryFind, queryGet} {
		var plain, marked []cel.FunctionOpt
		for name, key := range keys {
			two := []*cel.Type{table, key}
			three := []*cel.Type{table, key, cel.StringType}
			id := "table_" + kind + "_" + name
			plain = append(plain,
				cel.MemberOverload(id, two, cel.StringType,
					cel.BinaryBinding(func(t, key ref.Val) ref.Val { return lookupOrEmpty(kind, taint.Unmark, t, key) })),
				cel.MemberOverload(id+"_or", three, cel.StringType, cel.OverloadIsNonStrict(),
					cel.FunctionBinding(func(args ...ref.Val) ref.Val { return lookupOrDefault(kind, taint.Unmark, args) })))
			marked = append(marked,
				cel.Overload(id+"_marked", two, cel.StringType, cel.BinaryBinding(func(t, key ref.Val) ref.Val { return lookupOrEmpty(kind, asIs, t, key) })),
				cel.Overload(id+"_or_marked", three, cel.StringType, cel.OverloadIsNonStrict(),
					cel.FunctionBinding(func(args ...ref.Val) ref.Val { return lookupOrDefault(kind, asIs, args) })))
		}
		options = append(options, cel.Function(kind, plain...), cel.Function("@"+kind, marked...))
	}
	return options
}

func asIs(text string) string { return text }

// lookupOrEmpty returns the table's value for key, or "" if there is none.
func lookupOrEmpty(kind string, transform func(string) string, table, key ref.Val) ref.Val {
	return lookupOrDefault(kind, transform, []ref.Val{table, key, types.String("")})
}

// lookupOrDefault returns the value of table args[0] for key args[1], or else the default args[2]. The default
// may be unknown or an error, which matters only if the key is not found.
func lookupOrDefault(kind string, transform func(string) string, args []ref.Val) ref.Val {
	for _, arg := range args[:2] {
		if types.IsUnknownOrError(arg) {
			return arg
		}
	}
	x, unknown := args[0].(*tableValue).find(kind, args[1])
	switch {
	case unknown != nil:
		return unknown
	case x.err != nil:
		return types.WrapErr(x.err)
	case x.matched:
		return types.String(transform(x.text))
	}
	return args[2]
}

// find looks up a key, or each key of a list until one is found. If the table may block and its result is not cached
// yet, unknown is the CEL value that stands for the pending query.
func (v *tableValue) find(kind string, key ref.Val) (x queryResult, unknown ref.Val) {
	if list, ok := key.(traits.Lister); ok {
		for it := list.Iterator(); it.HasNext() == types.True; {
			x, unknown = v.find(kind, it.Next())
			if x.matched || x.err != nil || unknown != nil {
				break
			}
		}
		return x, unknown
	}
	input := v.resolver.input
	q := query{kind: kind, source: v.name, key: keyOf(key), withoutHolds: input != nil && input.SkipHoldEntries}
	if q.key == "" {
		return queryResult{}, nil
	}
	if table := v.table.value.Load(); table != nil && (*table).MayBlock() {
		return v.resolver.cachedResult(q)
	}
	ctx := context.Background()
	if i := v.resolver.queries; i != nil {
		ctx = i.ctx
	}
	return queryTable(ctx, v.table, q), nil
}

// queryTable runs q against the table that is currently bound to b.
func queryTable(ctx context.Context, b *binding[Table], q query) (x queryResult) {
	table := b.value.Load()
	if table == nil {
		return queryResult{err: errUnbound("lookups." + q.source)}
	}
	if q.withoutHolds {
		x.text, x.matched, x.err = lookupWithoutHolds(ctx, *table, q)
	} else if q.kind == queryGet {
		x.text, x.matched, x.err = (*table).Get(ctx, q.key)
	} else {
		x.text, x.matched, x.err = (*table).Find(ctx, q.key)
	}
	if x.err != nil {
		x.err = fmt.Errorf("%s: %w", q, x.err)
	}
	return x
}

// lookupWithoutHolds runs q as if t had no entries that say HOLD.
func lookupWithoutHolds(ctx context.Context, t Table, q query) (text string, found bool, err error) {
	skipping, ok := t.(SkippingTable)
	if !ok {
		return "", false, errNoSource
	}
	return skipping.LookupExcept(ctx, q.key, q.kind == queryFind, isHoldAction)
}

// Contains implements traits.Container, and with it the operator in.
func (v *tableValue) Contains(key ref.Val) ref.Val {
	x, unknown := v.find(queryFind, key)
	switch {
	case unknown != nil:
		return unknown
	case x.err != nil:
		return types.WrapErr(x.err)
	}
	return types.Bool(x.matched)
}
