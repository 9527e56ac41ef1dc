package policy

import (
	"cmp"
	"context"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/internal/policy/taint"
	"quorumta/internal/policy/taintflow"
	"quorumta/mail"
)

// quickText evaluates a string on the fast path. ok is false if the interpreter must decide.
type quickText func(*Facts) (text string, ok bool)

// maxQuickLength is the longest header field, pattern or matched string that the fast path handles. Only the
// interpreter enforces a cost limit.
const maxQuickLength = 256

// isEmpty reports whether the fast path finds that the string is "", so that it needs no taint markers. Tables
// return "" for most addresses.
func (t quickText) isEmpty(f *Facts) bool {
	if t == nil {
		return false
	}
	text, ok := t(f)
	return ok && text == ""
}

// quickText compiles a string expression for the fast path. It returns nil if x is not supported.
func (e *Env) quickText(x ast.Expr) quickText {
	switch x.Kind() {
	case ast.LiteralKind:
		if text, ok := x.AsLiteral().(types.String); ok {
			return func(*Facts) (string, bool) { return string(text), true }
		}
	case ast.IdentKind:
		if x.AsIdent() == queryClientName {
			return func(f *Facts) (string, bool) { return f.ClientName, f.ClientName != "" }
		}
		if x.AsIdent() == "hostname" {
			return func(*Facts) (string, bool) { return e.hostname, true }
		}
		if get := quickStringVariable(x.AsIdent()); get != nil {
			return func(f *Facts) (string, bool) { return get(f), true }
		}
	case ast.SelectKind:
		if s := x.AsSelect(); taintflow.IsVars(s.Operand(), nil) && !s.IsTestOnly() {
			name := s.FieldName()
			return func(f *Facts) (string, bool) { return taint.Plain(f.Vars.Get(name)), true }
		}
	case ast.CallKind:
		return e.quickCall(x.AsCall())
	}
	return nil
}

// quickStringVariable returns the accessor of a string variable, or nil if the fast path has none. The address
// of AddressFacts is read from Rcpt, which those expressions cannot otherwise use.
func quickStringVariable(name string) func(*Facts) string {
	switch group, part, _ := strings.Cut(name, "."); group {
	case "address":
		return textFacts["rcpt."+cmp.Or(part, "address")]
	case "from":
		return func(f *Facts) string { return string(addressPart(f.author(), name)) }
	}
	return textFacts[name]
}

// quickNumber compiles an integer expression for the fast path. It returns nil if x is not supported.
func (e *Env) quickNumber(x ast.Expr) func(*Facts) (n int64, ok bool) {
	if n, ok := x.AsLiteral().(types.Int); ok {
		return func(*Facts) (int64, bool) { return int64(n), true }
	}
	switch x.AsIdent() {
	case "message.size":
		return func(f *Facts) (int64, bool) { return f.Size, true }
	case "message.recipients":
		return func(f *Facts) (int64, bool) { return int64(f.Recipients), true }
	}
	switch call := x.AsCall(); {
	case call.FunctionName() == "size" && len(call.Args()) == 1:
		if text := e.quickText(call.Args()[0]); text != nil {
			return func(f *Facts) (int64, bool) {
				s, ok := text(f)
				return int64(utf8.RuneCountInString(s)), ok
			}
		}
	case call.FunctionName() == "family" && call.Target().AsIdent() == "client.ip":
		return func(f *Facts) (int64, bool) {
			if f.ClientIP.Unmap().Is4() {
				return 4, true
			}
			return 6, f.ClientIP.IsValid()
		}
	}
	return nil
}

// quickCall compiles a call that returns a string, or returns nil if it is not supported.
func (e *Env) quickCall(call ast.CallExpr) quickText {
	switch name := call.FunctionName(); name {
	case foldText, senderKey, lowerText:
		inner := e.quickText(call.Args()[0])
		change := map[string]func(string) string{foldText: mail.Fold, senderKey: orNull, lowerText: strings.ToLower}[name]
		if inner != nil {
			return func(f *Facts) (string, bool) {
				text, ok := inner(f)
				return change(text), ok
			}
		}
	case operators.Index:
		if field, ok := call.Args()[1].AsLiteral().(types.String); ok && call.Args()[0].AsIdent() == "header" {
			return quickField(strings.ToLower(string(field)))
		}
	case "lowerAscii":
		if inner := e.quickText(call.Target()); inner != nil {
			return func(f *Facts) (string, bool) {
				text, ok := inner(f)
				return strings.ToLower(text), ok && !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
			}
		}
	case queryFind, queryGet:
		target := call.Target()
		if len(call.Args()) != 1 || target.Kind() != ast.IdentKind {
			return nil
		}
		of := strings.TrimPrefix(target.AsIdent(), "lookups.")
		table, key := e.lookups[of], e.quickText(call.Args()[0])
		if table != nil && key != nil {
			return func(f *Facts) (string, bool) {
				x, ok := quickLookup(f, table, query{kind: name, source: of}, key)
				return taint.Plain(x.text), ok
			}
		}
	}
	return nil
}

// quickField returns an accessor for the named header field.
func quickField(name string) quickText {
	return func(f *Facts) (text string, ok bool) {
		var err error
		switch {
		case f.Field != nil:
			text, _, err = f.Field(name)
		case f.Header != nil:
			var all map[string]string
			all, err = f.Header()
			text = all[name]
		}
		return text, err == nil && len(text) <= maxQuickLength
	}
}

// quickLookup queries a table on the fast path. ok is false if the table is slow or unbound, or the lookup
// fails.
func quickLookup(f *Facts, b *binding[Table], q query, key quickText) (x queryResult, ok bool) {
	table := b.to.Load()
	if q.key, ok = key(f); !ok || table == nil || (*table).Waits() {
		return queryResult{}, false
	}
	if q.key == "" {
		return queryResult{}, true
	}
	ctx := context.Background()
	if f.Queries != nil {
		ctx = f.Queries.ctx
	}
	q.withoutHolds = f.WithoutHolds
	x = queryTable(ctx, b, q)
	return x, x.err == nil
}
