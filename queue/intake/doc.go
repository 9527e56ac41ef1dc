// Package intake accepts messages into the queue. It streams content to a shard as it arrives, and then
// commits the message. If a shard certainly has not accepted the message, it tries another.
//
// A placement is an upload's ID and state on one shard. A part is a piece of content that is too large for one
// log entry. The spool holds the content until it is acknowledged, so that it can be sent to another shard. An
// Intake is safe for concurrent use; an Upload is not.
package intake
