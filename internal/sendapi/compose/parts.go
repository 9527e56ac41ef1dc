package compose

import (
	"errors"
	"io"
	"mime"
	"path"
	"slices"

	"github.com/emersion/go-message"
)

// part is a MIME part with either content or subparts.
type part struct {
	header  message.Header
	content []byte
	parts   []*part
}

// body builds the MIME tree that mail clients expect: inline images related to the HTML, the HTML after the
// plain text (RFC 2046, section 5.1.4), and attachments last.
func (m *Message) body() *part {
	var inline, files []*part
	for i := range m.Attachments {
		if a := &m.Attachments[i]; a.ContentID != "" && m.HTML != "" {
			inline = append(inline, a.part("inline"))
		} else {
			files = append(files, a.part("attachment"))
		}
	}
	var texts []*part
	if m.Text != "" || m.HTML == "" && len(files) == 0 {
		texts = append(texts, textPart("text/plain", m.Text))
	}
	if m.HTML != "" {
		texts = append(texts, textPart("text/html", m.HTML))
	}
	if last := len(texts) - 1; len(inline) > 0 {
		texts[last] = multipart("related", map[string]string{"type": "text/html"}, append([]*part{texts[last]}, inline...))
	}
	if len(texts) > 1 {
		texts = []*part{multipart("alternative", nil, texts)}
	}
	if len(files) == 0 {
		return texts[0]
	}
	return multipart("mixed", nil, slices.Concat(texts, files))
}

// textPart returns an inline UTF-8 part in quoted-printable encoding.
func textPart(kind, content string) *part {
	p := &part{content: []byte(content)}
	p.header.SetContentType(kind, map[string]string{"charset": "utf-8"})
	p.header.Set("Content-Disposition", "inline")
	p.header.Set("Content-Transfer-Encoding", "quoted-printable")
	return p
}

// multipart returns a multipart part with the given subtype and children.
func multipart(kind string, parameters map[string]string, parts []*part) *part {
	p := &part{parts: parts}
	p.header.SetContentType("multipart/"+kind, parameters)
	return p
}

// part returns the attachment as a base64 MIME part with the given disposition.
func (a *Attachment) part(disposition string) *part {
	p := &part{content: a.Data}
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

// writeMessage writes p as a complete message, adding its MIME fields to h.
func (p *part) writeMessage(w io.Writer, h message.Header) error {
	for f := p.header.Fields(); f.Next(); {
		h.Set(f.Key(), f.Value())
	}
	return p.write(message.CreateWriter(w, h))
}

// write writes p's content or subparts to w and closes it. err is the error from creating w, and is returned
// if it is not nil.
func (p *part) write(w *message.Writer, err error) error {
	if err != nil {
		return err
	}
	if len(p.parts) == 0 {
		_, err = w.Write(p.content)
	}
	for i := 0; err == nil && i < len(p.parts); i++ {
		err = p.parts[i].write(w.CreatePart(p.parts[i].header))
	}
	return errors.Join(err, w.Close())
}
