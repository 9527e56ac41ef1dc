package config

import (
	"os"
	"strconv"

	"quorumta/config/strict"
)

// shippedLanguages are the DSN languages that have built-in templates.
var shippedLanguages = []string{"en", "de"}

// checkDSN validates the dsn section.
func (c *checker) checkDSN() {
	d := c.file.DSN
	c.checkWarnAfter("dsn.warn_after", d.WarnAfter)
	c.checkDSNCondition("dsn.warn_if", d.WarnIf)
	languages := shippedLanguages
	if d.Templates != "" {
		entries, err := os.ReadDir(d.Templates)
		if err != nil {
			c.errorAt("dsn.templates", "cannot read the directory "+d.Templates, strict.PathHint(err))
		}
		for _, e := range entries {
			languages = append(languages[:len(languages):len(languages)], e.Name())
		}
	}
	names := map[string]bool{}
	for i, l := range d.Language {
		path := "dsn.language[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, l.Name, names)
		c.checkDSNCondition(path+".if", l.If)
		if !c.file.HasStandIn("dsn.templates") {
			c.checkChoice(path+".use", l.Use, languages...)
		}
	}
	names = map[string]bool{}
	for i, s := range d.Suppress {
		path := "dsn.suppress[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, s.Name, names)
		c.checkDSNCondition(path+".if", s.If)
	}
}

// checkDSNCondition compiles a condition that is evaluated for a DSN and records any errors.
func (c *checker) checkDSNCondition(path, expr string) {
	if c.file.env != nil {
		_, err := c.file.env.ReportCondition(expr)
		c.reportCompileError(path, err)
	}
}
