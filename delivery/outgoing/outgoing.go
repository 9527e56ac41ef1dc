package outgoing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/security/returnpath"
)

// Rules configure the changes to outbound messages. A nil *Rules rewrites and signs nothing. It is safe for
// concurrent use.
type Rules struct {
	// Rewrites rewrite addresses, before the other rules apply.
	Rewrites rewrite.Rules
	// Edits change whole header fields, before Rewrites apply.
	Edits rewrite.Edits
	// Signers lists the DKIM signers. Every one whose condition matches adds a signature.
	Signers []Signer
	// Sealers lists the ARC sealers. Only the first whose condition matches is used.
	Sealers []Sealer
	// ReturnPaths holds the reverse-path rules; nil leaves reverse-paths unchanged.
	ReturnPaths *returnpath.Rules
}

// Input is a stored message with the delivery settings for one group of recipients.
type Input struct {
	// ID is the message's queue ID.
	ID mail.MessageID
	// Content reads the stored content from the start, and is closed by the caller. Open opens it again.
	Content io.Reader
	Open    func() (io.ReadCloser, error)
	// Size is the length of the content in octets.
	Size int64
	// PolicyInput are the policy variables for expressions.
	PolicyInput *policy.Input
	// From is the reverse-path chosen by routing. Forwarded is set if the recipients result from alias
	// expansion.
	From      mail.Address
	Forwarded bool
	// FinalDelivery is set for final delivery, where nobody checks SPF or bounces to the reverse-path. The ReturnPaths
	// rules are then skipped.
	FinalDelivery bool
	// TopFields holds header fields that precede all others and are not signed.
	TopFields string
	// Add lists header fields to append, as "Name: value". Remove lists the names of fields to delete; a
	// trailing * matches any suffix.
	Add, Remove []string
	// UTF8 is set if the header may contain UTF-8 (RFC 6531).
	UTF8 bool
	Now  time.Time
	// Transport names the transport, since rules can be restricted to some.
	Transport string
	// Untrusted, unless nil, reports whether the message comes neither from one of our clients nor from the relay.
	Untrusted func() bool
	// Confined is set if the next hop must send the message to nobody but the recipients of the envelope.
	Confined bool

	stored storedMessage
}

// storedMessage describes a letter as it is in the queue.
type storedMessage struct {
	// open opens the original content if Edit or Convert has changed it. Otherwise it is nil.
	open         func() (io.ReadCloser, error)
	doubleBounce bool
	longLines    bool
}

// SetDoubleBounce records whether the letter is a DSN about a message with the null sender.
func (in *Input) SetDoubleBounce(doubleBounce bool) { in.stored.doubleBounce = doubleBounce }

// SetLongLines records whether the letter came from a trusted client and has overlong lines, which Convert then
// repairs by default.
func (in *Input) SetLongLines(longLines bool) { in.stored.longLines = longLines }

// Prepared is the final form of a message, ready to send.
type Prepared struct {
	// From is the reverse-path.
	From mail.Address
	// Content can be read once. Size is its length in octets.
	Content io.Reader
	Size    int64
	// Signatures is the number of DKIM signatures added.
	Signatures int
	// Keys lists the DNS names of their keys, separated by spaces.
	Keys string
	// BrokenChain is the reason why the sealed ARC chain failed validation, or nil.
	BrokenChain error

	// head is the new header, or only TopFields if the header was not parsed.
	head []byte
	// skip is how much of the stored content head replaces.
	skip int64
	// body holds the body if whole is set.
	body  []byte
	whole bool
	open  func() (io.ReadCloser, error)
}

// PrepareError is a local error: the message cannot be prepared as configured. Reply says whether the failure is
// temporary or permanent.
type PrepareError struct {
	Reply mail.Reply
	Err   error
}

// Error implements error.
func (r *PrepareError) Error() string { return fmt.Sprintf("%s: %v", r.Reply.Text, r.Err) }

// Unwrap returns the underlying error.
func (r *PrepareError) Unwrap() error { return r.Err }

// configError wraps an error in the configuration or in a file that it names. The message is deferred until
// that is fixed.
func configError(err error) error {
	return &PrepareError{mail.Reply{Code: 451, Enhanced: "4.3.5", Text: "temporary failure preparing the message for delivery"}, err}
}

// signingError is like configError for a DKIM or ARC signature. The reply may reach the sender in a DSN,
// so it names the rule but not the key file.
func signingError(rule string, err error) error {
	reason := "the signing key or its settings are invalid"
	if errors.Is(err, fs.ErrNotExist) {
		reason = "the signing key is missing"
	}
	return &PrepareError{mail.Reply{Code: 451, Enhanced: "4.3.5", Text: "cannot sign the message (" + rule + "): " + reason}, err}
}

// maxHeaderBytes is the size of the largest header that can be modified or signed.
const maxHeaderBytes = 1 << 20

// headerTooLong returns the permanent PrepareError for a header larger than maxHeaderBytes.
func headerTooLong(err error) error {
	return &PrepareError{mail.Reply{Code: 554, Enhanced: "5.6.0", Text: "the message header is too long to sign or modify"}, err}
}

// Prepare applies the rules to the message and returns its final form. An error is either a *PrepareError or a failure
// to read the content.
func (r *Rules) Prepare(ctx context.Context, in Input) (Prepared, error) {
	from, err := r.returnPath(&in)
	if err != nil {
		return Prepared{}, err
	}
	f, err := r.prepareContent(ctx, in)
	f.From = from
	return f, err
}

// RewritesForwarded reports whether forwarded mail gets a different reverse-path than other mail from the same sender.
func (r *Rules) RewritesForwarded() bool { return r != nil && r.ReturnPaths.UsesSRS() }

// returnPath returns the reverse-path for the message after rewriting and the ReturnPaths rules.
func (r *Rules) returnPath(in *Input) (mail.Address, error) {
	if r == nil {
		return in.From, nil
	}
	sender, err := r.rewriteSender(in)
	if err != nil || r.ReturnPaths == nil || in.FinalDelivery {
		return sender, err
	}
	input := *in.PolicyInput
	input.Sender = sender
	from, err := r.ReturnPaths.RewriteSender(&input, in.ID, in.Forwarded, in.Now)
	if err != nil {
		return from, configError(err)
	}
	return from, nil
}

// prepareContent rewrites, edits, signs and seals the content of the message.
func (r *Rules) prepareContent(ctx context.Context, in Input) (Prepared, error) {
	d := draft{Input: in}
	signatures, arcSeal, err := r.applyRules(ctx, &d)
	if err == nil {
		signatures, err = dropUnpublished(ctx, signatures)
	}
	if err != nil {
		return Prepared{}, err
	}
	edited := len(in.Add)+len(in.Remove) > 0
	if !edited && !in.Confined && len(signatures) == 0 && arcSeal == nil && d.source == nil {
		return unmodifiedForm(in), nil
	}
	if err := d.loadHeader(); err != nil {
		return Prepared{}, err
	}
	if edited {
		d.editHeader()
	}
	if in.Confined {
		d.disableRecipientFields()
	}
	if d.header.Get("From") == "" {
		signatures = nil // From was removed, so the message cannot be signed
	}
	prepared := Prepared{open: in.Open, skip: d.headerBytes, head: []byte(in.TopFields)}
	signed := len(signatures) > 0 || arcSeal != nil
	if signed {
		fields, err := d.sign(ctx, signatures, arcSeal, &prepared)
		if err != nil {
			return Prepared{}, err
		}
		for _, field := range fields {
			prepared.head = append(prepared.head, field...)
		}
		prepared.Signatures = len(signatures)
		prepared.Keys = keyNames(signatures)
		prepared.BrokenChain = d.chainErr
	}
	head := d.header.Bytes()
	if !edited && !signed && !d.changed {
		head = head[:min(int64(len(head)), d.headerBytes)] // omit the empty line if the original had none
	}
	prepared.head = append(prepared.head, head...)
	prepared.Size = int64(len(prepared.head)) + in.Size - prepared.skip
	if !signed {
		prepared.Content = io.MultiReader(bytes.NewReader(prepared.head), d.source)
		return prepared, nil
	}
	prepared.Content, err = prepared.Open()
	return prepared, err
}

// applyRules rewrites the addresses in the header of d, and returns the signatures and the seal to add.
func (r *Rules) applyRules(ctx context.Context, d *draft) (list []plannedSignature, last *seal, err error) {
	if r == nil {
		return nil, nil, nil
	}
	err = r.changeHeader(ctx, d)
	if err != nil {
		return nil, nil, err
	}
	list, err = r.selectSignatures(d)
	if err != nil {
		return nil, nil, err
	}
	last, err = r.selectSeal(d)
	return list, last, err
}

// unmodifiedForm returns the message's content unchanged, preceded by in.TopFields.
func unmodifiedForm(in Input) Prepared {
	prepared := Prepared{Content: in.Content, Size: in.Size + int64(len(in.TopFields)), open: in.Open}
	if in.TopFields != "" {
		prepared.head = []byte(in.TopFields)
		prepared.Content = io.MultiReader(bytes.NewReader(prepared.head), in.Content)
	}
	return prepared
}

// Open returns a new reader of the final content.
func (f *Prepared) Open() (io.ReadCloser, error) {
	if f.whole {
		return io.NopCloser(io.MultiReader(bytes.NewReader(f.head), bytes.NewReader(f.body))), nil
	}
	content, err := f.open()
	if err != nil || len(f.head) == 0 {
		return content, err
	}
	if _, err := io.CopyN(io.Discard, content, f.skip); err != nil && !errors.Is(err, io.EOF) {
		_ = content.Close()
		return nil, fmt.Errorf("cannot read the message content: %w", err)
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(f.head), content), content}, nil
}

// Close closes f.Content if it needs closing.
func (f *Prepared) Close() {
	if c, ok := f.Content.(io.Closer); ok {
		_ = c.Close()
	}
}
