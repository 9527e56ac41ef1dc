package throughput

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
)

// jsonObject is a JSON object in a request.
type jsonObject = map[string]any

// maxBatch is the API's limit on the recipients of a batch, and on the size of a page.
const maxBatch = 1000

// call calls a method of the HTTP API and decodes its response into out.
func (r *featureRelay) call(ctx context.Context, method string, request jsonObject, out any) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+r.apiAddress+"/v1/"+method, bytes.NewReader(text))
	if err != nil {
		return err
	}
	post.Header.Set("Authorization", "Bearer "+r.apiKey)
	post.Header.Set("Content-Type", "application/json")
	response, err := r.apiClient.Do(post)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %.500s", method, response.Status, text)
	}
	return json.Unmarshal(text, out)
}

// newRequest returns a small message for MessageSend.
func (r *featureRelay) newRequest() jsonObject {
	return jsonObject{
		"from": featureSender, "to": r.addresses(1), "subject": r.word(), "text": r.text(smallSize / 2), "headers": jsonObject{"X-Bench-ID": r.benchID()},
	}
}

// sendAll calls MessageSend for n messages from several sessions, and waits for their delivery.
func (r *featureRelay) sendAll(ctx context.Context, n int, build func() jsonObject) error {
	return r.deliver(ctx, n, func() error {
		var group errgroup.Group
		group.SetLimit(featureSessions)
		for range n {
			request := build()
			group.Go(func() error { return r.call(ctx, "MessageSend", request, new(jsonObject)) })
		}
		return group.Wait()
	})
}

// sendSmall returns a step that sends small messages, optionally with an idempotency key and a tag.
func sendSmall(keyed bool) featureStep {
	return func(ctx context.Context, r *featureRelay, n int) error {
		return r.sendAll(ctx, n, func() jsonObject {
			request := r.newRequest()
			if keyed {
				request["key"] = r.benchID()
				request["tags"] = jsonObject{"order": r.word()}
			}
			return request
		})
	}
}

// sendLarge returns a step that sends several messages whose encoded size is about the given kilobytes.
func sendLarge(build func(r *featureRelay, size int) jsonObject) featureStep {
	return func(ctx context.Context, r *featureRelay, size int) error {
		return r.sendAll(ctx, largeMessages, func() jsonObject { return build(r, size*kilobyte) })
	}
}

// withAttachment returns a request with an attachment that takes size bytes in base64.
func withAttachment(r *featureRelay, size int) jsonObject {
	request := r.newRequest()
	request["key"] = r.benchID()
	request["attachments"] = []jsonObject{{"name": "scan.pdf", "data": r.binary(size / 78 * 57)}}
	return request
}

// withText returns a request with a text of size bytes.
func withText(r *featureRelay, size int) jsonObject {
	request := r.newRequest()
	request["text"] = r.text(size)
	return request
}

// asRaw returns a request with a complete message of size bytes.
func asRaw(r *featureRelay, size int) jsonObject {
	return jsonObject{"from": featureSender, "to": r.addresses(1), "raw": []byte(r.message("", size))}
}

// sendBatches returns a step that sends batches with an attachment of the given size, or none for 0.
func sendBatches(attached int) featureStep {
	return func(ctx context.Context, r *featureRelay, n int) error {
		return r.deliver(ctx, n, func() error {
			for addresses := range slices.Chunk(r.addresses(n), maxBatch) {
				if err := r.sendBatch(ctx, addresses, attached); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// sendBatch sends one batch.
func (r *featureRelay) sendBatch(ctx context.Context, addresses []string, attached int) error {
	var recipients []jsonObject
	for _, address := range addresses {
		recipients = append(recipients, jsonObject{"to": address, "values": jsonObject{"name": r.word()}})
	}
	request := r.newRequest()
	delete(request, "to")
	request["key"] = r.benchID()
	request["tags"] = jsonObject{"campaign": r.word()}
	request["subject"] = "For {{name}}"
	request["recipients"] = recipients
	if attached > 0 {
		request["attachments"] = []jsonObject{{"name": "catalog.pdf", "data": r.binary(attached)}}
	}
	for attempt := 1; ; attempt++ {
		var sent struct {
			Results []struct {
				Error json.RawMessage `json:"Error"`
			} `json:"Results"`
		}
		if err := r.call(ctx, "MessageSendBatch", request, &sent); err != nil {
			return err
		}
		var failure error
		for _, result := range sent.Results {
			if result.Error != nil {
				failure = fmt.Errorf("a message of the batch has failed: %s", result.Error)
			}
		}
		if failure == nil || attempt == maxBatchAttempts {
			return failure
		}
		r.o.Logf(failure.Error() + "; repeating the request")
	}
}

// maxBatchAttempts limits the requests for one batch. A change of leadership can make some of its messages fail.
const maxBatchAttempts = 3

// readPages returns a step that follows the cursors of a method to their end. The responses must have at least one
// item for each message.
func readPages(method string, request jsonObject) featureStep {
	return func(ctx context.Context, r *featureRelay, messages int) error {
		items := 0
		for request["cursor"] = ""; ; {
			var page struct {
				Events   []json.RawMessage `json:"Events"`
				Messages []json.RawMessage `json:"Messages"`
				Groups   []struct {
					Messages int `json:"Messages"`
				} `json:"Groups"`
				Cursor string `json:"Cursor"`
			}
			if err := r.call(ctx, method, request, &page); err != nil {
				return err
			}
			items += len(page.Events) + len(page.Messages)
			for _, g := range page.Groups {
				items += g.Messages
			}
			if page.Cursor == "" || (page.Events != nil && len(page.Events) == 0) { // the cursor of events never ends
				break
			}
			request["cursor"] = page.Cursor
		}
		if items < messages {
			return fmt.Errorf("%s has returned %d items for %d messages", method, items, messages)
		}
		return nil
	}
}
