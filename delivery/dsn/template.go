package dsn

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strings"
	"text/template"
	"unicode"
	"unicode/utf8"

	"quorumta/internal/textfile"
)

// builtinTemplates holds the default DSN templates, in one directory per
// language.
//
//go:embed words
var builtinTemplates embed.FS

// defaultLanguage always has a complete set of templates.
const defaultLanguage = "en"

// templateNames are the base names of the template files of each language.
var templateNames = []string{"failure", "delay", "success", "double"}

// Templates holds DSN templates by language, or by any other name that a rule selects. It is safe for
// concurrent use.
type Templates struct {
	sets map[string]map[string]*template.Template
	// fallback holds the built-in English templates, which are used when another template fails.
	fallback map[string]*template.Template
}

// NewTemplates loads LANGUAGE/failure.txt, delay.txt, success.txt and double.txt from dir, which may be nil. A
// missing file falls back to the built-in template for that language, or to English. Each template is executed
// on sample data, so that errors surface here and not when a DSN is due.
func NewTemplates(dir fs.FS) (*Templates, error) {
	t := &Templates{sets: map[string]map[string]*template.Template{}}
	own, err := fs.Sub(builtinTemplates, "words")
	if err != nil {
		return nil, fmt.Errorf("cannot read the built-in DSN templates: %w", err)
	}
	if err := t.loadDir(own); err != nil {
		return nil, err
	}
	t.fallback = maps.Clone(t.sets[defaultLanguage])
	if dir != nil {
		err = t.loadDir(dir)
	}
	return t, err
}

// loadDir adds the templates in dir, replacing those with the same language and kind.
func (t *Templates) loadDir(dir fs.FS) error {
	languages, err := fs.ReadDir(dir, ".")
	if err != nil {
		return fmt.Errorf("cannot read the DSN templates: %w", err)
	}
	var errs []error
	for _, language := range languages {
		if info, err := fs.Stat(dir, language.Name()); err != nil || !info.IsDir() { // Stat follows a link
			continue
		}
		name := strings.ToLower(language.Name())
		for _, kind := range templateNames {
			file := path.Join(language.Name(), kind+".txt")
			text, err := textfile.ReadFS(dir, file)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err == nil {
				err = t.add(name, kind, string(text))
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("template %s: %w", file, err))
			}
		}
	}
	return errors.Join(errs...)
}

// add parses a template, checks it against sample data and stores it.
func (t *Templates) add(language, kind, text string) error {
	functions := template.FuncMap{"wrap": func(text string) string {
		var b strings.Builder
		for _, line := range wrap(text, 64) {
			b.WriteString("        " + line + "\n")
		}
		return b.String()
	}}
	parsed, err := template.New(kind).Funcs(functions).Option("missingkey=error").Parse(strings.ReplaceAll(text, "\r\n", "\n"))
	if err != nil {
		return err
	}
	sample := &templateData{
		Hostname: "relay.example", Postmaster: "postmaster@relay.example", Sender: "sender@example.org", ID: "00000000000000000000", Received: dateFormat,
		Subject: "x", MessageID: "<x@example.org>", More: 1,
		Recipients: []templateRecipient{{Address: "rcpt@example.org", Host: "mx.example.org", Text: "x", Replied: true, Expired: true, Until: dateFormat}, {}},
	}
	sample.Done = sample.Recipients
	sample.Waiting = sample.Recipients
	for _, data := range []*templateData{sample, {}} {
		if _, _, err := execute(parsed, data); err != nil {
			return err
		}
	}
	if t.sets[language] == nil {
		t.sets[language] = map[string]*template.Template{}
	}
	t.sets[language][kind] = parsed
	return nil
}

// Has reports whether there are templates for language.
func (t *Templates) Has(language string) bool { return t.sets[strings.ToLower(language)] != nil }

// render returns the subject and text for a kind of DSN, in language if that has a template and otherwise in
// English. If the template fails, render returns the built-in English text together with the error.
func (t *Templates) render(language, kind string, data *templateData) (subject string, text []byte, err error) {
	own := t.sets[strings.ToLower(language)][kind]
	if own == nil {
		language = defaultLanguage
		own = t.sets[defaultLanguage][kind]
	}
	subject, text, err = execute(own, data)
	if err == nil {
		return subject, text, nil
	}
	err = fmt.Errorf("template %s/%s.txt: %w", language, kind, err)
	subject, text, templateErr := execute(t.fallback[kind], data)
	if templateErr != nil {
		subject = "Delivery report"
		text = []byte("The report below shows the delivery status of your message.\r\n")
	}
	return subject, text, errors.Join(err, templateErr)
}

// maxTemplateOutput limits the output of a template, in bytes.
const maxTemplateOutput = 64 << 10

// limitedBuffer is a buffer whose writes fail beyond maxTemplateOutput, which aborts the template.
type limitedBuffer struct{ bytes.Buffer }

// Write implements io.Writer.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.Len()+len(p) > maxTemplateOutput {
		return 0, fmt.Errorf("the DSN template's output exceeds %d bytes", maxTemplateOutput)
	}
	return b.Buffer.Write(p)
}

// execute runs a template and splits its output into the subject (the first line) and the text after the
// following empty line.
func execute(t *template.Template, data *templateData) (subject string, text []byte, err error) {
	var out limitedBuffer
	if err := t.Execute(&out, data); err != nil {
		return "", nil, err
	}
	head, body, ok := strings.Cut(out.String(), "\n\n")
	subject, named := strings.CutPrefix(head, "Subject:")
	subject = sanitize(subject, false, 250)
	if !ok || !named || strings.Contains(head, "\n") || subject == "" {
		return "", nil, errors.New(`the template must begin with "Subject: …" and an empty line`)
	}
	w := &writer{}
	for line := range strings.Lines(body) {
		w.writeLine(printable(strings.TrimSuffix(line, "\n")))
	}
	return subject, w.Bytes(), nil
}

// joiners are the invisible characters that ordinary text needs: the soft hyphen, the joiners and non-joiner,
// and the direction marks.
const joiners = "\u00AD\u200C\u200D\u200E\u200F\u2060"

// printable replaces invisible and invalid characters in line with "?" and tabs with spaces, and truncates it
// to fit the line length limit (RFC 5322, section 2.1.1).
func printable(line string) string {
	line = strings.Map(func(c rune) rune {
		if c == '\t' {
			return ' '
		}
		if strings.ContainsRune(joiners, c) {
			return c
		}
		if c == utf8.RuneError || unicode.IsControl(c) || unicode.In(c, unicode.Cf, unicode.Zl, unicode.Zp) {
			return '?'
		}
		return c
	}, line)
	if len(line) > 900 {
		line = line[:runeStart(line, 900)]
	}
	return strings.TrimRight(line, " ")
}
