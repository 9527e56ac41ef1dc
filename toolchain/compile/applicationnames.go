package compile

import (
	"fmt"
	"slices"

	"quorumta/config/strict"
	"quorumta/smtp/rules"
)

// unusableApplicationNames returns defects for the table values that rules would assign as invalid application names.
func (v *tableReview) unusableApplicationNames() (out []strict.Finding) {
	p := &v.file.Policy
	for _, r := range slices.Concat(p.Connect, p.RCPT, p.Content) {
		before, call, after, ok := splitLookupTemplate(r.Application)
		if !ok {
			continue
		}
		check := func(text string) error {
			if _, err := rules.ParseApplicationName(before + text + after); err != nil {
				return fmt.Errorf("rule %s cannot use this value as an application: %w", r.Name, err)
			}
			return nil
		}
		out = append(out, v.invalidValues(call.Table, fmt.Sprintf("application %q %q", r.Name, r.Application), check)...)
	}
	return out
}
