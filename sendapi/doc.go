// Package sendapi implements the HTTP and JSON API through which applications send and track mail. It has its own
// listener. An application authenticates with a key and sees only its own mail.
//
// A MIMEMessage is built from the addresses, bodies and attachments that an application submits. Messages enter the
// queue through an internal SMTP session, so the rules for all other mail apply to them too. Their events are read
// from the shards' history. Suppressions and webhooks are stored in the queue's shared key-value entries. A Server
// is safe for concurrent use.
//
// The types in types.go are the contract. openapi.json is generated from them, including their comments:
//
//	go test ./sendapi -run OpenAPI -update
package sendapi
