package reload

import "slices"

// failedExamples returns the failures of the examples of an outcome, if the review is to judge them.
func (r *review) failedExamples(o *buildResult) []string {
	if o.file == nil || len(o.Fatal) > 0 || !r.judgesExamples() {
		return nil
	}
	if !o.ranExamples {
		o.exampleFailures = r.validator.o.Examples(o.file)
		o.ranExamples = true
	}
	return o.exampleFailures
}

// judgesExamples reports whether a change that breaks an example is refused. A start and a deployment have no way to use
// force. A pushed version may be a rollback, so it is judged only if it would load an edit that has been rejected.
func (r *review) judgesExamples() bool {
	switch {
	case r.validator.o.Examples == nil, r.trigger == triggerStart, r.trigger == TriggerForce, r.settings.externallyManaged:
		return false
	case r.trigger == TriggerPush:
		return r.changesRejectedFile()
	}
	return len(r.changed) > 0 || r.settings.digest != r.previous.Settings
}

// changesRejectedFile reports whether one of the changed files is still as it was when it was rejected.
func (r *review) changesRejectedFile() bool {
	for _, paths := range r.changed {
		if slices.ContainsFunc(paths, func(path string) bool { return r.previous.Rejected[path].Stamp == r.stamps[path] }) {
			return true
		}
	}
	return false
}
