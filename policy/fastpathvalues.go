package policy

import (
	"cmp"
	"context"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// fastText evaluates a string on the fast path. ok is false if the interpreter must decide.
type fastText func(*Input) (text string, ok bool)

// maxFastPathBytes is the longest header field, pattern or matched string that the fast path handles. Only the
// interpreter enforces a cost limit.
const maxFastPathBytes = 256

// isEmpty reports whether the fast path finds that the string is "", so that it needs no taint markers. Tables
// return "" for most addresses.
func (t fastText) isEmpty(f *Input) bool {
	if t == nil {
		return false
	}
	text, ok := t(f)
	return ok && text == ""
}

// compileFastText compiles a string expression for the fast path. It returns nil if x is not supported.
func (e *Env) compileFastText(x ast.Expr) fastText {
	switch x.Kind() {
	case ast.LiteralKind:
		if text, ok := x.AsLiteral().(types.String); ok {
			return func(*Input) (string, bool) { return string(text), true }
		}
	case ast.IdentKind:
		if x.AsIdent() == queryClientName {
			return func(f *Input) (string, bool) { return f.ClientName, f.ClientName != "" }
		}
		if x.AsIdent() == "hostname" {
			return func(*Input) (string, bool) { return e.hostname, true }
		}
		if get := fastStringAccessor(x.AsIdent()); get != nil {
			return func(f *Input) (string, bool) { return get(f), true }
		}
	case ast.SelectKind:
		if s := x.AsSelect(); taint.IsVars(s.Operand(), nil) && !s.IsTestOnly() {
			name := s.FieldName()
			return func(f *Input) (string, bool) { return taint.Unmark(f.Vars.Get(name)), true }
		}
	case ast.CallKind:
		return e.compileFastCall(x.AsCall())
	}
	return nil
}

// fastStringAccessor returns the accessor of a string variable, or nil if the fast path has none. The address
// of AddressInput is read from Rcpt, which those expressions cannot otherwise use.
func fastStringAccessor(name string) func(*Input) string {
	switch group, part, _ := strings.Cut(name, "."); group {
	case "address":
		return stringAccessors["rcpt."+cmp.Or(part, "address")]
	case "from":
		return func(f *Input) string { return string(addressPart(f.author(), name)) }
	}
	return stringAccessors[name]
}

// compileFastNumber compiles an integer expression for the fast path. It returns nil if x is not supported.
func (e *Env) compileFastNumber(x ast.Expr) func(*Input) (n int64, ok bool) {
	if n, ok := x.AsLiteral().(types.Int); ok {
		return func(*Input) (int64, bool) { return int64(n), true }
	}
	switch x.AsIdent() {
	case "message.size":
		return func(f *Input) (int64, bool) { return f.Size, true }
	case "message.recipients":
		return func(f *Input) (int64, bool) { return int64(f.Recipients), true }
	}
	switch call := x.AsCall(); {
	case call.FunctionName() == "size" && len(call.Args()) == 1:
		if text := e.compileFastText(call.Args()[0]); text != nil {
			return func(f *Input) (int64, bool) {
				s, ok := text(f)
				return int64(utf8.RuneCountInString(s)), ok
			}
		}
	case call.FunctionName() == "family" && call.Target().AsIdent() == "client.ip":
		return func(f *Input) (int64, bool) {
			if f.ClientIP.Unmap().Is4() {
				return 4, true
			}
			return 6, f.ClientIP.IsValid()
		}
	}
	return nil
}

// compileFastCall compiles a call that returns a string, or returns nil if it is not supported.
func (e *Env) compileFastCall(call ast.CallExpr) fastText {
	switch name := call.FunctionName(); name {
	case foldFunction, senderKeyFunction, lowerFunction, subjectFunction:
		inner := e.compileFastText(call.Args()[0])
		transform := map[string]func(string) string{
			foldFunction: mail.Fold, senderKeyFunction: addressKey, lowerFunction: strings.ToLower, subjectFunction: decodeTestedSubject,
		}[name]
		if inner != nil {
			return func(f *Input) (string, bool) {
				text, ok := inner(f)
				return transform(text), ok
			}
		}
	case operators.Index:
		if field, ok := call.Args()[1].AsLiteral().(types.String); ok && call.Args()[0].AsIdent() == "header" {
			return fastHeaderAccessor(strings.ToLower(string(field)))
		}
	case "lowerAscii":
		if inner := e.compileFastText(call.Target()); inner != nil {
			return func(f *Input) (string, bool) {
				text, ok := inner(f)
				// ToLower differs from lowerAscii for non-ASCII text, which is left to CEL.
				return strings.ToLower(text), ok && !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
			}
		}
	case queryFind, queryGet:
		target := call.Target()
		if len(call.Args()) != 1 || target.Kind() != ast.IdentKind {
			return nil
		}
		tableName := strings.TrimPrefix(target.AsIdent(), "lookups.")
		table := e.lookups[tableName]
		key := e.compileFastText(call.Args()[0])
		if table != nil && key != nil {
			return func(f *Input) (string, bool) {
				x, ok := fastLookup(f, table, query{kind: name, source: tableName}, key)
				return taint.Unmark(x.text), ok
			}
		}
	}
	return nil
}

// fastHeaderAccessor returns an accessor for the named header field.
func fastHeaderAccessor(name string) fastText {
	return func(f *Input) (text string, ok bool) {
		var err error
		switch {
		case f.HeaderField != nil:
			text, _, err = f.HeaderField(name)
		case f.Header != nil:
			var all map[string]string
			all, err = f.Header()
			text = all[name]
		}
		return text, err == nil && len(text) <= maxFastPathBytes
	}
}

// fastLookup queries a table on the fast path. ok is false if the table is slow or unbound, or the lookup
// fails.
func fastLookup(f *Input, b *binding[Table], q query, key fastText) (x queryResult, ok bool) {
	table := b.value.Load()
	q.key, ok = key(f)
	if !ok || table == nil || (*table).MayBlock() {
		return queryResult{}, false
	}
	if q.key == "" {
		return queryResult{}, true
	}
	ctx := context.Background()
	if f.Queries != nil {
		ctx = f.Queries.ctx
	}
	q.withoutHolds = f.SkipHoldEntries
	x = queryTable(ctx, b, q)
	return x, x.err == nil
}
