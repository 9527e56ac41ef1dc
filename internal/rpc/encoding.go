package rpc

import "encoding/json"

// Raw is a request or response that has its own encoding, such as message content. It is sent unchanged.
type Raw []byte

// encodeRequest returns the wire form of a request.
func encodeRequest(request any) ([]byte, error) {
	if raw, ok := request.(Raw); ok {
		return raw, nil
	}
	return json.Marshal(request)
}

// decodeRequest stores body in the value that request points to. An empty body leaves the value unchanged.
func decodeRequest(body []byte, request any) error {
	if raw, ok := request.(*Raw); ok {
		*raw = body
		return nil
	}
	if len(body) == 0 {
		return nil
	}
	return json.Unmarshal(body, request)
}

// encodeResponse returns the wire form of a response. Very large JSON is compressed.
func encodeResponse(response any) ([]byte, error) {
	if raw, ok := response.(Raw); ok {
		return raw, nil
	}
	body, err := json.Marshal(response)
	if err != nil || len(body) <= maxUncompressed {
		return body, err
	}
	return compress(body)
}

// decodeResponse stores body in the value that response points to.
func decodeResponse(body []byte, response any) error {
	if raw, ok := response.(*Raw); ok {
		*raw = body
		return nil
	}
	body, err := decompress(body)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}
