package exim

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// warningTimes matches a value of delay_warning whose times both programs write in the same way.
var warningTimes = lazyregexp.New(`^(\s*[1-9]\d*[mhd]\s*(:|$))*$`)

// convertBounces converts the settings for bounces and delay warnings. As in Exim, an undeliverable bounce is
// frozen.
func (c *conversion) convertBounces() {
	// 24h, and 100K below, are Exim's defaults.
	warnings := []string{"24h"}
	// An empty or zero time disables the warnings.
	if o, set := findOption(c.file.Main, "delay_warning"); set && strings.Trim(o.Value, "0smhdw") == "" {
		warnings = []string{}
		c.reportConverted(o, "dsn.warn_after")
	} else if set && warningTimes.MatchString(o.Value) {
		warnings = splitList(o.Value, ':')
		c.reportConverted(o, "dsn.warn_after")
	}
	dsn := migrate.Mapping{{Name: "warn_after", Value: warnings}}
	returnsFullMessage := true
	for _, name := range []string{"bounce_return_message", "bounce_return_body"} {
		o, set := findOption(c.file.Main, name)
		returnsFullMessage = returnsFullMessage && (!set || isTrue(o.Value))
		c.reportConverted(o, "dsn.return")
	}
	if returnsFullMessage {
		limit := "100K"
		if o, set := findOption(c.file.Main, "bounce_return_size_limit"); set && limitValue.MatchString(o.Value) {
			limit = o.Value
			c.reportConverted(o, "dsn.max_body")
		}
		dsn = dsn.With("return", "full").With("max_body", convertSize(limit))
	}
	c.result.Sections = c.result.Sections.With("dsn", dsn.With("double_bounce", "freeze").With("return_edited", true))
}

// convertRemovedHeaders adds the rule for the headers that Exim removes from all incoming mail.
func (c *conversion) convertRemovedHeaders() {
	var names []string
	for _, h := range [][2]string{{"return_path_remove", "Return-Path"}, {"envelope_to_remove", "Envelope-To"}, {"delivery_date_remove", "Delivery-Date"}} {
		o, set := findOption(c.file.Main, h[0])
		if !set || isTrue(o.Value) {
			names = append(names, h[1])
		}
		c.reportConverted(o, "it selects the headers that the rule \"dropped headers\" removes")
	}
	c.result.RemoveHeaders(names...)
}
