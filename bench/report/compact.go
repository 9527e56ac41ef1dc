package report

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// storedDigits is the number of significant digits that a stored fraction keeps.
const storedDigits = 5

// CompactJSON returns a report in its stored form: one result per line, with rounded fractions, and without
// histograms and the aggregates that follow from the results. It is idempotent.
func CompactJSON(text []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var report map[string]any
	if err := decoder.Decode(&report); err != nil {
		return nil, err
	}
	delete(report, "medians")
	delete(report, "summary")
	shrink(report)
	results, _ := report["results"].([]any)
	delete(report, "results")
	out, err := json.Marshal(report)
	if err != nil {
		return nil, err
	}
	if len(results) == 0 {
		return append(out, '\n'), nil
	}
	var lines []string
	for _, result := range results {
		line, err := json.Marshal(result)
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(line))
	}
	out = bytes.TrimSuffix(out, []byte("}"))
	if len(report) > 0 {
		out = append(out, ',')
	}
	return append(out, "\"results\":[\n"+strings.Join(lines, ",\n")+"\n]}\n"...), nil
}

// shrink removes the histograms from a decoded JSON value and rounds its fractions. It changes objects and arrays
// in place.
func shrink(value any) any {
	switch v := value.(type) {
	case map[string]any:
		delete(v, "histogram")
		for key, member := range v {
			v[key] = shrink(member)
		}
	case []any:
		for i, element := range v {
			v[i] = shrink(element)
		}
	case json.Number:
		if f, err := v.Float64(); err == nil && strings.Contains(v.String(), ".") {
			return json.Number(strconv.FormatFloat(f, 'g', storedDigits, 64))
		}
	}
	return value
}
