package notify

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"unicode"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/delivery/egress"
	"quorumta/internal/textfile"
)

// CheckFiles returns an error for each file or program in the alerts section of f that a notification could not use.
func CheckFiles(f *config.File) (all strict.ConfigErrors) {
	for _, need := range f.FileRefs() {
		if !strings.HasPrefix(need.Key, "alerts.") || f.Cluster.Witness || f.HasStandIn(need.Key) {
			continue
		}
		var err error
		switch {
		case strings.HasSuffix(need.Key, ".url_file"):
			_, err = readURL(need.Path)
		case need.Secret:
			_, err = egress.ReadSecret(need.Path)
		case need.Kind == schema.File:
			_, err = textfile.LoadRoots(need.Path)
		case len(f.UncheckedValues()) == 0: // with stand-ins, this machine need not have the program
			_, err = exec.LookPath(need.Path)
		}
		var faults strict.ConfigErrors
		if err != nil && errors.As(f.ErrorAt(need.Key, err.Error()), &faults) {
			all = append(all, faults...)
		}
	}
	return all
}

// readURL returns the URL in a private file.
func readURL(path string) (string, error) {
	line, err := egress.ReadSecret(path)
	if err != nil {
		return "", err
	}
	line = strings.TrimSpace(strings.Map(dropInvisible, line))
	if err := config.CheckSecretURL(line); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return line, nil
}

// dropInvisible is a mapping that removes the format characters, such as zero-width spaces, that chat programs insert
// into long URLs.
func dropInvisible(r rune) rune {
	if unicode.Is(unicode.Cf, r) {
		return -1
	}
	return r
}

// clientTLS returns TLS settings that trust the certificates in the file ca, or the system's for "".
func clientTLS(ca string) (c *tls.Config, err error) {
	c = &tls.Config{MinVersion: tls.VersionTLS12}
	if ca == "" {
		c.RootCAs = textfile.ReadSystemRoots()
	} else {
		c.RootCAs, err = textfile.LoadRoots(ca)
	}
	return c, err
}
