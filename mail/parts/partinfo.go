package parts

import (
	"slices"
	"strings"

	"quorumta/mail/header"
)

// partInfo is the MIME information in a part's header.
type partInfo struct {
	// mediaType is the media type, such as "text/plain".
	mediaType string
	// boundaries lists the readings of a multipart's boundary, and is empty for other types. It stops growing
	// once it exceeds maxBoundaryVariants.
	boundaries []string
	// ambiguous is set if mail clients may disagree about the boundary, or may not find one.
	ambiguous bool
	// encoding is "base64", "quoted-printable" or "" for none.
	encoding string
	// names has a name for each extension that the part may be opened with, "" if it has
	// no name.
	names []string
}

// isMessage reports whether the part is an embedded message.
func (p partInfo) isMessage() bool {
	return p.mediaType == "message/rfc822" || p.mediaType == "message/global" || p.mediaType == "message/news"
}

// parsePartInfo extracts the MIME information from a part's header. If Content-Type is repeated, a multipart
// type wins, and otherwise the first. digest makes message/rfc822 the default type.
func parsePartInfo(h header.Header, digest bool) partInfo {
	info := partInfo{mediaType: "text/plain"}
	if digest {
		info.mediaType = "message/rfc822"
	}
	for i, f := range h.All("Content-Type") {
		text := strings.TrimSpace(f.Text())
		media, list := header.ParseParameters(text)
		hadNoBoundary := len(info.boundaries) == 0
		if strings.HasPrefix(media, "multipart/") {
			info.addBoundaries(text, list)
		}
		if (hadNoBoundary && len(info.boundaries) > 0) || (i == 0 && strings.Contains(media, "/")) {
			info.mediaType = media
		}
	}
	info.names = fileNames(h)
	encoding, _ := header.ParseParameters(strings.TrimSpace(h.Get("Content-Transfer-Encoding").Text()))
	encoding = strings.Trim(encoding, `"`)
	if encoding == "base64" || encoding == "quoted-printable" {
		info.encoding = encoding
	}
	return info
}

// addBoundaries adds the readings of the boundary in the Content-Type value text, whose parameters are list.
func (p *partInfo) addBoundaries(text string, list []header.Parameter) {
	media, bySemicolons := header.SplitSemicolons.ParseParameters(text)
	if !strings.HasPrefix(media, "multipart/") || header.ParameterValue(bySemicolons, "boundary") == "" {
		p.ambiguous = true
	}
	p.addBoundary(header.ParameterValue(list, "boundary"))
	for _, r := range append(header.ParameterVariants(list, "boundary"), header.ParameterVariants(bySemicolons, "boundary")...) {
		p.addBoundary(r.Text)
		p.addBoundary(r.Raw)
	}
}

// addBoundary adds one reading of the boundary. Trailing white space is not part of it (RFC 2046, section 5.1.1).
func (p *partInfo) addBoundary(boundary string) {
	boundary = strings.TrimRight(boundary, " \t\r\n")
	if boundary != "" && len(p.boundaries) <= maxBoundaryVariants && !slices.Contains(p.boundaries, boundary) {
		p.boundaries = append(p.boundaries, boundary)
	}
	p.ambiguous = p.ambiguous || boundary == "" || len(p.boundaries) > 1
}
