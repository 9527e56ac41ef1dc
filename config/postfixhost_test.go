package config

import (
	"strings"
	"testing"
)

func TestPostfixHostNotationIsExplained(t *testing.T) {
	const advice = "write smtp.isp.example:587"
	for router, want := range map[string]string{
		"{name: isp, hosts: [[smtp.isp.example]:587]}":                advice,
		"{name: isp, hosts: [smtp.isp.example]:587}":                  advice,
		"{name: isp, hosts: [a], fallback: [[smtp.isp.example]:587]}": advice,
		"name: isp\n    hosts: [smtp.isp.example]:587":                advice,
		"name: isp\n    hosts:\n      - [smtp.isp.example]:587":       advice,
		"name: isp\n    hosts:\n      - [2001:db8::1]:587":            `write "[2001:db8::1]:587"`,
		`{name: isp, hosts: ["[smtp.isp.example]:587"] x}`:            "unexpected text",
	} {
		_, err := Load(writeConfig(t, strings.Replace(example, "{name: internet, mx: {}}", router, 1)), "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %s", router, err, want)
		}
	}
}
