package sendapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"golang.org/x/sync/semaphore"

	"quorumta/admin/api"
	"quorumta/queue/content"
)

const (
	// memoryBudget is the total size of the large requests held in memory. Processing a message takes about
	// three times the size of its request.
	memoryBudget = 64 << 20
	// smallRequestBytes is the size up to which a request needs no reservation. It is also the limit for requests
	// that carry no message.
	smallRequestBytes = 64 << 10
	// maxCompressionRatio is the maximum expansion of a compressed request (RFC 1951).
	maxCompressionRatio = 1032
	// reserveTimeout is how long a request waits for memory.
	reserveTimeout = 10 * time.Second
	// maxSpooledRequests limits an application's spool usage, in multiples of the maximum request size.
	maxSpooledRequests = 16
)

// admission limits the memory used by large requests. A request is spooled first and gets memory only once it
// is complete, so a client that announces a large body and stalls reserves none.
type admission struct {
	spool *content.SpoolPool
	// totalMemory limits the total bytes in memory. maxRequestBytes is the maximum request size.
	totalMemory     *semaphore.Weighted
	maxRequestBytes int64

	mu   sync.Mutex // guards apps
	apps map[string]*appQuota
}

// appQuota holds one application's quotas.
type appQuota struct {
	refCount int
	// memory is normally half of the total, so that one application cannot starve the others. disk limits its
	// spooled bytes.
	memory, disk *semaphore.Weighted
}

// newAdmission returns an admission that spools to dir and accepts requests of up to maxRequestBytes bytes.
func newAdmission(dir string, maxRequest int64) *admission {
	return &admission{
		spool: content.NewSpoolPool(dir), totalMemory: semaphore.NewWeighted(max(memoryBudget, maxRequest)),
		maxRequestBytes: maxRequest, apps: map[string]*appQuota{},
	}
}

// acquireQuota returns an application's quotas, which remain valid until cleanup is called.
func (a *admission) acquireQuota(application string) (s *appQuota, cleanup func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s = a.apps[application]
	if s == nil {
		s = &appQuota{
			memory: semaphore.NewWeighted(max(memoryBudget/2, a.maxRequestBytes)), disk: semaphore.NewWeighted(maxSpooledRequests * a.maxRequestBytes),
		}
		a.apps[application] = s
	}
	s.refCount++
	return s, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		s.refCount--
		if s.refCount == 0 {
			delete(a.apps, application)
		}
	}
}

// errBusy tells an application to retry later.
var errBusy = errors.New("too many large requests are in progress; try again later")

// admit spools the body of a large send request and waits for memory for it. The caller must call cleanup to
// release the resources, even after an error.
func (a *admission) admit(r *http.Request, application string) (cleanup func(), err error) {
	var undo []func()
	cleanup = func() {
		for _, f := range undo {
			defer f()
		}
	}
	if !isSendPath(r.URL.Path) || (r.ContentLength >= 0 && r.ContentLength <= smallRequestBytes && !isCompressed(r)) {
		return cleanup, nil
	}
	s, releaseApp := a.acquireQuota(application)
	undo = append(undo, releaseApp)
	body := a.spool.Create()
	undo = append(undo, func() { _ = body.Close() }) // the content is no longer needed
	size, err := a.spoolBody(r.Body, s, body)
	undo = append(undo, func() { s.disk.Release(size) })
	if err != nil {
		return cleanup, err
	}
	r.Body = io.NopCloser(body.Reader())
	r.ContentLength = size
	release, err := a.reserve(r.Context(), application, a.reservation(r))
	if err == nil {
		undo = append(undo, release)
	}
	return cleanup, err
}

// reservation returns the memory that admit reserves for a request, in bytes.
func (a *admission) reservation(r *http.Request) int64 {
	size := r.ContentLength
	if isCompressed(r) {
		size = min(size*maxCompressionRatio, a.maxRequestBytes)
	}
	if size <= smallRequestBytes {
		return 0
	}
	return size
}

// reserve waits until the application can use size more bytes of memory.
func (a *admission) reserve(ctx context.Context, application string, size int64) (release func(), err error) {
	if size <= 0 {
		return func() {}, nil
	}
	s, cleanup := a.acquireQuota(application)
	ctx, cancel := context.WithTimeout(ctx, reserveTimeout)
	defer cancel()
	if s.memory.Acquire(ctx, size) == nil {
		if a.totalMemory.Acquire(ctx, size) == nil {
			return func() { a.totalMemory.Release(size); s.memory.Release(size); cleanup() }, nil
		}
		s.memory.Release(size)
	}
	cleanup()
	return nil, api.NewError(connect.CodeResourceExhausted, errBusy)
}

// isCompressed reports whether the request has a Content-Encoding other than identity.
func isCompressed(r *http.Request) bool {
	encoding := r.Header.Get("Content-Encoding")
	return encoding != "" && encoding != "identity"
}

// spoolBody copies a request body to the spool. It returns the bytes charged to the application's disk quota,
// even on error.
func (a *admission) spoolBody(from io.Reader, s *appQuota, to *content.SpoolFile) (size int64, err error) {
	for part, n := make([]byte, smallRequestBytes), 0; ; {
		var k int
		k, err = from.Read(part[n:])
		n += k
		if err == nil && n < len(part) {
			continue
		}
		if size+int64(n) > a.maxRequestBytes {
			return size, invalidArgumentf("the request is too large; the limit is %d bytes", a.maxRequestBytes)
		}
		if !s.disk.TryAcquire(int64(n)) {
			return size, api.NewError(connect.CodeResourceExhausted, errBusy)
		}
		size += int64(n)
		if err := to.Add(part[:n]); err != nil {
			return size, err
		}
		if errors.Is(err, io.EOF) {
			return size, nil
		}
		if err != nil {
			return size, api.NewError(connect.CodeCanceled, err)
		}
		n = 0
		if !to.IsOnDisk() { // the spool has retained the buffer
			part = make([]byte, smallRequestBytes)
		}
	}
}

// detachBody takes the body of a large, plain JSON request that admit has spooled, and leaves an empty object in its
// place. Connect would read it into a growing buffer, which takes up to four times its size. detachBody returns nil for
// other requests.
func detachBody(r *http.Request) *io.LimitedReader {
	isJSON := strings.HasPrefix(strings.ToLower(r.Header.Get("Content-Type")), "application/json")
	if !isSendPath(r.URL.Path) || !isJSON || isCompressed(r) || r.ContentLength <= smallRequestBytes {
		return nil
	}
	body := &io.LimitedReader{R: r.Body, N: r.ContentLength}
	r.Body = io.NopCloser(strings.NewReader("{}"))
	return body
}

// readDetached decodes a body that detachBody has returned, unless it is nil.
func (r *request[Q]) readDetached(body *io.LimitedReader) {
	if body == nil {
		return
	}
	text := make([]byte, body.N)
	if _, err := io.ReadFull(body, text); err != nil {
		r.err = fmt.Errorf("cannot read the spooled request: %w", err)
		return
	}
	r.ReadJSON(text)
}
