package api

import (
	"context"
	"encoding/json"
)

// StageRequest announces the files of a directory to the node that will compare or push it. Without a manifest,
// it only asks for the checksum key.
type StageRequest struct {
	// Manifest is the JSON of a store.Manifest.
	Manifest json.RawMessage `json:"manifest,omitempty"`
}

// StageResponse is the response to a StageRequest.
type StageResponse struct {
	// Key is the key with which to compute a manifest's checksums.
	Key []byte `json:"key,omitempty"`
	// Missing lists the files that must be uploaded, by their index in the manifest.
	Missing []int `json:"missing,omitempty"`
}

// UploadRequest carries a part of a staged file. The parts of a file must be sent in order.
type UploadRequest struct {
	// ID identifies the manifest, and File is an index into it.
	ID     string `json:"id"`
	File   int    `json:"file"`
	Offset int64  `json:"offset"`
	Data   []byte `json:"data"`
}

// StageFiles begins an upload of files.
func (c *Client) StageFiles(ctx context.Context, q StageRequest) (*StageResponse, error) {
	a, err := send(ctx, c, ProcConfigurationStage, &q)
	if err != nil {
		return nil, explainError(err)
	}
	return decodeResponse[StageResponse](*a.Msg)
}

// UploadFile sends a part of a staged file.
func (c *Client) UploadFile(ctx context.Context, q UploadRequest) error {
	_, err := call(ctx, c, ProcConfigurationUpload, &q)
	return err
}
