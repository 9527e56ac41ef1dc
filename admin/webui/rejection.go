package webui

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// rejectionPage shows one rejection or discard like a message.
func (s *Server) rejectionPage(v *pageRequest) (page, error) {
	kind := v.PathValue("kind")
	node := v.PathValue("node")
	cursor := v.PathValue("cursor")
	notFound := problemPage(http.StatusNotFound, "Record not found", "It may be older than the retention period, keep.refused.")
	if n, err := strconv.ParseInt(cursor, 10, 64); err != nil || n <= 0 || (kind != "refused" && kind != "discarded") {
		return notFound, nil
	}
	found, err := v.api.Call(v.Context(), api.ProcRejectionSearch, api.SearchRequest{Query: "is:" + kind, Cursor: cursor, Limit: 1})
	if err != nil {
		return page{}, err
	}
	all := found.All()
	i := slices.IndexFunc(all, func(r api.Rejection) bool { return r.Node == node && r.Cursor == cursor })
	switch {
	case i < 0 && len(found.Missing) > 0:
		return problemPage(http.StatusServiceUnavailable, "The record cannot be read", toSentence(strings.Join(found.Missing, "; "))), nil
	case i < 0:
		return notFound, nil
	}
	main := struct {
		presenter.Message
		Actions []presenter.Button
	}{Message: presenter.NewRejectionPage(v.clock, &all[i])}
	return page{name: "message", title: presenter.RevealHidden(main.Headline.String()), navEntry: "Messages", data: main}, nil
}
