package wire

import (
	"errors"
	"io"
	"math"

	"quorumta/mail/repair"
)

// RepairContent makes the connection accept bare CR and NUL in content, which package repair removes or encodes. It
// also lifts MaxLineBytes, because scripts send whole attachments on one line. It must be called before Serve.
func (c *Conn) RepairContent() { c.repairsContent = true }

// contentForSession returns the content that the session reads. v is the validator of content.
//
// A repair runs after the end of the content has been determined, so it cannot end the content early. A lone dot that
// results from one is ordinary text, and is dot-stuffed on delivery.
func (c *Conn) contentForSession(content io.Reader, v *contentValidator) io.Reader {
	if !c.repairsContent {
		return content
	}
	v.willRepair = true
	v.maxLineBytes = math.MaxInt
	options := repair.Options{StuffedAfterLF: c.in.endings == mostlyCRLF}
	return &repairedContent{src: c.in.pools.repairs.NewReader(content, options), validator: v}
}

// repairedContent applies the size limit to the result of a repair, and reports its failure as a fault of the content.
type repairedContent struct {
	src       *repair.Reader
	validator *contentValidator
	size      int64
}

// Read implements io.Reader.
func (r *repairedContent) Read(p []byte) (int, error) {
	n, err := r.src.Read(p)
	r.size += int64(n)
	if r.size > r.validator.maxBytes {
		r.validator.fail(tooBig)
	}
	if errors.Is(err, repair.ErrBinary) {
		r.validator.fail(binaryPart)
	}
	if r.validator.violation != noError {
		return 0, r.validator.violation.reply()
	}
	return n, err
}
