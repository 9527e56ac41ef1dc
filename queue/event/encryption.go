package event

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/codec"
)

// ChunkOverhead is the most that encryption adds to the Content of a BodyPart or an Accepted. Package content
// defines the format.
const ChunkOverhead = 4 + encryption.Overhead

// Encryption describes how a message is stored. It is zero for plaintext.
type Encryption struct {
	// Key encrypts Private and all of the content.
	Key encryption.KeyID `json:"Key,omitzero"`
	// Private holds the fields that Accepted.TakePrivate removes, encrypted. It is nil in a copy of the event in
	// which content.DecryptPrivateFields has restored them.
	Private []byte `json:"Private,omitzero"`
}

// IsEncrypted reports whether the message's content is stored encrypted.
func (a *Accepted) IsEncrypted() bool { return a.Encryption.Key != 0 }

// HasEncryptedPrivateFields reports whether the private fields are still encrypted. Such a message must not be sent, because it
// would lack its header edits.
func (a *Accepted) HasEncryptedPrivateFields() bool { return a.Encryption.Private != nil }

// privateFields holds the fields of an Accepted that quote the content, or that could confirm a guess about it. No
// event's effect on the state depends on them.
type privateFields struct {
	digest      Digest
	header      []mail.HeaderEdit
	inputs      string
	requestHash DedupKey
	added       []addedFields
}

// addedFields are the header fields that one of the policy actions adds.
type addedFields struct {
	action uint32
	fields []string
}

// TakePrivate clears the private fields and returns their encoding. It modifies no memory that a copy of the
// event shares.
func (a *Accepted) TakePrivate() []byte {
	p := privateFields{digest: a.Digest, header: a.Header, inputs: a.Inputs, requestHash: a.Application.RequestHash}
	a.Digest = Digest{}
	a.Header = nil
	a.Inputs = ""
	a.Application.RequestHash = DedupKey{}
	a.PolicyActions = slices.Clone(a.PolicyActions)
	for i := range a.PolicyActions {
		if h := &a.PolicyActions[i].Handling; len(h.Add) > 0 {
			p.added = append(p.added, addedFields{uint32(i), h.Add})
			h.Add = nil
		}
	}
	return codec.Encode(&p, 128, describePrivate)
}

// RestorePrivate is the inverse of TakePrivate. After an error the event is unchanged.
func (a *Accepted) RestorePrivate(encoded []byte) error {
	var p privateFields
	if err := codec.Decode(encoded, &p, describePrivate); err != nil {
		return err
	}
	actions := slices.Clone(a.PolicyActions)
	for _, x := range p.added {
		if int(x.action) >= len(actions) {
			return codec.ErrMalformed
		}
		actions[x.action].Handling.Add = x.fields
	}
	a.Digest = p.digest
	a.Header = p.header
	a.Inputs = p.inputs
	a.Application.RequestHash = p.requestHash
	a.PolicyActions = actions
	return nil
}

// PlainSize returns the length of the part's content before encryption.
func (e *BodyPart) PlainSize() int {
	if e.KeyID == 0 {
		return len(e.Content)
	}
	return int(e.Size)
}

// DescribeKeyID encodes or decodes the ID of an encryption key.
func DescribeKeyID(f *codec.Fields, n protowire.Number, id *encryption.KeyID) {
	f.Fixed64(n, (*uint64)(id))
}

// describeEncryption encodes or decodes an Encryption.
func describeEncryption(f *codec.Fields, e *Encryption) {
	DescribeKeyID(f, 1, &e.Key)
	f.Bytes(2, &e.Private)
	if f.IsDecoding() {
		e.Private = bytes.Clone(e.Private) // a history record must not retain the entry's content
	}
}

// describePrivate encodes or decodes the private fields.
func describePrivate(f *codec.Fields, p *privateFields) {
	f.Array(1, p.digest.Sum[:])
	codec.Enum(f, 2, &p.digest.Algorithm, BLAKE3)
	codec.List(f, 3, &p.header, describeHeaderEdit)
	codec.String(f, 4, &p.inputs)
	f.Array(5, p.requestHash[:])
	codec.List(f, 6, &p.added, func(f *codec.Fields, x *addedFields) {
		f.Uint32(1, &x.action)
		codec.Strings(f, 2, &x.fields)
	})
}
