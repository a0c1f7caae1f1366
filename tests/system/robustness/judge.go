package main

import (
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

type outcome string

const (
	passed       outcome = "passed"
	inconclusive outcome = "inconclusive"
	violation    outcome = "VIOLATION"
	brokenOff    outcome = "BROKEN OFF" // a member has ended by itself, or the cluster has not recovered
	notStarted   outcome = "NOT STARTED"
)

// A round with fewer changes says too little.
const leastRevisions = 100

type verdict struct {
	outcome outcome
	detail  string
}

func (v verdict) String() string { return fmt.Sprintf("%s: %s", v.outcome, v.detail) }

// judge leaves the validators' log in the folder, and a picture of a history that is not linearizable.
func judge(reports []report.ClientReport, isUnique bool, patience time.Duration, folder string) verdict {
	persisted, err := rebuildRequests(reports)
	if err != nil {
		return verdict{violation, err.Error()}
	}
	configuration := zap.NewProductionConfig()
	configuration.OutputPaths, configuration.DisableStacktrace = []string{filepath.Join(folder, "validation.log")}, true
	log, err := configuration.Build()
	if err != nil {
		return verdict{inconclusive, err.Error()}
	}
	result := validate.ValidateAndReturnVisualize(log, validate.Config{ExpectRevisionUnique: isUnique},
		withFewerUnknowns(reports), persisted, patience)
	failure := result.Error()
	switch result.Linearization.Status {
	case validate.Timeout, validate.DeadlineExceeded:
		if err := checkWithoutSearch(log, isUnique, reports, persisted); err != nil {
			return verdict{violation, err.Error()}
		}
		failure = fmt.Errorf("the search for a linearization has taken over %s", patience)
	case validate.Failure:
		picture := filepath.Join(folder, "history.html")
		if err := porcupine.VisualizePath(result.Linearization.Model, result.Linearization.Info, picture); err != nil {
			failure = fmt.Errorf("%w (no picture: %w)", failure, err)
		}
	}
	statuses := []validate.ResultStatus{result.Linearization.Status, result.Watch.Status, result.Serializable.Status}
	if slices.Contains(statuses, validate.Failure) {
		return verdict{violation, failure.Error()}
	}
	if err := checkRefusals(reports); err != nil {
		return verdict{violation, err.Error()}
	}
	if failure != nil {
		return verdict{inconclusive, failure.Error()}
	}
	// A validator that was skipped reports no error.
	if slices.Contains(statuses, validate.Unknown) {
		return verdict{inconclusive, "a validator has not run"}
	}
	return summarize(reports)
}

// checkWithoutSearch judges the watches and the reads of old revisions, which need only the persisted requests. etcd
// validates them only after a successful search.
func checkWithoutSearch(log *zap.Logger, isUnique bool, reports []report.ClientReport,
	persisted []model.EtcdRequest) error {
	replay := model.NewReplay(persisted)
	for one := range callsOf(reports) {
		if one.request.Type != model.Range || one.request.Range.Revision == 0 || one.isUnanswered() {
			continue
		}
		state, err := replay.StateForRevision(one.request.Range.Revision)
		if err != nil {
			return err
		}
		if _, right := state.Step(one.request); !reflect.DeepEqual(one.response.Range, right.Range) {
			return fmt.Errorf("a read of revision %d differs from that revision", one.request.Range.Revision)
		}
	}
	// The validator of watches panics at a revision that the replay lacks.
	for _, response := range watchResponsesOf(reports) {
		if _, err := replay.StateForRevision(lastRevisionOf(response)); err != nil {
			return err
		}
	}
	// With only the reads of the empty store, which the validators insist on, the search is trivial.
	reports = slices.Clone(reports)
	for i := range reports {
		reports[i].KeyValue = slices.DeleteFunc(slices.Clone(reports[i].KeyValue), func(one porcupine.Operation) bool {
			return !callOf(one).readsEmptyStore()
		})
	}
	result := validate.ValidateAndReturnVisualize(log, validate.Config{ExpectRevisionUnique: isUnique}, reports,
		persisted, 0)
	return validate.RobustnessResult{Watch: result.Watch}.Error()
}

func summarize(reports []report.ClientReport) verdict {
	var requests, unanswered, events int
	for _, one := range reports {
		events += one.WatchEventCount()
	}
	for one := range callsOf(reports) {
		if requests++; one.isUnanswered() && !one.request.IsRead() {
			unanswered++
		}
	}
	revisions := report.OperationsMaxRevision(reports)
	detail := fmt.Sprintf("%d requests, %d revisions, %d unanswered writes, %d events", requests, revisions, unanswered,
		events)
	if revisions < leastRevisions {
		return verdict{inconclusive, "too few writes have succeeded: " + detail}
	}
	if err := checkKinds(slices.Collect(callsOf(reports)), watchesOf(reports)); err != nil {
		return verdict{inconclusive, fmt.Sprintf("%v: %s", err, detail)}
	}
	return verdict{passed, detail}
}

// withFewerUnknowns removes the unanswered requests that would double the model's states, and that no read can show.
// checkRefusals judges the compactions instead. A lease's first unanswered revocation stays. It is marked as persisted,
// but without a return time, so the model may put it after everything else, where it has no effect.
func withFewerUnknowns(reports []report.ClientReport) []report.ClientReport {
	firstRevocation := map[int64]int64{}
	for one := range callsOf(reports) {
		if one.request.Type == model.LeaseRevoke && one.isUnanswered() {
			if earlier, ok := firstRevocation[one.request.LeaseRevoke.LeaseID]; !ok || one.Call < earlier {
				firstRevocation[one.request.LeaseRevoke.LeaseID] = one.Call
			}
		}
	}
	reports = slices.Clone(reports)
	for i := range reports {
		var kept []porcupine.Operation
		for _, operation := range reports[i].KeyValue {
			one := callOf(operation)
			switch kind := one.request.Type; {
			case kind == model.Compact && one.failure() != "":
				continue
			case kind == model.LeaseGrant && one.isUnanswered():
				continue
			case kind == model.LeaseRevoke && one.isUnanswered():
				if one.Call != firstRevocation[one.request.LeaseRevoke.LeaseID] {
					continue
				}
				operation.Output, operation.Return = model.MaybeEtcdResponse{Persisted: true}, math.MaxInt64
			}
			kept = append(kept, operation)
		}
		reports[i].KeyValue = kept
	}
	return reports
}
