package telemetry

import (
	"fmt"
	"log/slog"
	"reflect"
	"strings"
)

// The types of log values other than strings.
const (
	keyTypeNumber = iota + 1
	keyTypeBoolean
)

// keyType returns number or boolean for keys with values of that type, and 0 for string keys. A key must have
// the same type in every line, because log indexers fix its type on first use and reject others.
func keyType(key string) int {
	switch key { // this runs for every attribute, and a map is slower
	case "added", "age", "attempt", "ballast", "bytes", "chunks", "connections", "delay_ms", "dropped", "entry", "factor",
		"free", "index", "into", "label", "last-index", "limit", "messages", "next", "offset", "oldest", "part", "recipients",
		"reports", "result", "shard", "size", "tally", "term", "used":
		return keyTypeNumber
	case "best", "doubt", "held", "in_doubt", "slow", "suspend":
		return keyTypeBoolean
	}
	return 0
}

// normalizeAttr converts a value to the type of its key. A value that does not fit a numeric or boolean key is
// logged as a string under a separate key, such as "recipients_text".
func normalizeAttr(_ []string, a slog.Attr) slog.Attr {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		return a
	}
	switch t := keyType(a.Key); {
	case t == keyTypeBoolean && v.Kind() == slog.KindBool:
		return a
	case t == keyTypeNumber:
		if n, ok := numericValue(v); ok {
			a.Value = n
			return a
		}
		fallthrough
	case t != 0:
		a.Key += "_text"
	}
	if v.Kind() != slog.KindString {
		a.Value = slog.StringValue(formatValue(v))
	}
	return a
}

// numericValue returns v as a value that JSON encodes as a number, if possible. Durations are encoded in
// nanoseconds.
func numericValue(v slog.Value) (slog.Value, bool) {
	switch v.Kind() {
	case slog.KindInt64, slog.KindUint64, slog.KindFloat64, slog.KindDuration:
		return v, true
	case slog.KindAny: // a named integer type
		if _, isError := v.Any().(error); isError || v.Any() == nil {
			return v, false
		}
		switch x := reflect.ValueOf(v.Any()); {
		case x.CanInt():
			return slog.Int64Value(x.Int()), true
		case x.CanUint():
			return slog.Uint64Value(x.Uint()), true
		}
	}
	return v, false
}

// formatValue formats a log value for people: times in UTC, so that logs from different time zones line up,
// and lists without brackets.
func formatValue(v slog.Value) string {
	if v.Kind() == slog.KindTime {
		return v.Time().UTC().Format(timeFormat)
	}
	if v.Kind() != slog.KindAny {
		return v.String()
	}
	list := reflect.ValueOf(v.Any())
	if _, isStringer := v.Any().(fmt.Stringer); isStringer || list.Kind() != reflect.Slice || list.Type().Elem().Kind() == reflect.Uint8 {
		return fmt.Sprint(v.Any())
	}
	items := make([]string, list.Len())
	for i := range items {
		items[i] = fmt.Sprintf("%+v", list.Index(i).Interface())
	}
	return strings.Join(items, " ")
}
