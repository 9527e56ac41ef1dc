// Package preview computes the impact preview of a configuration: it replays recorded mail through the current and
// the proposed one and reports the differences. Mail whose recorded result it cannot reproduce is reported as
// unknown. It stores and sends nothing. Each Replay uses its own pipeline of three goroutines.
//
// The same replay tells whether a configuration on trial has caused a failure.
//
// Summarize condenses a preview into the few lines that "quorumta apply" prints. Its statement that no mail would
// change covers only the mail and the settings that the preview has evaluated.
package preview
