// Package webui serves the web UI, which shows the state of the queue, messages, destinations and cluster, and lets
// operators act on them. Every node serves it from assets embedded in the binary.
//
// It calls the admin API in process on behalf of the logged-in user, so the API's permissions, logging and audit log
// apply. Pages work without JavaScript. Untrusted text is never treated as markup: package presenter keeps it
// separate, and the templates (templates.go) escape it.
//
// Requests are handled concurrently. Cached results are shared between users who see the same mail, and must not be
// modified.
package webui
