package kubecmd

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

	"quorumta/internal/textfile"
)

const (
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	apiCallTimeout    = 15 * time.Second
	maxResponseBytes  = 32 << 20 // bytes
)

// errNotFound means that an object does not exist. errConflict means that it exists already, or has changed since
// it was read.
var (
	errNotFound = errors.New("not found")
	errConflict = errors.New("conflict")
)

// kubeClient calls the API server for one namespace.
type kubeClient struct {
	URL, Namespace string
	HTTP           *http.Client
	// TokenFile is read for every call, because the kubelet replaces the token.
	TokenFile string
}

// newInClusterClient returns a kubeClient that uses the pod's service account.
func newInClusterClient(namespace string) (*kubeClient, error) {
	host := os.Getenv("KUBERNETES_SERVICE_HOST")
	port := os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("this command runs only in a Kubernetes pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	roots, err := textfile.LoadRoots(serviceAccountDir + "/ca.crt")
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA of the Kubernetes API: %w", err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	return &kubeClient{
		URL: "https://" + net.JoinHostPort(host, port), Namespace: namespace,
		HTTP: &http.Client{Transport: transport, Timeout: apiCallTimeout}, TokenFile: serviceAccountDir + "/token",
	}, nil
}

// getObject returns the named object.
func getObject[T kubeObject](ctx context.Context, c *kubeClient, name string) (object T, err error) {
	err = c.call(ctx, http.MethodGet, object.collectionPath(c.Namespace)+"/"+name, nil, &object)
	return object, err
}

// findObject is like getObject, but returns nil if the object does not exist.
func findObject[T kubeObject](ctx context.Context, c *kubeClient, name string) (*T, error) {
	object, err := getObject[T](ctx, c, name)
	if errors.Is(err, errNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &object, nil
}

// Create creates an object unless one with its name exists.
func (c *kubeClient) Create(ctx context.Context, object kubeObject) error {
	if err := c.call(ctx, http.MethodPost, object.collectionPath(c.Namespace), object, nil); !errors.Is(err, errConflict) {
		return err
	}
	return nil
}

// Patch merges the fields that are set in change into the object of that name (RFC 7386). A nil value in a kubeSecret
// deletes its key. If change has a resource version, the object must still have that version.
func (c *kubeClient) Patch(ctx context.Context, change kubeObject) error {
	return c.call(ctx, http.MethodPatch, change.collectionPath(c.Namespace)+"/"+change.name(), change, nil)
}

// Pods returns the pods that match a label selector.
func (c *kubeClient) Pods(ctx context.Context, selector string) ([]kubePod, error) {
	var list struct {
		Items []kubePod `json:"Items"`
	}
	err := c.call(ctx, http.MethodGet, kubePod{}.collectionPath(c.Namespace)+"?labelSelector="+url.QueryEscape(selector), nil, &list)
	return list.Items, err
}

// DeletePod deletes a pod unless it has changed since it was read.
func (c *kubeClient) DeletePod(ctx context.Context, p kubePod) error {
	options := map[string]ObjectMeta{"preconditions": {ResourceVersion: p.ResourceVersion}}
	return c.call(ctx, http.MethodDelete, p.collectionPath(c.Namespace)+"/"+p.Name, options, nil)
}

// call sends one request. in and out are JSON values or nil.
func (c *kubeClient) call(ctx context.Context, method, path string, in, out any) error {
	req, err := c.newRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return fmt.Errorf("cannot reach the Kubernetes API; check that no NetworkPolicy blocks it: %w", err)
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	switch {
	case resp.StatusCode == http.StatusNotFound:
		err = errNotFound
	case resp.StatusCode == http.StatusConflict:
		err = errConflict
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
func (c *kubeClient) newRequest(ctx context.Context, method, path string, in any) (req *http.Request, err error) {
	var body []byte
	if in != nil {
		body, err = json.Marshal(in)
		if err != nil {
			return nil, err
		}
	}
	token, err := os.ReadFile(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the service account's token: %w", err)
	}
	req, err = http.NewRequestWithContext(ctx, method, c.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return req, nil
}
