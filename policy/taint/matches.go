package taint

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// replaceMatchesFunction is the name of the CEL function replaceMatches.
const replaceMatchesFunction = "replaceMatches"

const (
	// maxResultBytes limits the result, which can grow because groups may be repeated.
	maxResultBytes = 64 << 10
	// maxCachedPatterns limits the cache of compiled patterns. Nearly all patterns are constants.
	maxCachedPatterns = 1000
)

// DeclareReplaceMatches declares the CEL function text.replaceMatches(pattern, new), and its variant prefixed with @
// for strings with markers. Matching ignores markers, and copied text keeps them.
func DeclareReplaceMatches() []cel.EnvOption {
	known := &patternCache{compiled: map[string]*regexp.Regexp{}}
	replace := func(args ...ref.Val) ref.Val {
		text, _ := args[0].(types.String)
		pattern, _ := args[1].(types.String)
		by, _ := args[2].(types.String)
		p, err := known.get(string(pattern))
		if err != nil {
			return types.WrapErr(err)
		}
		replaced, err := replaceMatches(string(text), p, string(by))
		if err != nil {
			return types.WrapErr(err)
		}
		return types.String(replaced)
	}
	three := []*cel.Type{cel.StringType, cel.StringType, cel.StringType}
	return []cel.EnvOption{
		cel.Function(replaceMatchesFunction, cel.MemberOverload("replace_matches", three, cel.StringType, cel.FunctionBinding(replace))),
		cel.Function("@"+replaceMatchesFunction, cel.Overload("replace_matches_marked", three, cel.StringType, cel.FunctionBinding(replace))),
		cel.CostModel(cost.MemberOverload("replace_matches", callCost(cost.Target(), cost.Arg(0))...),
			cost.Overload("replace_matches_marked", callCost(cost.Arg(0), cost.Arg(1))...)),
	}
}

// callCost returns the cost model of a call: the cost of matches plus the length of the result.
func callCost(text, pattern cost.QuantityExpr) []cost.OverloadModelOption {
	search := cost.Mul(
		cost.Scale(cost.Sum(cost.Length(text), cost.Const(1)), cost.StringTraversalCostFactor),
		cost.Scale(cost.Sum(cost.Length(pattern), cost.Const(1)), cost.RegexStringLengthCostFactor))
	return []cost.OverloadModelOption{
		cost.EvalCost(cost.Sum(cost.Const(cost.CallCost), search, cost.Length(cost.Result()))), cost.ResultSize(cost.AtMost(cost.Const(maxResultBytes))),
	}
}

// patternCache caches compiled regular expressions. It is safe for concurrent use.
type patternCache struct {
	mu       sync.Mutex
	compiled map[string]*regexp.Regexp
}

// get returns the compiled pattern, and caches it unless the cache is full.
func (p *patternCache) get(pattern string) (*regexp.Regexp, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if is := p.compiled[pattern]; is != nil {
		return is, nil
	}
	is, err := regexp.Compile(pattern)
	if err == nil && len(p.compiled) < maxCachedPatterns {
		p.compiled[pattern] = is
	}
	return is, err
}

// replaceMatches replaces each match in text with replacement, expanding $0 to $9 and $$. The pattern sees the text
// without markers, but the copied parts keep theirs.
func replaceMatches(text string, pattern *regexp.Regexp, replacement string) (string, error) {
	plain := Unmark(text)
	matches := pattern.FindAllStringSubmatchIndex(plain, -1)
	if matches == nil {
		return text, nil
	}
	// This maps each offset in the unmarked text to its offset in text.
	markedOffset := markedOffsets(plain, text)
	var b strings.Builder
	previousEnd := 0
	for _, m := range matches {
		b.WriteString(text[markedOffset[previousEnd]:markedOffset[m[0]]])
		for i := 0; i < len(replacement); i++ {
			switch {
			case replacement[i] != '$' || i+1 == len(replacement):
				b.WriteByte(replacement[i])
			case replacement[i+1] == '$':
				i++
				b.WriteByte('$')
			case replacement[i+1] >= '0' && replacement[i+1] <= '9':
				i++
				if g := 2 * int(replacement[i]-'0'); g+1 < len(m) && m[g] >= 0 {
					b.WriteString(text[markedOffset[m[g]]:markedOffset[m[g+1]]])
				}
			default:
				b.WriteByte('$')
			}
		}
		previousEnd = m[1]
		if b.Len() > maxResultBytes {
			return "", fmt.Errorf("the result of %s() is longer than %d bytes", replaceMatchesFunction, maxResultBytes)
		}
	}
	return b.String() + text[markedOffset[previousEnd]:], nil
}

// markedOffsets maps each byte offset in plain to the offset of the same character in text, which differs from
// plain only by its markers.
func markedOffsets(plain, text string) []int {
	at := make([]int, len(plain)+1)
	offset := 0
	for i := 0; i < len(plain); {
		_, n := utf8.DecodeRuneInString(plain[i:])
		for j := range n {
			at[i+j] = offset
		}
		_, m := utf8.DecodeRuneInString(text[offset:])
		i += n
		offset += m
	}
	at[len(plain)] = offset
	return at
}
