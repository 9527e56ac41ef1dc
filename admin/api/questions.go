package api

import (
	"slices"
	"strings"
)

// QuestionName identifies a reason why a valid change of the configuration needs consent.
type QuestionName string

// The questions about the effects of a change. They are listed in PushResponse.Questions, and a user interface asks them.
const (
	QuestionLoseMail          QuestionName = "lose-mail"
	QuestionRejectApplication QuestionName = "reject-application"
	QuestionLiftRestrictions  QuestionName = "lift-restrictions"
	QuestionOverwrite         QuestionName = "overwrite"
	QuestionNoPreview         QuestionName = "no-preview"
)

// The questions of the safety checks, which usually mean a mistake. They make a node's result invalid.
const (
	QuestionRestoreCredentials QuestionName = "restore-credentials"
	QuestionStaleDirectory     QuestionName = "stale-directory"
	QuestionUnconfirmed        QuestionName = "unconfirmed-version"
	QuestionStopAllMail        QuestionName = "stop-all-mail"
	QuestionOpenRelay          QuestionName = "open-relay"
	QuestionDefect             QuestionName = "defect"
	QuestionDamageTable        QuestionName = "damage-table"
	QuestionRemoveKey          QuestionName = "remove-signing-key"
	QuestionListeners          QuestionName = "listeners"
	QuestionReplaceShared      QuestionName = "replace-shared"
	QuestionMissingFile        QuestionName = "missing-file"
)

// SafetyChecks returns the names of the questions of the safety checks.
func SafetyChecks() []QuestionName {
	return []QuestionName{
		QuestionRestoreCredentials, QuestionStaleDirectory, QuestionUnconfirmed, QuestionStopAllMail, QuestionOpenRelay, QuestionDefect,
		QuestionDamageTable, QuestionRemoveKey, QuestionListeners, QuestionReplaceShared, QuestionMissingFile,
	}
}

// QuestionNames returns the names of all questions.
func QuestionNames() []QuestionName {
	effects := []QuestionName{QuestionLoseMail, QuestionRejectApplication, QuestionLiftRestrictions, QuestionOverwrite, QuestionNoPreview}
	return append(effects, SafetyChecks()...)
}

// Question is a reason why a change needs consent.
type Question struct {
	// Name is "" if only force can answer it.
	Name QuestionName `json:"name"`
	// Text states the reason as a clause.
	Text string `json:"text"`
}

// NewQuestions returns a question with this name for each text.
func NewQuestions(name QuestionName, texts ...string) (questions []Question) {
	for _, text := range texts {
		questions = append(questions, Question{name, text})
	}
	return questions
}

// ConsentAdvice says which flags answer the named questions.
func ConsentAdvice(names ...QuestionName) string {
	if slices.Contains(names, "") {
		return "use --force"
	}
	var flags []string
	for _, name := range names {
		flags = append(flags, "--accept "+string(name))
	}
	return "use " + strings.Join(flags, " ") + " or --force"
}

// Accepts reports whether the request answers a question.
func (q *PushRequest) Accepts(name QuestionName) bool {
	return q.Force || (name != "" && slices.Contains(q.Accept, name))
}

// HasObjections reports whether an error or a safety check keeps the configuration of the request q from being stored.
func (r *PushResponse) HasObjections(q *PushRequest) bool {
	return slices.ContainsFunc(r.Nodes, func(n NodePushResult) bool {
		return n.Invalid || (n.StopsMail != "" && !q.Accepts(QuestionStopAllMail))
	})
}

// Questions returns the questions that the preview raises. s may be nil.
func (s *Impact) Questions() (questions []Question) {
	if s == nil {
		return nil
	}
	if len(s.Losses) > 0 {
		questions = append(questions, Question{QuestionLoseMail, "some of your recent mail would have been lost, misdirected or exposed"})
	}
	if len(s.RejectedApplications) > 0 {
		questions = append(questions, Question{QuestionRejectApplication,
			"most of the recent mail of these applications would have been rejected: " + strings.Join(s.RejectedApplications, ", ")})
	}
	if s.Unfinished {
		questions = append(questions, Question{QuestionNoPreview, "the preview has not finished, so it is unknown whether mail would be lost"})
	}
	return questions
}

// UnknownImpact returns the summary of a preview that has failed. unfinished is as in Impact.
func UnknownImpact(err error, unfinished bool) *Impact {
	return &Impact{Lines: []string{"the effect on recent mail is unknown: " + err.Error()}, Unfinished: unfinished}
}
