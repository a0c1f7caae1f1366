package main

import (
	"iter"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A call is a recorded operation with its input and output in their own types. Its times are in nanoseconds.
type call struct {
	porcupine.Operation
	request  model.EtcdRequest
	response model.MaybeEtcdResponse
}

func callOf(operation porcupine.Operation) *call {
	return &call{operation, operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)}
}

// isUnanswered holds for every error, because the model takes none for a proof that the request was not applied.
func (c *call) isUnanswered() bool { return c.response.Error != "" }

// failure also has the refusals of a compaction, which the model records as responses.
func (c *call) failure() string { return c.response.Error + c.response.ClientError }

func (c *call) readsEmptyStore() bool { return c.request.IsRead() && c.response.Revision == 1 }

func callsOf(reports []report.ClientReport) iter.Seq[*call] {
	return func(yield func(*call) bool) {
		for _, one := range reports {
			for _, operation := range one.KeyValue {
				if !yield(callOf(operation)) {
					return
				}
			}
		}
	}
}

func watchesOf(reports []report.ClientReport) (watches []model.WatchOperation) {
	for _, one := range reports {
		watches = append(watches, one.Watch...)
	}
	return watches
}

func watchResponsesOf(reports []report.ClientReport) (responses []model.WatchResponse) {
	for _, watch := range watchesOf(reports) {
		responses = append(responses, watch.Responses...)
	}
	return responses
}

// lastRevisionOf is 0 for a response without events.
func lastRevisionOf(response model.WatchResponse) (revision int64) {
	for _, event := range response.Events {
		revision = max(revision, event.Revision)
	}
	return revision
}
