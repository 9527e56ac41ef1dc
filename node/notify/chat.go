package notify

import (
	"slices"
	"strings"
)

const (
	// maxChatAlerts keeps a message below the 28 KB that Teams accepts.
	maxChatAlerts = 8
	// maxSlackBytes is the limit for the text of a section.
	maxSlackBytes = 3000
	// maxSlackTotalBytes limits the text of all sections. Slack is reported to reject blocks of about 13,000
	// characters in total.
	maxSlackTotalBytes = 10_000
)

// slackEscaper escapes the characters with which Slack marks mentions and links.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slackMessage is the body for a Slack incoming webhook. Text appears only in push notifications.
type slackMessage struct {
	Text        string       `json:"text"`
	Markdown    bool         `json:"mrkdwn"`
	UnfurlLinks bool         `json:"unfurl_links"`
	UnfurlMedia bool         `json:"unfurl_media"`
	Blocks      []slackBlock `json:"blocks"`
}

type slackBlock struct {
	Type string    `json:"type"`
	Text slackText `json:"text"`
}

type slackText struct {
	Type  string `json:"type"`
	Text  string `json:"text"`
	Emoji bool   `json:"emoji"`
}

// newSlackMessage returns m with one section of plain text for each alert.
func newSlackMessage(m *notification) slackMessage {
	message := slackMessage{Text: slackEscaper.Replace(m.Title)}
	var texts []string
	for _, lines := range m.paragraphs(maxChatAlerts) {
		texts = append(texts, slackEscaper.Replace(strings.Join(lines, "\n")))
	}
	limit := slackSectionLimit(texts)
	for _, text := range texts {
		message.Blocks = append(message.Blocks, slackBlock{Type: "section", Text: slackText{Type: "plain_text", Text: truncate(text, limit)}})
	}
	return message
}

// slackSectionLimit returns the length to which the longest texts must be cut, so that all fit in one message.
func slackSectionLimit(texts []string) int {
	remainingBytes := maxSlackTotalBytes
	for i, text := range slices.SortedFunc(slices.Values(texts), func(a, b string) int { return len(a) - len(b) }) {
		if share := remainingBytes / (len(texts) - i); len(text) > share {
			return min(share, maxSlackBytes)
		}
		remainingBytes -= len(text)
	}
	return maxSlackBytes
}

// teamsMessage is the body for a Teams workflow, with one Adaptive Card.
type teamsMessage struct {
	Type        string            `json:"type"`
	Attachments []teamsAttachment `json:"attachments"`
}

type teamsAttachment struct {
	ContentType string       `json:"contentType"`
	Content     adaptiveCard `json:"content"`
}

type adaptiveCard struct {
	Schema  string          `json:"$schema"`
	Type    string          `json:"type"`
	Version string          `json:"version"`
	Body    []richTextBlock `json:"body"`
}

type richTextBlock struct {
	Type    string    `json:"type"`
	Spacing string    `json:"spacing"`
	Inlines []textRun `json:"inlines"`
}

type textRun struct {
	Type   string `json:"type"`
	Text   string `json:"text"`
	Weight string `json:"weight,omitempty"`
}

// newTeamsMessage returns m with one TextRun for each line. Unlike a TextBlock, a TextRun is not read as Markdown.
func newTeamsMessage(m *notification) teamsMessage {
	card := adaptiveCard{Schema: "http://adaptivecards.io/schemas/adaptive-card.json", Type: "AdaptiveCard", Version: "1.2"}
	for _, lines := range m.paragraphs(maxChatAlerts) {
		for i, line := range lines {
			block := richTextBlock{Type: "RichTextBlock", Spacing: "none", Inlines: []textRun{{Type: "TextRun", Text: line}}}
			if i == 0 {
				block.Spacing = "medium"
				block.Inlines[0].Weight = "bolder"
			}
			card.Body = append(card.Body, block)
		}
	}
	return teamsMessage{Type: "message", Attachments: []teamsAttachment{{ContentType: "application/vnd.microsoft.card.adaptive", Content: card}}}
}
