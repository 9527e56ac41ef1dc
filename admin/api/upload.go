package api

import (
	"context"
	"encoding/json"
	"errors"
)

// StageRequest announces the files of a directory to the node that will compare or push it. Without a manifest,
// it only asks for the checksum key.
type StageRequest struct {
	// Manifest is the JSON of a store.Manifest.
	Manifest json.RawMessage `json:"manifest,omitempty"`
	// Checkout, in place of Manifest, asks the node to complete files that have been uploaded.
	Checkout *CheckoutRequest `json:"checkout,omitempty"`
}

// CheckoutRequest asks for a set of files that also has the cluster's secrets which a directory lacks.
type CheckoutRequest struct {
	// Text is the configuration, and names the uploaded files. BaseDigests is as in PushRequest.
	Text        string `json:"text"`
	BaseDigests string `json:"bases,omitempty"`
	// Force continues without the cluster's secrets if they cannot be read.
	Force bool `json:"force,omitempty"`
}

// CompletedCheckout is the response to a CheckoutRequest.
type CompletedCheckout struct {
	// ID identifies the complete set. Secrets and Dirs list the paths that the cluster has supplied.
	ID      string   `json:"id"`
	Secrets []string `json:"secrets,omitempty"`
	Dirs    []string `json:"dirs,omitempty"`
	// Number is that of the newest configuration, or 0.
	Number uint64 `json:"number,omitempty"`
	// BaseDigest is the digest of that configuration if only Secrets have changed since the directory's base.
	BaseDigest string `json:"base,omitempty"`
}

// StageResponse is the response to a StageRequest.
type StageResponse struct {
	// Key is the key with which to compute a manifest's checksums.
	Key []byte `json:"key,omitempty"`
	// Missing lists the files that must be uploaded, by their index in the manifest.
	Missing []int `json:"missing,omitempty"`
	// AcceptsCheckouts accompanies Key. The commands of release 28b0bacb require it.
	AcceptsCheckouts bool               `json:"accepts_checkouts,omitempty"`
	Checkout         *CompletedCheckout `json:"checkout,omitempty"`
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
	a, err := c.send(ctx, ProcConfigurationStage, &q)
	if err != nil {
		return nil, explainError(err)
	}
	return decodeResponse[StageResponse](a)
}

// UploadFile sends a part of a staged file.
func (c *Client) UploadFile(ctx context.Context, q UploadRequest) error {
	_, err := c.Call(ctx, ProcConfigurationUpload, q)
	return err
}

// CompleteCheckout adds the cluster's secrets to uploaded files.
func (c *Client) CompleteCheckout(ctx context.Context, q CheckoutRequest) (*CompletedCheckout, error) {
	staged, err := c.StageFiles(ctx, StageRequest{Checkout: &q})
	if err != nil {
		return nil, err
	}
	if staged.Checkout == nil {
		return nil, errors.New("the node has not completed the checkout")
	}
	return staged.Checkout, nil
}
