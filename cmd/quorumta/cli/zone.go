package cli

import (
	"os"
	"strings"
	"time"
)

// LocalTimeZone returns the name of the user's time zone, such as "Europe/Berlin", or its current UTC offset, such as
// "+01:00", if the name is unknown.
func LocalTimeZone() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name, _ = os.Readlink("/etc/localtime")
	}
	if _, known, ok := strings.Cut(name, "zoneinfo/"); ok {
		name = known
	}
	if _, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return name
	}
	return time.Now().Format("Z07:00")
}
