package cli

import "os"

// HasSystemd reports whether the machine runs systemd.
func HasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}
