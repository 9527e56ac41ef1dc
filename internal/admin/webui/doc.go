// Package webui shows people what the relay does, in a browser: is mail all right, what became
// of a message, what is wrong at a site, may a node be stopped. Every node serves it, from the
// program alone.
//
// It asks the admin API in its own process, as the person who reads: rights, the log and the
// record are the API's. Pages are complete without script. What strangers wrote stays text:
// package tell keeps it apart, package look escapes it.
package webui
