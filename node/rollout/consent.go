package rollout

import (
	"context"
	"errors"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
)

// review decides which questions a push raises. All commands and the web UI get them from here.
type review struct {
	r *Manager
	// h is the history on which the push q builds. node and shared are the parts of the configuration that it asks for.
	h            *history
	q            *api.PushRequest
	node, shared config.Part
}

// undoesLatestChange reports whether q is a rollback to the predecessor of the newest configuration, and that one is not
// itself a rollback. The cluster ran it until the latest change, and nothing may delay that repair.
func (h *history) undoesLatestChange(q *api.PushRequest) bool {
	n := len(h.configs)
	return n > 1 && q.Number == h.configs[n-2].Number && api.RolledBackBy(h.newest.By) == ""
}

// addQuestions adds the preview, and the questions that the request leaves open, to out, the result of validation.
func (v *review) addQuestions(ctx context.Context, out *api.PushResponse) {
	if v.h.undoesLatestChange(v.q) {
		return
	}
	impact := v.preview(ctx)
	questions := slices.Concat(impact.Questions(), v.liftedRestrictions(ctx), v.overwrittenChanges(ctx))
	questions = slices.DeleteFunc(questions, func(x api.Question) bool { return v.q.Accepts(x.Name) })
	if v.q.PreviewMS == 0 { // the client asks no questions, and must still see the refusal
		v.addObjections(out, questions)
		return
	}
	out.Questions = questions
	if len(questions) > 0 || !slices.ContainsFunc(out.Nodes, func(n api.NodePushResult) bool { return n.Invalid }) {
		out.Preview = impact
	}
}

// preview replays the latest mail. It returns nil if the request wants no preview, or if the settings are unchanged.
func (v *review) preview(ctx context.Context) *api.Impact {
	if v.q.PreviewMS == 0 {
		return nil
	}
	text := string(v.shared.Text)
	if v.q.FromNodeDirectory && v.q.Interactive && !v.q.Partial { // the node will also load its own settings
		text += string(v.node.Text)
	}
	response, err := v.r.o.Impact(ctx, api.ImpactRequest{Text: text, TimeLimitMS: v.q.PreviewMS})
	if err != nil {
		return api.UnknownImpact(err, errors.Is(err, api.ErrImpactTimeout))
	}
	return response.Impact
}

// addObjections adds questions that concern the whole cluster to this node's result.
func (v *review) addObjections(out *api.PushResponse, questions []api.Question) {
	if len(out.Nodes) > 0 {
		self := slices.IndexFunc(out.Nodes, func(n api.NodePushResult) bool { return n.Name == v.r.o.Node.Name() })
		addObjections(&out.Nodes[max(self, 0)], questions, v.q)
	}
}

// addObjections adds the questions of safety checks to a node's result, which becomes invalid unless q answers them all.
// They replace the warnings that say the same.
func addObjections(n *api.NodePushResult, questions []api.Question, q *api.PushRequest) {
	listed := map[api.QuestionName]int{}
	for _, x := range questions {
		listed[x.Name]++
		if listed[x.Name] > maxMissingLines {
			continue
		}
		n.Output = slices.DeleteFunc(n.Output, func(warning string) bool { return strings.HasSuffix(warning, ": "+x.Text) })
		if !q.Accepts(x.Name) {
			n.Invalid = true
			x.Text += "; to proceed anyway, " + api.ConsentAdvice(x.Name)
		}
		n.Output = append(n.Output, x.Text)
	}
}
