package main

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// The model records the refusal of a compaction without the prefix "etcdserver: ".
func isCompacted(failure string) bool {
	return strings.Contains(failure, "mvcc: required revision has been compacted")
}

func isFuture(failure string) bool {
	return strings.Contains(failure, "mvcc: required revision is a future revision")
}

// checkRefusals requires a cause for each refusal of a revision, and for each event without its previous value. etcd's
// validators accept all of those, so a server that refused every old revision would pass them.
func checkRefusals(reports []report.ClientReport) error {
	calls, responses := slices.Collect(callsOf(reports)), watchResponsesOf(reports)
	// A compaction that was refused has had no effect.
	compactions := slices.DeleteFunc(slices.Clone(calls), func(one *call) bool {
		return one.request.Type != model.Compact || one.response.ClientError != ""
	})
	mayBeCompacted := func(revision, time int64) bool {
		return slices.ContainsFunc(compactions, func(one *call) bool {
			return one.request.Compact.Revision > revision && one.Call < time
		})
	}
	wasSeen := func(revision, time int64) bool {
		return slices.ContainsFunc(calls, func(one *call) bool {
			return one.Return < time && one.response.Revision >= revision
		}) || slices.ContainsFunc(responses, func(one model.WatchResponse) bool {
			return one.Time.Nanoseconds() < time && lastRevisionOf(one) >= revision
		})
	}
	for _, one := range calls {
		var what string
		var revision, needed int64
		switch one.request.Type {
		case model.Range:
			what, revision, needed = "read", one.request.Range.Revision, one.request.Range.Revision
		case model.Compact: // it is also refused at the very revision of an earlier one
			what, revision, needed = "compaction", one.request.Compact.Revision, one.request.Compact.Revision-1
		default:
			continue
		}
		if isCompacted(one.failure()) && !mayBeCompacted(needed, one.Return) {
			return fmt.Errorf("a %s of revision %d was refused as compacted, before any such compaction", what,
				revision)
		}
		if isFuture(one.failure()) && wasSeen(revision, one.Call) {
			return fmt.Errorf("a %s of revision %d was refused as future, after a response with it", what, revision)
		}
	}
	for _, watch := range watchesOf(reports) {
		next := watch.Request.Revision
		for _, response := range watch.Responses {
			time := response.Time.Nanoseconds()
			for _, event := range response.Events {
				next = event.Revision + 1
				if watch.Request.WithPrevKV && !event.IsCreate && event.PrevValue == nil &&
					!mayBeCompacted(event.Revision-1, time) {
					return fmt.Errorf("the event of revision %d lacks its previous value", event.Revision)
				}
			}
			// The generators also ask for negative revisions, which etcd refuses as compacted.
			if isCompacted(response.Error) && next >= 0 && !mayBeCompacted(next, time) {
				return fmt.Errorf("a watch at revision %d was canceled as compacted, before any such compaction", next)
			}
		}
	}
	return nil
}
