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
