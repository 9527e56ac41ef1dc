package exim

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// Files of Debian's exim4-config package. answersFile holds the debconf answers, and templateFile the
// configuration that they are applied to, unless that is split into conf.d.
const (
	answersFile  = "update-exim4.conf.conf"
	templateFile = "exim4.conf.template"
	localMacros  = "exim4.conf.localmacros"
	// overrideFile replaces all the other files, if it exists.
	overrideFile = "exim4.conf"
)

// debianConfigTypes lists the configuration types for which the answers apply. With "none", the files are used
// unchanged.
var debianConfigTypes = []string{"internet", "smarthost", "satellite", "local"}

// debianSections lists the subdirectories of conf.d in reading order.
var debianSections = []string{"main", "acl", "router", "transport", "retry", "rewrite", "auth"}

var (
	// answerLine matches name='value'.
	answerLine = lazyregexp.New(`(?m)^\s*(\w+)=(?:'([^'\n]*)'|"([^"\n]*)"|(\S*))`)
	// partName matches the names of the files in conf.d that are read.
	partName = lazyregexp.New(`^[A-Za-z0-9_-]+$`)
)

// readDebian reads the files from which update-exim4.conf builds the configuration, if path is the answers
// file or the template. It reports whether it handled path.
func (r *configReader) readDebian(path string) (isDebian bool, err error) {
	dir := filepath.Dir(path)
	if name := filepath.Base(path); name != answersFile && name != templateFile {
		return false, nil
	}
	text, err := textfile.Read(filepath.Join(dir, answersFile))
	if err != nil {
		return filepath.Base(path) == answersFile, err // a template without answers is an ordinary configuration file
	}
	if overridePath := filepath.Join(dir, overrideFile); pathExists(overridePath) {
		return true, r.include(overridePath, 0)
	}
	answers := map[string]string{}
	for _, m := range answerLine.FindAllStringSubmatch(string(text), -1) {
		// The value is in one of three groups: single-quoted, double-quoted or unquoted.
		answers[m[1]] = strings.TrimSpace(m[2] + m[3] + m[4])
	}
	if macrosPath := filepath.Join(dir, localMacros); pathExists(macrosPath) {
		if err := r.include(macrosPath, 0); err != nil {
			return true, err
		}
	}
	if slices.Contains(debianConfigTypes, strings.ToLower(answers["dc_eximconfig_configtype"])) {
		r.defineMacros(answers)
	}
	if answers["dc_use_split_config"] != "true" {
		return true, r.include(filepath.Join(dir, templateFile), 0)
	}
	for _, section := range debianSections {
		files, err := os.ReadDir(filepath.Join(dir, "conf.d", section))
		if err != nil {
			return true, err
		}
		for _, f := range files { // sorted by name
			file := filepath.Join(dir, "conf.d", section, f.Name())
			if !partName.MatchString(f.Name()) || f.IsDir() {
				continue
			}
			if pathExists(file + ".rul") {
				file += ".rul"
			}
			if err := r.include(file, 0); err != nil {
				return true, err
			}
		}
	}
	return true, nil
}

func pathExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// defineMacros defines the macros that correspond to the debconf answers. Existing macros are kept.
func (r *configReader) defineMacros(answers map[string]string) {
	lower := func(name string) string { return strings.ToLower(answers[name]) }
	// An answer with semicolons needs Exim's separator override, "<;".
	list := func(name string) string {
		if value := lower(name); strings.Contains(value, ";") && !strings.HasPrefix(value, "<") {
			return "<; " + value
		}
		return lower(name)
	}
	nets := list("dc_relay_nets")
	if strings.HasPrefix(nets, "<;") {
		nets += " ; 127.0.0.1 ; ::1"
	} else {
		// In a colon-separated list, the colons of ::1 are doubled.
		nets += " : 127.0.0.1 : ::::1"
	}
	name, _ := textfile.Read("/etc/mailname")
	mailname := strings.ToLower(strings.TrimSpace(string(name)))
	if mailname == "" {
		mailname, _, _ = strings.Cut(strings.NewReplacer(";", ":", " ", "").Replace(lower("dc_other_hostnames")), ":")
	}
	kind := lower("dc_eximconfig_configtype")
	for _, m := range []macro{
		{"MAIN_LOCAL_INTERFACES", list("dc_local_interfaces")},
		{"MAIN_LOCAL_DOMAINS", strings.TrimRight("@:localhost:"+strings.ReplaceAll(lower("dc_other_hostnames"), ";", ":"), ":")},
		{"MAIN_RELAY_TO_DOMAINS", list("dc_relay_domains")},
		{"MAIN_RELAY_NETS", nets},
		{"ETC_MAILNAME", mailname},
		{"LOCAL_DELIVERY", answers["dc_localdelivery"]},
		{"DCreadhost", lower("dc_readhost")},
		{"DCsmarthost", strings.ReplaceAll(lower("dc_smarthost"), ";", ":")},
		{"DC_eximconfig_configtype", kind},
		{"DCconfig_" + kind, "1"},
	} {
		if m.text != "" || m.name == "MAIN_RELAY_TO_DOMAINS" || m.name == "DCreadhost" {
			r.define(m)
		}
	}
	if answers["dc_minimaldns"] == "true" {
		r.define(macro{"DC_minimaldns", "1"})
	}
	if answers["dc_hide_mailname"] == "true" && answers["dc_readhost"] != "" && (kind == "satellite" || kind == "smarthost") {
		r.define(macro{"HIDE_MAILNAME", "1"})
	}
}

// define adds a macro, unless one with that name exists.
func (r *configReader) define(m macro) {
	for _, existing := range r.macros {
		if existing.name == m.name {
			return
		}
	}
	r.macros = append(r.macros, m)
	r.outline = append(r.outline, m.name+" = "+m.text)
}
