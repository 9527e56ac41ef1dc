package policy

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"

	"quorumta/policy/taint"
)

// Template is literal text with embedded ${expression}s. It is safe for concurrent use. A nil Template
// evaluates to "".
type Template struct {
	source string
	parts  []templatePart
}

// templatePart is a literal, or an expression.
type templatePart struct {
	literal, source string
	textPrograms
}

// Template compiles a template. The error is a CompileErrors, with positions within text, and groups is as for
// Condition. An expression may return a string, a number, an IP address or any other value that can be
// formatted.
func (e *Env) Template(text string, groups ...string) (*Template, error) {
	t := &Template{source: text}
	segments, unclosedOffset := splitTemplate(text)
	var errs CompileErrors
	for _, x := range segments {
		p := templatePart{literal: x.Text}
		if x.IsExpression {
			p.literal = ""
			p.source = x.Text
			var err error
			p.textPrograms, err = e.conditions.compilePrintable(x.Text, groups)
			if err != nil {
				errs = append(errs, shiftErrors(text[:x.Offset], err.(CompileErrors))...)
			}
		}
		t.parts = append(t.parts, p)
	}
	if unclosedOffset >= 0 {
		errs = append(errs, shiftErrors(text[:unclosedOffset], CompileErrors{{Line: 1, Column: 1, Message: "${ has no closing }"}})...)
	}
	if len(errs) > 0 {
		return nil, errs
	}
	return t, nil
}

// compilePrintable compiles an expression whose result can be formatted as a string. The error is a CompileErrors.
func (s scope) compilePrintable(expr string, groups []string) (textPrograms, error) {
	if strings.TrimSpace(expr) == "" {
		return textPrograms{}, CompileErrors{{Line: 1, Column: 1, Message: "expected an expression between ${ and }, such as ${rcpt.domain}"}}
	}
	return s.compilePrograms(printableKind, expr, groups, func() (*cel.Ast, error) { return s.checkPrintable(expr, groups) })
}

// checkPrintable is like check, but requires a result that can be formatted as a string.
func (s scope) checkPrintable(expr string, groups []string) (*cel.Ast, error) {
	checked, err := s.check(expr, groups, nil)
	if err != nil {
		return nil, err
	}
	switch t := checked.OutputType(); t.Kind() {
	case types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind,
		types.DurationKind, types.TimestampKind, types.ListKind, types.DynKind: // printable
	default:
		if !t.IsExactType(ext.IPType) {
			return nil, CompileErrors{{Line: 1, Column: 1, Message: fmt.Sprintf("a value of type %s cannot be inserted into a string", cel.FormatCELType(t))}}
		}
	}
	return checked, nil
}

// shiftErrors converts positions within an expression to positions within its template, given the text that
// precedes it.
func shiftErrors(prefix string, errs CompileErrors) CompileErrors {
	lines := strings.Count(prefix, "\n")
	columns := utf8.RuneCountInString(prefix[strings.LastIndexByte(prefix, '\n')+1:])
	for i := range errs {
		if errs[i].Line == 1 {
			errs[i].Column += columns
		}
		errs[i].Line += lines
	}
	return errs
}

// String returns the source of the template.
func (t *Template) String() string {
	if t == nil {
		return ""
	}
	return t.source
}

// IsConstant reports whether the template contains no expression.
func (t *Template) IsConstant() bool {
	return t == nil || len(t.parts) == 0 || (len(t.parts) == 1 && t.parts[0].program == nil)
}

// Eval expands the template, formatting each value on a single line. Errors are as for Text.Eval.
func (t *Template) Eval(f *Input) (string, error) {
	return t.EvalEscaped(f, func(_, _, value string) (string, error) { return taint.ToOneLine(value), nil })
}

// EvalEscaped expands the template and passes each value through escape, which also receives the output so far and
// the expression's source.
func (t *Template) EvalEscaped(f *Input, escape func(before, expr, value string) (string, error)) (string, error) {
	return t.expand(f, func(p templatePart) *program { return p.program }, escape)
}

// EvalMarked is like Eval, but puts taint markers on untrusted input, like Text.EvalMarked.
func (t *Template) EvalMarked(f *Input) (string, error) {
	return t.expand(f, func(p templatePart) *program { return p.markingProgram },
		func(_, _, value string) (string, error) { return taint.ToOneLine(value), nil })
}

// expand expands the template, using program to select the plain or the marking program of each part.
func (t *Template) expand(f *Input, program func(templatePart) *program, escape func(before, expr, value string) (string, error)) (string, error) {
	if t.IsConstant() {
		return t.String(), nil
	}
	var b strings.Builder
	for _, p := range t.parts {
		if p.program == nil {
			b.WriteString(p.literal)
			continue
		}
		text, err := p.value(f, program(p))
		if err == nil {
			text, err = escape(b.String(), p.source, text)
		}
		if err != nil {
			return "", err
		}
		b.WriteString(text)
	}
	return b.String(), nil
}

// value runs one of the part's programs and formats the result.
func (p templatePart) value(f *Input, program *program) (string, error) {
	if p.fastPath != nil {
		if text, ok := p.fastPath(f); ok && (text == "" || program == p.program) { // no taint markers are needed
			return text, nil
		}
	}
	value, err := program.eval((*activation)(f))
	if err != nil {
		return "", fmt.Errorf("cannot evaluate %q: %w", p.source, err)
	}
	return formatValue(value)
}

// maxReplyLineBytes limits the text of a reply line. With the codes and CRLF, a line may have 512 octets (RFC 5321,
// section 4.5.3.1.5).
const maxReplyLineBytes = 500

// EvalReply is like Eval, but truncates lines to fit an SMTP reply.
func (t *Template) EvalReply(f *Input) (string, error) {
	text, err := t.Eval(f)
	return truncateLines(text, maxReplyLineBytes), err
}

// formatValue formats a CEL value for insertion into a string.
func formatValue(value ref.Val) (string, error) {
	switch v := value.(type) {
	case types.String:
		return string(v), nil
	case types.Double:
		text := strconv.FormatFloat(float64(v), 'f', -1, 64)
		if !strings.ContainsAny(text, ".IN") { // print a score as 12.0, so that it does not look like a count
			text += ".0"
		}
		return text, nil
	case ext.IP:
		if !v.IsValid() {
			return "", nil
		}
		return v.Addr.String(), nil
	case types.Duration:
		return v.Duration.String(), nil
	case types.Timestamp:
		return v.Time.Format(time.RFC3339), nil
	case traits.Lister:
		var texts []string
		for it := v.Iterator(); it.HasNext() == types.True; {
			text, err := formatValue(it.Next())
			if err != nil {
				return "", err
			}
			texts = append(texts, text)
		}
		return strings.Join(texts, ", "), nil
	case types.Int, types.Uint, types.Bool:
		return fmt.Sprint(v.Value()), nil
	}
	return "", fmt.Errorf("a value of type %v cannot be inserted into a string", value.Type())
}
