package postfix

import (
	"cmp"
	"strings"

	"quorumta/internal/config/migrate"
)

// convertRetries converts the backoff times, queue lifetimes and delay_warning_time, if main.cf sets them.
func (c *conversion) convertRetries() {
	m := c.main
	isSet := false
	for _, name := range []string{"minimal_backoff_time", "maximal_backoff_time", "maximal_queue_lifetime", "bounce_queue_lifetime"} {
		_, set := m.find(name)
		isSet = isSet || set
		c.noteConverted(name, "retry")
	}
	value := func(name, otherwise string) string {
		text := m.value(name)
		if text == "" || !m.isValid(name) {
			text = otherwise
		}
		if last := text[len(text)-1]; last >= '0' && last <= '9' {
			text += cmp.Or(map[string]string{"maximal_queue_lifetime": "d", "bounce_queue_lifetime": "d", "delay_warning_time": "h"}[name], "s")
		}
		return text
	}
	if isSet {
		first, longest, lifetime := value("minimal_backoff_time", "300s"), value("maximal_backoff_time", "4000s"), value("maximal_queue_lifetime", "5d")
		rows := []migrate.Mapping{}
		if reports := value("bounce_queue_lifetime", "5d"); reports != lifetime {
			rows = append(rows, migrate.Mapping{}.With("name", "reports").With("if", `sender.address == ""`).With("steps", retrySteps(first, longest, reports)))
		}
		rows = append(rows, migrate.Mapping{}.With("name", "default").With("steps", retrySteps(first, longest, lifetime)))
		c.result.Sections = c.result.Sections.With("retry", rows)
	}
	if warn := value("delay_warning_time", "0h"); strings.Trim(warn, "0smhdw") != "" {
		c.result.Sections = c.result.Sections.With("dsn", migrate.Mapping{}.With("warn_after", []string{warn}))
	}
	c.noteConverted("delay_warning_time", "dsn.warn_after")
}

// retrySteps returns a schedule that retries at the interval first until longest has elapsed, and then at the
// interval longest until life has elapsed.
func retrySteps(first, longest, lifetime string) []string {
	if first == longest || lifetime == "0d" {
		return []string{"F " + lifetime + " " + first}
	}
	return []string{"F " + longest + " " + first, "F " + lifetime + " " + longest}
}
