package postfix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// postconfOutput is what postconf(1) makes of a configuration.
type postconfOutput struct {
	// raw and expanded hold every parameter, including those that keep their default.
	raw, expanded map[string]string
	// defaults holds the unexpanded default of every parameter.
	defaults map[string]string
	// custom holds the parameters that the administrator has defined.
	custom map[string]string
	// overrides holds the -o settings of master.cf, keyed by service/type/parameter.
	overrides map[string]string
}

// postconfTimeout limits all calls of postconf for one configuration.
const postconfTimeout = 30 * time.Second

// FindPostconf returns the path of postconf, or "" if Postfix is not installed.
func FindPostconf() string {
	for _, name := range []string{"postconf", "/usr/sbin/postconf"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// load reads main.cf and master.cf, and returns a description of the parser. Values and defaults come from
// postconf if possible. The built-in parser always supplies the line numbers.
func (s Source) load() (main *parameters, services []service, parser string, err error) {
	main, err = readMain(s.Main, s.Hostname)
	if err != nil {
		return nil, nil, "", err
	}
	parser = migrate.BuiltInParser + ", because postconf is not installed"
	if s.Postconf != "" {
		main.postconf, err = s.runPostconf()
		if err != nil {
			parser = migrate.BuiltInParser + ", because postconf failed: " + err.Error()
		} else {
			parser = "postconf of Postfix " + main.postconf.raw["mail_version"] + ", which also supplied this machine's defaults"
		}
	}
	services = defaultServices(main, s.Main)
	if s.Master != "" {
		services, err = readMaster(s.Master, main)
		if err != nil {
			return nil, nil, "", err
		}
	}
	if main.postconf != nil {
		main.adopt(main.postconf.raw, "")
		for _, x := range services {
			x.options.adopt(main.postconf.overrides, x.name+"/"+x.kind+"/")
		}
	}
	return main, services, parser, nil
}

// adopt replaces what our parser has read with the values that postconf has printed, and keeps the line numbers. Their
// keys start with prefix, which is "" for main.cf and names the service for an option in master.cf.
func (p *parameters) adopt(values map[string]string, prefix string) {
	for name, s := range p.settings {
		if text, ok := values[prefix+name]; ok {
			s.text = text
			p.settings[name] = s
		}
	}
}

// runPostconf returns the parameters as postconf prints them. It runs postconf on temporary copies of the files,
// because postconf requires their standard names.
func (s Source) runPostconf() (*postconfOutput, error) {
	dir, err := os.MkdirTemp("", "quorumta-postconf-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for name, path := range map[string]string{"main.cf": s.Main, "master.cf": s.Master} {
		var text []byte
		if path != "" {
			text, err = textfile.Read(path)
			if err != nil {
				return nil, err
			}
		}
		if err := writeBackdated(filepath.Join(dir, name), string(text)); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), postconfTimeout)
	defer cancel()
	// run does nothing after an error, which it leaves in err.
	run := func(args ...string) map[string]string {
		if err != nil {
			return nil
		}
		var out []byte
		out, err = exec.CommandContext(ctx, s.Postconf, append([]string{"-c", dir}, args...)...).Output()
		values := map[string]string{}
		for line := range strings.Lines(strings.ReplaceAll(string(out), dir, filepath.Dir(s.Main))) {
			name, value, _ := strings.Cut(line, " =")
			values[name] = strings.TrimSpace(value)
		}
		return values
	}
	p := &postconfOutput{raw: run(), expanded: run("-x"), defaults: run("-d"), custom: run("-C", "user"), overrides: run("-P")}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		_, reason, _ := strings.Cut(string(exit.Stderr), "fatal: ")
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(strings.ReplaceAll(reason, dir+"/", "")))
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// writeBackdated writes a configuration file with a modification time in the past, because Postfix programs wait
// for a file that has just changed.
func writeBackdated(path, text string) error {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	past := time.Now().Add(-time.Hour)
	return os.Chtimes(path, past, past)
}
