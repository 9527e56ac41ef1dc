package sendapi

import (
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/quotedprintable"
	"path"
	"slices"
	"strings"

	"github.com/emersion/go-message"
	"github.com/emersion/go-message/textproto"
)

// mimePart is a MIME part with either a text, an attachment or subparts.
type mimePart struct {
	header     message.Header
	text       string
	attachment *MIMEAttachment
	parts      []*mimePart
	boundary   string
}

// body builds the MIME tree that mail clients expect: inline images related to the HTML, the HTML after the
// plain text (RFC 2046, section 5.1.4), and attachments last.
func (m *MIMEMessage) body() *mimePart {
	var inline, files []*mimePart
	for i := range m.Attachments {
		if a := &m.Attachments[i]; a.ContentID != "" && m.HTML != "" {
			inline = append(inline, a.part("inline"))
		} else {
			files = append(files, a.part("attachment"))
		}
	}
	var texts []*mimePart
	if m.Text != "" || (m.HTML == "" && len(files) == 0) {
		texts = append(texts, newTextPart("text/plain", m.Text))
	}
	if m.HTML != "" {
		texts = append(texts, newTextPart("text/html", m.HTML))
	}
	if last := len(texts) - 1; len(inline) > 0 {
		texts[last] = newMultipart("related", map[string]string{"type": "text/html"}, append([]*mimePart{texts[last]}, inline...))
	}
	if len(texts) > 1 {
		texts = []*mimePart{newMultipart("alternative", nil, texts)}
	}
	if len(files) == 0 {
		return texts[0]
	}
	return newMultipart("mixed", nil, slices.Concat(texts, files))
}

// newTextPart returns an inline UTF-8 part in quoted-printable encoding.
func newTextPart(kind, content string) *mimePart {
	p := &mimePart{text: content}
	p.header.SetContentType(kind, map[string]string{"charset": "utf-8"})
	p.header.Set("Content-Disposition", "inline")
	p.header.Set("Content-Transfer-Encoding", "quoted-printable")
	return p
}

// newMultipart returns a multipart part with the given subtype and children.
func newMultipart(kind string, parameters map[string]string, parts []*mimePart) *mimePart {
	p := &mimePart{parts: parts, boundary: rand.Text()}
	all := map[string]string{"boundary": p.boundary}
	maps.Copy(all, parameters)
	p.header.SetContentType("multipart/"+kind, all)
	return p
}

// part returns the attachment as a base64 MIME part with the given disposition.
func (a *MIMEAttachment) part(disposition string) *mimePart {
	p := &mimePart{attachment: a}
	typed := *a
	if a.ContentID != "" {
		p.header.Set("Content-Id", "<"+a.ContentID+">")
		if a.Type == "" { // mail clients do not display an image without a type
			typed.Type = mime.TypeByExtension(path.Ext(a.Name))
		}
	}
	p.header.SetContentType(typed.mediaType())
	parameters := map[string]string{}
	if a.Name != "" {
		parameters["filename"] = a.Name
	}
	p.header.SetContentDisposition(disposition, parameters)
	p.header.Set("Content-Transfer-Encoding", "base64")
	return p
}

// writeMessage adds p to c as a complete message, and its MIME fields to h.
func (p *mimePart) writeMessage(c *Content, h message.Header) error {
	for f := p.header.Fields(); f.Next(); {
		h.Set(f.Key(), f.Value())
	}
	h.Set("MIME-Version", "1.0")
	if err := textproto.WriteHeader(textWriter{c}, h.Header); err != nil {
		return err
	}
	return p.writeBody(c)
}

// writeBody adds p's encoded content or its subparts to c.
func (p *mimePart) writeBody(c *Content) error {
	switch {
	case p.attachment != nil:
		return c.addBase64(p.attachment.Data)
	case len(p.parts) == 0:
		w := quotedprintable.NewWriter(textWriter{c})
		_, err := io.Copy(w, io.LimitReader(strings.NewReader(p.text), int64(len(p.text)))) // in pieces
		return errors.Join(err, w.Close())
	}
	w := textproto.NewMultipartWriter(textWriter{c})
	if err := w.SetBoundary(p.boundary); err != nil {
		return err
	}
	for _, child := range p.parts {
		if _, err := w.CreatePart(child.header.Header); err != nil {
			return err
		}
		if err := child.writeBody(c); err != nil {
			return err
		}
	}
	return w.Close()
}
