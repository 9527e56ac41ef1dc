package parts

import (
	"strings"

	"quorumta/mail/encoded"
	"quorumta/mail/header"
)

// partInfo is the MIME information in a part's header.
type partInfo struct {
	// media is the media type, such as "text/plain".
	media string
	// boundary is the multipart boundary, or "" for other types.
	boundary string
	// encoding is "base64", "quoted-printable" or "" for none.
	encoding string
	// names has a name for each extension that the part may be opened with, "" if it has
	// no name.
	names []string
}

// isMessage reports whether the part is an embedded message.
func (k partInfo) isMessage() bool {
	return k.media == "message/rfc822" || k.media == "message/global" || k.media == "message/news"
}

// parsePartInfo extracts the MIME information from a part's header. If Content-Type is repeated, a multipart
// type wins, and otherwise the first. digest makes message/rfc822 the default type.
func parsePartInfo(h header.Header, digest bool) partInfo {
	k := partInfo{media: "text/plain"}
	if digest {
		k.media = "message/rfc822"
	}
	var names []string
	for i, f := range h.All("Content-Type") {
		media, p := parseParameters(f.Text())
		if boundary := p.get("boundary"); strings.HasPrefix(media, "multipart/") && boundary != "" && k.boundary == "" {
			k.media, k.boundary = media, boundary
		} else if i == 0 && strings.Contains(media, "/") {
			k.media = media
		}
		names = append(names, fileNames(f.Text(), "name", "filename")...)
	}
	var disposed []string
	for _, f := range h.All("Content-Disposition") {
		disposed = append(disposed, fileNames(f.Text(), "filename", "name")...)
	}
	k.names = uniqueByExtension(append(disposed, names...))
	encoding, _ := parseParameters(h.Get("Content-Transfer-Encoding").Text())
	encoding = strings.Trim(encoding, `"`)
	if encoding == "base64" || encoding == "quoted-printable" {
		k.encoding = encoding
	}
	return k
}

// fileNames returns all interpretations of the given file name parameters in a field. Some mail clients decode
// encoded words before parsing parameters, and others afterward.
func fileNames(text string, parameter ...string) []string {
	var names []string
	_, list := parseParameters(text)
	for _, name := range parameter {
		names = append(names, list.decodedValues(name)...)
	}
	if plain := encoded.Words(text); plain != text {
		_, list = parseParameters(plain)
		for _, name := range parameter {
			names = append(names, list.decodedValues(name)...)
		}
	}
	return names
}
