package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
)

// fields is an API object, or a part of one, that the test writes.
type fields = map[string]any

// apiClient calls the API server as a cluster administrator.
type apiClient struct {
	http  *http.Client
	token string
}

// apiError is a response with an error status.
type apiError struct {
	status int
	body   string
}

func (e *apiError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && e.status == status
}

func (a *apiClient) open(ctx context.Context, method, path string, body fields) (io.ReadCloser, error) {
	var data []byte
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+apiAddress+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s %s: %w", method, path, &apiError{resp.StatusCode, string(text)})
	}
	return resp.Body, nil
}

// call sends a request and discards the response.
func (a *apiClient) call(ctx context.Context, method, path string, body fields) error {
	resp, err := a.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Close()
	_, err = io.Copy(io.Discard, resp)
	return err
}

// fetch sends a request and decodes the response.
func fetch[T any](ctx context.Context, a *apiClient, method, path string, body fields) (T, error) {
	var result T
	resp, err := a.open(ctx, method, path, body)
	if err != nil {
		return result, err
	}
	defer resp.Close()
	data, err := io.ReadAll(resp)
	if err == nil {
		err = json.Unmarshal(data, &result)
	}
	return result, err
}

func objectPath(namespace, resource, name string) string {
	return "/api/v1/namespaces/" + namespace + "/" + resource + "/" + name
}

// cache mirrors all objects of one resource.
type cache[T any] struct {
	mu      sync.Mutex
	objects map[string]T // by NAMESPACE/NAME
}

// watch returns a cache that follows a resource until the test ends.
func watch[T any](c *cluster, path string) *cache[T] {
	result := &cache[T]{objects: map[string]T{}}
	stream, err := c.api.open(c.t.Context(), http.MethodGet, path+"?watch=true&resourceVersion=0&timeoutSeconds=86400", nil)
	must(c.t, err)
	c.tasks.Go(func() {
		defer stream.Close()
		reportUnlessDone(c.t, "watch "+path, result.follow(json.NewDecoder(stream)))
	})
	return result
}

func (c *cache[T]) follow(events *json.Decoder) error {
	for {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		if err := events.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return errors.New(string(event.Object))
		}
		var header struct{ Metadata metadata }
		var object T
		if err := errors.Join(json.Unmarshal(event.Object, &header), json.Unmarshal(event.Object, &object)); err != nil {
			return err
		}
		key := header.Metadata.Namespace + "/" + header.Metadata.Name
		c.mu.Lock()
		c.objects[key] = object
		if event.Type == "DELETED" {
			delete(c.objects, key)
		}
		c.mu.Unlock()
	}
}

func (c *cache[T]) get(namespace, name string) (T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	object, ok := c.objects[namespace+"/"+name]
	return object, ok
}

func (c *cache[T]) list() []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.objects))
}

// reportUnlessDone fails the test because of an error in the background, unless the test is ending.
func reportUnlessDone(t *testing.T, what string, err error) {
	if err != nil && t.Context().Err() == nil {
		t.Errorf("%s: %v", what, err)
	}
}
