// Package templates makes the pages of the view: templates, a style sheet and a script, all in
// the program.
package templates

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html"
	"html/template"
	"net/http"
	"path"
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/internal/admin/webui/presenter"
)

//go:embed *.html view.css view.js icon.svg
var files embed.FS

// Frame is what all pages have around their own.
type Frame struct {
	Title string
	// Who reads, and what they may do; "" for who has not logged in.
	Who, Does string
	CanLeave  bool
	Pages     []Page
	// Query stands in the search box; Ready has the box be typed in at once.
	Query string
	Ready bool
	// Live is where the page's changes come from.
	Live string
	Zone string
	// AsOf is the time of what is shown, Zoned names the zone, Node who tells it.
	AsOf, Zoned, Node string
	// Elsewhere is the same page at other nodes.
	Elsewhere []Page
	// Again has the browser load a page by itself.
	Again Again
	// Main is what the page's own template gets.
	Main any
}

// Again is a page that a browser loads by itself: another one at once, or the same again Soon where
// no script runs.
type Again struct {
	To   string
	Soon bool
}

// Page is a link to one; Here: it is this one.
type Page struct {
	Name, To string
	Here     bool
}

// Book has all pages, parsed once; for many goroutines.
type Book struct {
	pages map[string]*template.Template
	// stamps tell versions of files, so that browsers keep them.
	stamps map[string]string
}

// mimes are the types of what is served as it is.
var mimes = map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}

// Open parses the pages.
func Open() (*Book, error) {
	b := &Book{pages: map[string]*template.Template{}, stamps: map[string]string{}}
	entries, err := files.ReadDir(".")
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if mimes[path.Ext(e.Name())] != "" {
			text, err := files.ReadFile(e.Name())
			if err != nil {
				return nil, err
			}
			sum := sha256.Sum256(text)
			b.stamps[e.Name()] = hex.EncodeToString(sum[:4])
		}
	}
	common, err := template.New("frame.html").Funcs(template.FuncMap{
		"line": markup, "visible": presenter.Visible, "name": breakable,
		"asset": func(name string) string { return "/look/" + name + "?" + b.stamps[name] },
		"stamp": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	}).ParseFS(files, "frame.html", "parts.html")
	if err != nil {
		return nil, fmt.Errorf("parse web UI templates: %w", err)
	}
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), ".html")
		if name == e.Name() || name == "frame" || name == "parts" {
			continue
		}
		page, err := common.Clone()
		if err == nil {
			page, err = page.ParseFS(files, e.Name())
		}
		if err != nil {
			return nil, fmt.Errorf("parse page template %s: %w", name, err)
		}
		b.pages[name] = page
	}
	return b, nil
}

// Whole is a page with all around it.
func (b *Book) Whole(name string, f Frame) ([]byte, error) {
	return b.execute(name, "frame.html", f)
}

// Main is a page's own part.
func (b *Book) Main(name string, data any) ([]byte, error) { return b.execute(name, "main", data) }

func (b *Book) execute(page, part string, data any) ([]byte, error) {
	t := b.pages[page]
	if t == nil {
		return nil, fmt.Errorf("unknown page template %s", page)
	}
	var out bytes.Buffer
	if err := t.ExecuteTemplate(&out, part, data); err != nil {
		return nil, fmt.Errorf("render page %s: %w", page, err)
	}
	return out.Bytes(), nil
}

// ServeHTTP serves the style sheet, the script and the icon, below /look/.
func (b *Book) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/look/")
	stamp, ok := b.stamps[name]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if r.URL.RawQuery == stamp {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", mimes[path.Ext(name)])
	http.ServeFileFS(w, r, files, name)
}

// tags are what stands around a piece of a line. What others wrote is kept from turning
// our own words around it (bdi).
var tags = map[presenter.Kind][2]string{
	presenter.Name: {"<bdi>", "</bdi>"}, presenter.Strong: {"<b><bdi>", "</bdi></b>"}, presenter.Reply: {"<q><bdi>", "</bdi></q>"}, presenter.Anchor: {"<bdi>", "</bdi>"},
}

// markup is a line as HTML: all of its texts are escaped here.
func markup(l presenter.Line) template.HTML {
	var b strings.Builder
	for _, p := range l {
		tag := tags[p.Kind]
		text := html.EscapeString(presenter.Visible(p.Text))
		if p.Kind != presenter.Words && p.Kind != presenter.Link && (p.Kind != presenter.Reply || !strings.Contains(p.Text, " ")) {
			text = string(breakable(p.Text))
		}
		text = tag[0] + text + tag[1]
		if own(p.To) {
			text = `<a href="` + html.EscapeString(p.To) + `">` + text + `</a>`
		}
		b.WriteString(text)
	}
	return template.HTML(b.String()) //nolint:gosec // escaped above
}

// longestUnbroken is how many letters stay together in a line: a column on a phone has room for them.
const longestUnbroken = 24

// firstRightToLeft is where the scripts begin that are written from right to left.
const firstRightToLeft = 0x590

// breakable is a name as HTML. A long one may be broken before its dots and its @, and only a long
// part of it elsewhere.
func breakable(name string) template.HTML {
	var b strings.Builder
	// The domain of an address stands to the right, in any script: else it would pass for the local part.
	address := strings.Contains(name, "@") && !strings.Contains(name, " ") && strings.ContainsFunc(name, func(r rune) bool { return r >= firstRightToLeft })
	if address {
		b.WriteString(`<span dir="ltr">`)
	}
	for word := range strings.SplitAfterSeq(presenter.Visible(name), " ") {
		long, run := utf8.RuneCountInString(word) > longestUnbroken, 0
		for _, r := range word {
			if run++; long && (r == '.' || r == '@' || run > longestUnbroken && r < utf8.RuneSelf) {
				b.WriteString("<wbr>")
				run = 1
			}
			if address && r == '@' {
				b.WriteString("</span><span dir=\"ltr\">")
			}
			b.WriteString(html.EscapeString(string(r)))
		}
	}
	if address {
		b.WriteString("</span>")
	}
	return template.HTML(b.String()) //nolint:gosec // escaped above
}

// own reports whether a link leads to a page of the view.
func own(to string) bool {
	return strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//") || strings.HasPrefix(to, "?") || strings.HasPrefix(to, "#")
}
