package main

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// rebuildRequests returns the requests that have changed the store, in their order, after all leases' grants. etcd's
// own tests read them from its WAL. Here they come from the clients' history, which needs no file format: a revision
// is that of an acknowledged transaction, or else its events name a request. An error means that no request explains
// a revision.
func rebuildRequests(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	r := rebuilder{acknowledged: map[int64]*call{}, events: map[int64][]model.Event{}, seenAt: map[int64]int64{},
		keys: map[string]keyState{}, lastUse: map[int64]int64{}}
	requests := r.readCalls(reports)
	r.readEvents(reports)
	for revision := r.last - 1; revision >= 2; revision-- {
		r.see(revision, r.timeOf(revision+1))
	}
	// The puts come first, since a lease that a later put uses has not been revoked yet.
	puts := map[int64]*call{}
	for revision := int64(2); revision <= r.last; revision++ {
		if puts[revision] = r.acknowledged[revision]; puts[revision] == nil {
			puts[revision] = r.findPut(r.events[revision])
		}
		if found := puts[revision]; found != nil {
			for _, operation := range found.request.Txn.AllOperations() {
				r.lastUse[operation.Put.LeaseID] = revision
			}
		}
	}
	for revision := int64(2); revision <= r.last; revision++ {
		found := puts[revision]
		if found == nil {
			found = r.findDeletion(revision)
		}
		if found == nil && len(r.events[revision]) == 0 {
			return nil, fmt.Errorf("no request explains revision %d, %s", revision, noEvents)
		}
		if found == nil {
			return nil, fmt.Errorf("no request explains revision %d, whose events are %v", revision, r.events[revision])
		}
		r.apply(found.request, revision)
		requests = append(requests, found.request)
	}
	return requests, nil
}

const noEvents = "of which no watch has an event"

type keyState struct{ modRevision, lease int64 }

type rebuilder struct {
	acknowledged map[int64]*call         // the transactions that have changed something, by revision
	unanswered   []*call                 // the transactions that explain no revision yet
	revocations  []*call                 // answered or not
	events       map[int64][]model.Event // by revision
	seenAt       map[int64]int64         // when a client first knew of a revision
	last         int64

	keys    map[string]keyState // before the revision that is being explained
	lastUse map[int64]int64     // by lease, the revision of its last put
}

func (r *rebuilder) timeOf(revision int64) int64 {
	if time, ok := r.seenAt[revision]; ok {
		return time
	}
	return math.MaxInt64
}

func (r *rebuilder) see(revision, time int64) {
	r.seenAt[revision], r.last = min(time, r.timeOf(revision)), max(r.last, revision)
}

// readCalls returns the grants.
func (r *rebuilder) readCalls(reports []report.ClientReport) (grants []model.EtcdRequest) {
	for one := range callsOf(reports) {
		r.see(one.response.Revision, one.Return)
		switch kind := one.request.Type; {
		case kind == model.LeaseRevoke:
			r.revocations = append(r.revocations, one)
		case kind == model.LeaseGrant && !one.isUnanswered():
			grants = append(grants, one.request)
		case kind == model.Txn && one.isUnanswered():
			r.unanswered = append(r.unanswered, one)
		case kind == model.Txn && hasChanged(one):
			// A second one with this revision is for the check of linearizability to find.
			r.acknowledged[one.response.Revision] = one
		}
	}
	return grants
}

func hasChanged(transaction *call) bool {
	operations := transaction.request.Txn.OperationsOnSuccess
	if transaction.response.Txn.Failure {
		operations = transaction.request.Txn.OperationsOnFailure
	}
	return slices.ContainsFunc(operations, isPut) || slices.ContainsFunc(transaction.response.Txn.Results,
		func(result model.EtcdOperationResult) bool { return result.Deleted > 0 })
}

func isPut(operation model.EtcdOperation) bool { return operation.Type == model.PutOperation }

// readEvents keeps the most events that one response has for a revision, since a watch may cover only some keys.
func (r *rebuilder) readEvents(reports []report.ClientReport) {
	for _, watch := range watchesOf(reports) {
		for _, response := range watch.Responses {
			byRevision := map[int64][]model.Event{}
			for _, event := range response.Events {
				byRevision[event.Revision] = append(byRevision[event.Revision], event.Event)
			}
			for revision, events := range byRevision {
				r.see(revision, response.Time.Nanoseconds())
				if len(events) > len(r.events[revision]) {
					r.events[revision] = events
				}
			}
		}
	}
}

func (r *rebuilder) takeUnanswered(fits func(*call) bool) *call {
	at := slices.IndexFunc(r.unanswered, fits)
	if at < 0 {
		return nil
	}
	found := r.unanswered[at]
	r.unanswered = slices.Delete(r.unanswered, at, at+1)
	return found
}

// findPut relies on each put having a value of its own.
func (r *rebuilder) findPut(events []model.Event) *call {
	return r.takeUnanswered(func(one *call) bool {
		return slices.ContainsFunc(one.request.Txn.AllOperations(), func(operation model.EtcdOperation) bool {
			return isPut(operation) && slices.Contains(events,
				model.Event{Type: model.PutOperation, Key: operation.Put.Key, Value: operation.Put.Value})
		})
	})
}

// findDeletion prefers a revocation. If a plain delete fits too, both lead to the same keys and events.
func (r *rebuilder) findDeletion(revision int64) *call {
	var deleted []string
	for _, event := range r.events[revision] {
		if event.Type != model.DeleteOperation {
			return nil
		}
		deleted = append(deleted, event.Key)
	}
	if slices.Sort(deleted); len(deleted) == 0 {
		return nil
	}
	fits := func(one *call) bool {
		return one.Call < r.timeOf(revision) && slices.Equal(r.deletedBy(one.request), deleted)
	}
	for _, one := range r.revocations {
		if (one.isUnanswered() || one.response.Revision == revision) &&
			r.lastUse[one.request.LeaseRevoke.LeaseID] < revision && fits(one) {
			return one
		}
	}
	return r.takeUnanswered(func(one *call) bool {
		return !slices.ContainsFunc(r.branchOf(one.request.Txn), isPut) && fits(one)
	})
}

// branchOf evaluates conditions on the revision, which are all that the generators' writes have.
func (r *rebuilder) branchOf(transaction *model.TxnRequest) []model.EtcdOperation {
	for _, condition := range transaction.Conditions {
		if r.keys[condition.Key].modRevision != condition.ExpectedRevision {
			return transaction.OperationsOnFailure
		}
	}
	return transaction.OperationsOnSuccess
}

// deletedBy returns the keys, sorted, that the request would delete now.
func (r *rebuilder) deletedBy(request model.EtcdRequest) (deleted []string) {
	for key, state := range r.keys {
		deletes := func(one model.EtcdOperation) bool {
			return one.Type == model.DeleteOperation && one.Delete.Key == key
		}
		if request.Type == model.LeaseRevoke && state.lease == request.LeaseRevoke.LeaseID ||
			request.Type == model.Txn && slices.ContainsFunc(r.branchOf(request.Txn), deletes) {
			deleted = append(deleted, key)
		}
	}
	slices.Sort(deleted)
	return deleted
}

func (r *rebuilder) apply(request model.EtcdRequest, revision int64) {
	var operations []model.EtcdOperation
	if request.Type == model.Txn {
		operations = r.branchOf(request.Txn)
	}
	for _, key := range r.deletedBy(request) {
		delete(r.keys, key)
	}
	for _, operation := range operations {
		if isPut(operation) {
			r.keys[operation.Put.Key] = keyState{revision, operation.Put.LeaseID}
		}
	}
}
