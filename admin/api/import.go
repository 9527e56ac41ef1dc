package api

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

// MaxImportIDs is the maximum number of IDs in an ImportCheckRequest.
const MaxImportIDs = 200

// ImportCheckRequest names messages that were found in a data directory.
type ImportCheckRequest struct {
	IDs []mail.MessageID `json:"ids"`
}

// ImportCheck lists the messages whose acceptance the cluster has not committed.
type ImportCheck struct {
	// Missing maps the ID of each to the ID under which it can be imported.
	Missing map[mail.MessageID]mail.MessageID `json:"missing"`
	// Keys lists the encryption keys that the node has. It can import an encrypted message only with its key.
	Keys []encryption.KeyID `json:"keys,omitempty"`
	// HistoryStart is the time before which the cluster may have forgotten completed messages.
	HistoryStart time.Time `json:"history_start,omitzero"`
}

// ImportRequest adds a message, or a part of its content, to the queue.
type ImportRequest struct {
	// ID is the one from ImportCheck.
	ID mail.MessageID `json:"id"`
	// Events is a log entry with one group: a BodyPart, or an Accepted, the changes of its recipients and,
	// last, its hold, if any.
	Events []byte `json:"events,omitempty"`
	// Original is the message's ID in the data directory, if that differs from ID. Encrypted content is bound to it.
	Original mail.MessageID `json:"original,omitempty"`
	// Directory is the absolute path of the data directory on the client's machine. It is only logged.
	Directory string `json:"directory,omitempty"`
	By        string `json:"by"`
}

// Redacted returns the request without the message, for the audit log.
func (q ImportRequest) Redacted() any {
	q.Events = nil
	return q
}

// ImportCheck returns the messages that the cluster lacks.
func (c *Client) ImportCheck(ctx context.Context, ids []mail.MessageID) (*ImportCheck, error) {
	return c.Call(ctx, ProcQueueImportCheck, ImportCheckRequest{IDs: ids})
}

// ErrPartRejected means that the node cannot decrypt a part, so the message cannot be imported.
var ErrPartRejected = errors.New("the part was rejected")

// ImportPart stores a part of the content of a message that Import then adds.
func (c *Client) ImportPart(ctx context.Context, q ImportRequest) error {
	done, err := c.Call(ctx, ProcQueueImportPart, q)
	if err == nil && len(done.ImportErrors) > 0 {
		return errutil.Mark(errors.New(done.ImportErrors[0]), ErrPartRejected)
	}
	return err
}

// Import adds a message in the state "restored". Result.ImportErrors has the reason if the queue rejected its events.
func (c *Client) Import(ctx context.Context, q ImportRequest) (*Result, error) {
	return c.Call(ctx, ProcQueueImport, q)
}

// Forward calls a procedure with a request that another client has encoded, and returns the encoded response.
func (c *Client) Forward(ctx context.Context, procedure string, request json.RawMessage) (json.RawMessage, error) {
	response, err := c.call(ctx, procedure, request)
	return json.RawMessage(response), err
}
