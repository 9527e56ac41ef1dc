package smtp

import (
	"bufio"
	"bytes"
	"io"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
)

// inboundHeader is the header of the message that a transaction receives. All steps of Data share it.
//
// A header that ends in the first chunk is parsed as soon as it has arrived. Any other is parsed from the upload
// when a step first needs it, so that it takes no memory while the content is arriving.
type inboundHeader struct {
	// HeaderScanner summarizes the header as it streams by, whatever its length.
	HeaderScanner
	// text is the header as the client sent it, with its empty line. It is "" unless it ends in the first chunk.
	text string
	// original holds the fields of the uploaded content, or nil if they have not been parsed.
	original header.Header
	// edits holds the changes so far, and edited caches the fields with these changes.
	edits  []mail.HeaderEdit
	edited header.Header
	// completed is set once edits includes those of the submission rules.
	completed bool
	// replaced is set if the upload has been restarted, so that it may not begin with text.
	replaced bool
}

// read reads into buf until the header ends, the content ends or buf is full, and returns the bytes read. It parses
// the header if it has ended.
func (h *inboundHeader) read(r io.Reader, buf []byte) ([]byte, error) {
	n := 0
	for !h.Done && len(buf)-n >= 2 {
		m, err := r.Read(buf[n:])
		h.Scan(buf[n : n+m])
		n += m
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, wrapReadError(err)
		}
	}
	if h.Done {
		h.text, h.original = splitHeader(buf[:n])
	}
	return buf[:n], nil
}

// inMemory reports whether the header of the upload is known without reading the upload.
func (h *inboundHeader) inMemory() bool { return h.text != "" && !h.replaced }

// setEdits replaces the edits.
func (h *inboundHeader) setEdits(edits []mail.HeaderEdit) {
	h.edits = edits
	h.edited = nil
}

// markReplaced records that the upload has been restarted with other content.
func (h *inboundHeader) markReplaced() {
	h.replaced = true
	h.original = nil
}

// applyEdits returns head, the start of the content, with the edits applied.
func (h *inboundHeader) applyEdits(head []byte) []byte {
	if len(h.edits) == 0 {
		return head
	}
	var b bytes.Buffer
	_, _ = b.ReadFrom(header.ApplyEdits(bytes.NewReader(head), h.edits)) // reads from memory
	return b.Bytes()
}

// splitHeader returns the header at the start of content, with its empty line, and the fields that header.Read would
// find in it. They share one string. text is "" if content has no empty line.
func splitHeader(content []byte) (text string, list header.Header) {
	begins := make([]int, 0, 64) // stays on the stack for most headers
	end := 0
	for line := range bytes.Lines(content) {
		empty := string(line) == "\r\n" || string(line) == "\n"
		if end == 0 || (line[0] != ' ' && line[0] != '\t') {
			begins = append(begins, end)
		}
		end += len(line)
		if empty {
			text = string(content[:end])
			break
		}
	}
	if text == "" || len(begins) == 1 {
		return text, nil
	}
	list = make(header.Header, len(begins)-1) // the last offset is that of the empty line
	for i := range list {
		list[i] = header.Field(text[begins[i]:begins[i+1]])
	}
	return text, list
}

// readHeader parses the header at the start of content. Its buffer is small, because it may be allocated for each
// message.
func readHeader(content io.Reader) (header.Header, error) {
	return header.Read(bufio.NewReaderSize(content, 512), maxHeaderBytes)
}

// addedMessageID returns the Message-ID that the edits add, or "".
func (h *inboundHeader) addedMessageID() string {
	for _, e := range h.edits {
		for _, line := range e.Lines() {
			if id, ok := strings.CutPrefix(line, "+Message-ID: "); ok {
				return id
			}
		}
	}
	return ""
}
