// Package kube is a client for the few Kubernetes API calls that the Helm chart's pods make.
package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"quorumta/internal/system/textfile"
)

const (
	accountDir  = "/var/run/secrets/kubernetes.io/serviceaccount"
	callTimeout = 15 * time.Second
	maxResponse = 32 << 20 // bytes
)

// ErrNotFound means that an object does not exist. ErrConflict means that it exists already, or has changed since
// it was read.
var (
	ErrNotFound = errors.New("not found")
	ErrConflict = errors.New("conflict")
)

// Client calls the API server for one namespace.
type Client struct {
	URL, Namespace string
	HTTP           *http.Client
	// TokenFile is read for every call, because the kubelet replaces the token.
	TokenFile string
}

// InCluster returns a Client that uses the pod's service account.
func InCluster(namespace string) (*Client, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("this command runs only in a Kubernetes pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	roots, err := textfile.Roots(accountDir + "/ca.crt")
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA of the Kubernetes API: %w", err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	return &Client{
		URL: "https://" + net.JoinHostPort(host, port), Namespace: namespace,
		HTTP: &http.Client{Transport: transport, Timeout: callTimeout}, TokenFile: accountDir + "/token",
	}, nil
}

// Get returns the named object.
func Get[T Object](ctx context.Context, c *Client, name string) (object T, err error) {
	err = c.call(ctx, http.MethodGet, object.collection(c.Namespace)+"/"+name, nil, &object)
	return object, err
}

// Find is like Get, but returns nil if the object does not exist.
func Find[T Object](ctx context.Context, c *Client, name string) (*T, error) {
	object, err := Get[T](ctx, c, name)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &object, nil
}

// Create creates an object unless one with its name exists.
func (c *Client) Create(ctx context.Context, object Object) error {
	if err := c.call(ctx, http.MethodPost, object.collection(c.Namespace), object, nil); !errors.Is(err, ErrConflict) {
		return err
	}
	return nil
}

// Patch merges the fields that are set in change into the object of that name (RFC 7386). A nil value in a Secret
// deletes its key. If change has a resource version, the object must still have that version.
func (c *Client) Patch(ctx context.Context, change Object) error {
	return c.call(ctx, http.MethodPatch, change.collection(c.Namespace)+"/"+change.name(), change, nil)
}

// Pods returns the pods that match a label selector.
func (c *Client) Pods(ctx context.Context, selector string) ([]Pod, error) {
	var list struct {
		Items []Pod `json:"Items"`
	}
	err := c.call(ctx, http.MethodGet, Pod{}.collection(c.Namespace)+"?labelSelector="+url.QueryEscape(selector), nil, &list)
	return list.Items, err
}

// DeletePod deletes a pod unless it has changed since it was read.
func (c *Client) DeletePod(ctx context.Context, p Pod) error {
	options := map[string]Meta{"preconditions": {ResourceVersion: p.ResourceVersion}}
	return c.call(ctx, http.MethodDelete, p.collection(c.Namespace)+"/"+p.Name, options, nil)
}

// call sends one request. in and out are JSON values or nil.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	req, err := c.newRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return fmt.Errorf("cannot reach the Kubernetes API; check that no NetworkPolicy blocks it: %w", err)
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponse))
	switch {
	case resp.StatusCode == http.StatusNotFound:
		err = ErrNotFound
	case resp.StatusCode == http.StatusConflict:
		err = ErrConflict
	case resp.StatusCode >= http.StatusMultipleChoices:
		var status struct {
			Message string `json:"Message"`
		}
		_ = body.Decode(&status) // the status line suffices
		err = fmt.Errorf("%s: %s", resp.Status, status.Message)
	case out != nil:
		err = body.Decode(out)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

// newRequest returns an authenticated request.
func (c *Client) newRequest(ctx context.Context, method, path string, in any) (req *http.Request, err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	token, err := os.ReadFile(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the service account's token: %w", err)
	}
	if req, err = http.NewRequestWithContext(ctx, method, c.URL+path, bytes.NewReader(body)); err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return req, nil
}
