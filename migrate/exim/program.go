package exim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
)

// listTimeout limits a run of exim -bP.
const listTimeout = 20 * time.Second

// hiddenValue is what Exim prints instead of a hidden value if the caller is not one of its administrators.
const hiddenValue = "<value not displayable>"

// readWithExim returns the logical lines of the configuration at path as the installed Exim sees them. The
// built-in parser supplies their locations, which Exim does not print.
func readWithExim(program, path string) ([]configLine, error) {
	dir, err := os.MkdirTemp("", "quorumta-import-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	// Without these options, Exim would write a warning or an error to its own logs.
	quiet := []string{"log_file_path = " + dir + "/log/%s", "keep_environment ="}
	macros, err := runEximListing(program, dir, quiet, "macros")
	if err != nil {
		return nil, err
	}
	if err := createLogDirectory(program, dir, quiet); err != nil {
		return nil, err
	}
	r := &configReader{knowsBuild: true}
	for _, line := range macros {
		name, text, _ := strings.Cut(line, "=")
		r.macros = append(r.macros, macro{name, text})
	}
	if err := r.read(path); err != nil {
		return nil, err
	}
	quiet = slices.DeleteFunc(quiet, func(option string) bool {
		name, _, _ := strings.Cut(option, " ")
		return slices.ContainsFunc(r.lines, func(l configLine) bool { return parseOption(l).Name == name })
	})
	listing, err := runEximListing(program, dir, append(quiet, r.outline...), "config")
	if err != nil {
		return nil, err
	}
	listing = slices.DeleteFunc(listing, func(line string) bool { return line[0] == '#' || macroDefinitionPattern.MatchString(line) })
	if len(listing) < len(quiet) {
		return nil, errors.New("exim -bP config printed nothing")
	}
	return locateLines(listing[len(quiet):], r.lines, path), nil
}

// createLogDirectory creates dir/log for Exim's user. With log_selector = +arguments, Exim fails if it cannot log.
func createLogDirectory(program, dir string, quiet []string) error {
	path := filepath.Join(dir, "log")
	if err := os.Mkdir(path, 0o700); err != nil || os.Geteuid() != 0 {
		return err
	}
	listing, err := runEximListing(program, dir, quiet, "exim_user")
	if err != nil {
		return err
	}
	account, err := user.Lookup(strings.TrimPrefix(strings.Join(listing, ""), "exim_user = "))
	if err != nil {
		return nil // most configurations log nothing here
	}
	uid, _ := strconv.Atoi(account.Uid)
	return errors.Join(os.Chmod(dir, 0o711), os.Chown(path, uid, -1))
}

// configurationError matches Exim's description of an error in its configuration.
var configurationError = lazyregexp.New(`Exim configuration error(.*\n.*)`)

// runEximListing runs exim -bP kind on a configuration that consists of lines, and returns the non-empty output lines.
func runEximListing(program, dir string, lines []string, kind string) (listing []string, err error) {
	path := filepath.Join(dir, "exim.conf")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, "-C", path, "-bP", kind).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		if m := configurationError.FindSubmatch(failed.Stderr); m != nil {
			return nil, fmt.Errorf("the installed Exim reports an error %s", strings.Join(strings.Fields(string(m[1])), " "))
		}
		if reason := strings.Fields(string(failed.Stderr)); len(reason) > 0 {
			err = fmt.Errorf("%w: %s", err, strings.Join(reason, " "))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("exim -bP failed: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		line = strings.TrimSpace(line)
		if line != "" {
			listing = append(listing, line)
		}
	}
	return listing, nil
}

// locateLines returns the lines of Exim's listing with the locations of the same lines in parsed. It prefers the text
// in parsed, because the listing collapses white space and may conceal values.
func locateLines(listing []string, parsed []configLine, path string) (lines []configLine) {
	compact := func(text string) string { return strings.Join(strings.Fields(text), "") }
	at := configLine{File: path, Number: 1}
	for _, text := range listing {
		want, isConcealed := strings.CutSuffix(text, hiddenValue)
		want = compact(want)
		at.Text = text
		if i := slices.IndexFunc(parsed, func(l configLine) bool {
			return compact(l.Text) == want || (isConcealed && strings.HasPrefix(compact(l.Text), want))
		}); i >= 0 {
			at = parsed[i]
			parsed = parsed[i+1:]
		}
		lines = append(lines, at)
	}
	return lines
}
