package explain

import (
	"fmt"
	"strings"
)

// Lines formats the trace for display, with details indented under the line that they belong to.
func (t *Trace) Lines() []string {
	var lines []string
	add := func(format string, args ...any) {
		lines = append(lines, strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " "))
	}
	for _, s := range t.Steps {
		line := s.Router + ": " + s.Verdict
		if s.Reason != "" {
			line += ", " + s.Reason
		}
		add("%s", line)
	}
	switch t.Result {
	case "fail", "defer":
		add("→ %ss: %s", t.Result, t.Reply)
	case "deliver":
		method := ""
		if t.TLS != "" {
			method = ", TLS: " + t.TLS
		}
		add("→ delivered by transport %s%s", t.Transport, method)
	}
	for i := range t.Hosts {
		h := &t.Hosts[i]
		add("    %s [%s]:%d group %d", h.Name, h.Address, h.Port, h.Group)
		if h.Failure != "" {
			add("        %s", h.Failure)
		}
		// Show the TLS policy once per host, not for each address.
		if h.TLS != nil && (i == 0 || t.Hosts[i-1].Name != h.Name || t.Hosts[i-1].Port != h.Port) {
			verdict := "TLS is " + h.TLS.Level
			if h.TLS.Refused != "" {
				verdict = "delivery is blocked: " + h.TLS.Refused
			}
			add("        %s; %s", verdict, strings.Join(h.TLS.Sources, "; "))
		}
	}
	for i, line := range t.siteLines() {
		if i == 0 {
			add("site %s", t.Site)
		}
		add("    %s", line)
	}
	for i := range t.OtherUpstreams {
		add("alternative upstream:")
		for _, line := range t.OtherUpstreams[i].Lines() {
			add("    %s", line)
		}
	}
	return lines
}

// siteLines returns the lines about the destination: egress settings, suspension, backoff and limits.
func (t *Trace) siteLines() (lines []string) {
	for _, x := range []struct{ name, text string }{
		{"outbound:", strings.Join(t.Egress, ", ")}, {"waiting:", t.Suspension}, {"backing off", t.Backoff},
	} {
		if x.text != "" {
			lines = append(lines, x.name+" "+x.text)
		}
	}
	return append(lines, t.Limits...)
}
