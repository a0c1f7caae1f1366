package main

import (
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

func isCompacted(failure string) bool {
	return strings.Contains(failure, rpctypes.ErrCompacted.Error())
}

// checkRefusals requires a cause for each refusal of a revision, and for each event without its previous value. etcd's
// validators accept all of those, so a server that refused every old revision would pass them.
func checkRefusals(reports []report.ClientReport) error {
	var compactions, answered []*call
	for one := range callsOf(reports) {
		if one.request.Type == model.Compact {
			compactions = append(compactions, one)
		} else if !one.isUnanswered() {
			answered = append(answered, one)
		}
	}
	mayBeCompacted := func(revision, time int64) bool {
		for _, one := range compactions {
			if one.request.Compact.Revision > revision && one.Call < time {
				return true
			}
		}
		return false
	}
	for one := range callsOf(reports) {
		if one.request.Type != model.Range {
			continue
		}
		revision := one.request.Range.Revision
		if isCompacted(one.response.Error) && !mayBeCompacted(revision, one.Return) {
			return fmt.Errorf("a read of revision %d was refused as compacted, before any such compaction", revision)
		}
		if !strings.Contains(one.response.Error, rpctypes.ErrFutureRev.Error()) {
			continue
		}
		for _, earlier := range answered {
			if earlier.Return < one.Call && earlier.response.Revision >= revision {
				return fmt.Errorf("a read of revision %d was refused as future, after a response with it", revision)
			}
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
