package alert

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// Contacts get an alert only if it names their application.
func TestAlertsAboutAnApplicationNameIt(t *testing.T) {
	for _, r := range slices.Concat(Rules, SecondaryRules) {
		isAboutOne := strings.Contains(strings.ToLower(r.Summary), "application {subject}")
		if a := newDerivedAlert(r.Name, r.Name, "shop", "", time.Time{}); (a.Application == "shop") != isAboutOne {
			t.Errorf("%s has the application %q", r.Name, a.Application)
		}
	}
}
