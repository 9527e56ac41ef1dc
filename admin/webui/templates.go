package webui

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

	"quorumta/admin/webui/presenter"
)

//go:embed *.html view.css view.js icon.svg
var embeddedFiles embed.FS

// layoutData is the template data of the layout that all pages share.
type layoutData struct {
	Title string
	// User and Role are the user's name and role, or "" before login.
	User, Role string
	CanLogOut  bool
	// MenuEntry is the name of the current entry of Menu.
	Menu      []menuGroup
	MenuEntry string
	// Query is the text in the search box.
	Query string
	// Live is the URL of the page's update stream.
	Live string
	Zone string
	// AsOf is the time of the data, ZoneNote describes the time zone, and Node is the serving node.
	AsOf, ZoneNote, Node string
	// OtherNodes links to the same page on other nodes.
	OtherNodes []navLink
	// Refresh makes the browser load a page automatically.
	Refresh autoRefresh
	// Stale adds a warning that the page may be incomplete.
	Stale bool
	// Main is the data for the page's own template, and Content the result, which RenderPage fills in.
	Main    any
	Content template.HTML
}

// autoRefresh describes automatic navigation: immediately to the page To, or, with Soon, a reload for browsers
// without JavaScript.
type autoRefresh struct {
	To   string
	Soon bool
}

// navLink is a link to another node.
type navLink struct {
	Name string `json:"Name"`
	To   string `json:"To"`
}

// templateSet holds the parsed templates of all pages. It is safe for concurrent use.
type templateSet struct {
	pages map[string]*template.Template
	// assetHashes holds a content hash for each asset, so that browsers can cache it indefinitely.
	assetHashes map[string]string
}

// assetMediaTypes maps the extensions of static assets to their media types.
var assetMediaTypes = map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}

// parseTemplates parses the embedded templates. The pages omit the links and buttons whose URL mayFollow rejects.
func parseTemplates(mayFollow func(url string) bool) (*templateSet, error) {
	set := &templateSet{pages: map[string]*template.Template{}, assetHashes: map[string]string{}}
	entries, err := embeddedFiles.ReadDir(".")
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if assetMediaTypes[path.Ext(e.Name())] != "" {
			text, err := embeddedFiles.ReadFile(e.Name())
			if err != nil {
				return nil, err
			}
			sum := sha256.Sum256(text)
			set.assetHashes[e.Name()] = hex.EncodeToString(sum[:4])
		}
	}
	common, err := template.New("frame.html").Funcs(template.FuncMap{
		"line": func(l presenter.Line) template.HTML { return renderLine(l, mayFollow) }, "may": mayFollow,
		"visible": presenter.RevealHidden, "name": withBreakOpportunities, "advice": markCommands, "diagnostic": markDiagnostic,
		"asset": func(name string) string { return "/look/" + name + "?" + set.assetHashes[name] },
		"stamp": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	}).ParseFS(embeddedFiles, "frame.html", "parts.html")
	if err != nil {
		return nil, fmt.Errorf("internal error: cannot parse the web UI templates: %w", err)
	}
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), ".html")
		if name == e.Name() || name == "frame" || name == "parts" {
			continue
		}
		page, err := common.Clone()
		if err == nil {
			page, err = page.ParseFS(embeddedFiles, e.Name())
		}
		if err != nil {
			return nil, fmt.Errorf("internal error: cannot parse the web UI page template %s: %w", name, err)
		}
		set.pages[name] = page
	}
	return set, nil
}

// RenderPage renders a complete page, including its frame.
func (s *templateSet) RenderPage(name string, f layoutData) ([]byte, error) {
	content, err := s.RenderMain(name, f)
	if err != nil {
		return nil, err
	}
	f.Content = template.HTML(content) //nolint:gosec // the output of a template
	return s.execute(name, "frame.html", f)
}

// RenderMain renders only the main content of a page, followed by the legend of its states.
func (s *templateSet) RenderMain(name string, f layoutData) ([]byte, error) {
	content, err := s.execute(name, "content", f)
	if err != nil {
		return nil, err
	}
	legend, err := s.execute(name, "legend", explainedStates(content))
	return append(content, legend...), err
}

// execute renders the template named part of the given page.
func (s *templateSet) execute(page, part string, data any) ([]byte, error) {
	t := s.pages[page]
	if t == nil {
		return nil, fmt.Errorf("internal error: unknown web UI page template %s", page)
	}
	var out bytes.Buffer
	if err := t.ExecuteTemplate(&out, part, data); err != nil {
		return nil, fmt.Errorf("cannot render the web UI page %s: %w", page, err)
	}
	return out.Bytes(), nil
}

// ServeHTTP serves the style sheet, script and icon under /look/.
func (s *templateSet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/look/")
	assetHash, ok := s.assetHashes[name]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if r.URL.RawQuery == assetHash {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", assetMediaTypes[path.Ext(name)])
	http.ServeFileFS(w, r, embeddedFiles, name)
}

// pieceTags holds the HTML tags around each kind of piece. bdi keeps untrusted right-to-left text from reordering
// ours.
var pieceTags = map[presenter.Kind][2]string{
	presenter.Name: {"<bdi>", "</bdi>"}, presenter.Strong: {"<b><bdi>", "</bdi></b>"},
	presenter.Reply: {"<q><bdi>", "</bdi></q>"}, presenter.Anchor: {"<bdi>", "</bdi>"},
	presenter.Diagnostic: {"<bdi>", "</bdi>"},
}

// renderLine renders a line as HTML, escaping all of its text. A link that mayFollow rejects becomes plain text.
func renderLine(l presenter.Line, mayFollow func(url string) bool) template.HTML {
	var b strings.Builder
	for _, p := range l {
		tag := pieceTags[p.Kind]
		text := html.EscapeString(presenter.RevealHidden(p.Text))
		if p.Kind != presenter.Plain && p.Kind != presenter.Link && (p.Kind != presenter.Reply || !strings.Contains(p.Text, " ")) {
			text = string(withBreakOpportunities(p.Text))
		}
		switch p.Kind {
		case presenter.Plain:
			text = string(markCommands(p.Text))
		case presenter.Diagnostic:
			text = string(markDiagnostic(p.Text))
		}
		text = tag[0] + text + tag[1]
		if isLocalLink(p.To) && mayFollow(p.To) {
			text = `<a href="` + html.EscapeString(p.To) + `">` + text + `</a>`
		}
		b.WriteString(text)
	}
	return template.HTML(b.String()) //nolint:gosec // escaped above
}

// maxUnbrokenRun is the longest run of characters without a break opportunity. It fits a column on a phone.
const maxUnbrokenRun = 24

// firstRightToLeft is the first code point of the right-to-left scripts.
const firstRightToLeft = 0x590

// withBreakOpportunities escapes a name as HTML. Long words get break opportunities before dots and @, and within long runs
// of ASCII.
func withBreakOpportunities(name string) template.HTML {
	var b strings.Builder
	// Keep the domain on the right in any script, or it could be mistaken for the local part.
	isRightToLeftAddress := strings.Contains(name, "@") && !strings.Contains(name, " ") &&
		strings.ContainsFunc(name, func(r rune) bool { return r >= firstRightToLeft })
	if isRightToLeftAddress {
		b.WriteString(`<span dir="ltr">`)
	}
	for word := range strings.SplitAfterSeq(presenter.RevealHidden(name), " ") {
		long := utf8.RuneCountInString(word) > maxUnbrokenRun
		run := 0
		for _, r := range word {
			run++
			if long && (r == '.' || r == '@' || (run > maxUnbrokenRun && r < utf8.RuneSelf)) {
				b.WriteString("<wbr>")
				run = 1
			}
			if isRightToLeftAddress && r == '@' {
				b.WriteString("</span><span dir=\"ltr\">")
			}
			b.WriteString(html.EscapeString(string(r)))
		}
	}
	if isRightToLeftAddress {
		b.WriteString("</span>")
	}
	return template.HTML(b.String()) //nolint:gosec // escaped above
}

// isLocalLink reports whether a URL points into the web UI.
func isLocalLink(to string) bool {
	return (strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//")) || strings.HasPrefix(to, "?") || strings.HasPrefix(to, "#")
}
