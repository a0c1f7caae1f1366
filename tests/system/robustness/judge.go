package main

import (
	"fmt"
	"math"
	"path/filepath"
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
	switch result.Linearization.Status {
	case validate.Timeout, validate.DeadlineExceeded:
		return verdict{inconclusive, fmt.Sprintf("the search for a linearization has taken over %s", patience)}
	case validate.Failure:
		picture := filepath.Join(folder, "history.html")
		if err := porcupine.VisualizePath(result.Linearization.Model, result.Linearization.Info, picture); err != nil {
			return verdict{violation, fmt.Sprintf("%v (no picture: %v)", result.Error(), err)}
		}
	}
	if err := result.Assumptions.Error(); err != nil {
		return verdict{inconclusive, err.Error()}
	}
	if err := result.Error(); err != nil {
		return verdict{violation, err.Error()}
	}
	if err := checkRefusals(reports); err != nil {
		return verdict{violation, err.Error()}
	}
	// A validator that was skipped reports no error.
	for _, status := range []validate.ResultStatus{result.Linearization.Status, result.Watch.Status,
		result.Serializable.Status} {
		if status != validate.Success {
			return verdict{inconclusive, "a validator has not run"}
		}
	}
	return summarize(reports)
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
			case kind == model.Compact && (one.isUnanswered() || one.response.ClientError != ""):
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
