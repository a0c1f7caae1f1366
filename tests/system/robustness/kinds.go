package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// checkKinds names each kind of request that was tried and has never succeeded. The validators accept any error, so
// they have judged nothing about such a kind. A watch succeeds with its first event.
func checkKinds(calls []*call, watches []model.WatchOperation) error {
	hasSucceeded := map[string]bool{}
	note := func(kind string, success bool) { hasSucceeded[kind] = hasSucceeded[kind] || success }
	for _, one := range calls {
		if !one.readsEmptyStore() {
			note(kindOf(one.request), one.failure() == "")
		}
	}
	for _, watch := range watches {
		kind := "watch"
		if watch.Request.WithPrevKV {
			kind = "watch with previous values"
		}
		note(kind, slices.ContainsFunc(watch.Responses, func(one model.WatchResponse) bool {
			return len(one.Events) > 0
		}))
	}
	var failed []string
	for kind, success := range hasSucceeded {
		if !success {
			failed = append(failed, kind)
		}
	}
	if slices.Sort(failed); len(failed) > 0 {
		return fmt.Errorf("no %s has succeeded", strings.Join(failed, " and no "))
	}
	return nil
}

// checkKindsSince does that for the calls from a time on. Those may be so few that all reads of old revisions come
// after their compaction, so it leaves such refusals to checkRefusals.
func checkKindsSince(reports []report.ClientReport, start time.Duration) error {
	return checkKinds(slices.DeleteFunc(slices.Collect(callsOf(reports)), func(one *call) bool {
		return one.Call < start.Nanoseconds() || isCompacted(one.failure())
	}), nil)
}

func kindOf(request model.EtcdRequest) string {
	switch request.Type {
	case model.Range:
		return kindOfRead(request.Range)
	case model.Txn:
		return kindOfWrite(request.Txn)
	case model.LeaseGrant:
		return "grant"
	case model.LeaseRevoke:
		return "revocation"
	case model.Compact:
		return "compaction"
	}
	return string(request.Type)
}

func kindOfRead(read *model.RangeRequest) string {
	switch {
	case read.Revision != 0:
		return "read of an old revision"
	case read.End == "":
		return "get"
	case read.KeysOnly:
		return "list of keys"
	}
	return "list"
}

// The model records a put or a delete as a transaction with one operation.
func kindOfWrite(write *model.TxnRequest) string {
	if len(write.OperationsOnSuccess) != 1 {
		return "transaction"
	}
	operation := write.OperationsOnSuccess[0]
	switch {
	case len(write.Conditions) > 0:
		return "conditional " + strings.TrimSuffix(string(operation.Type), "-operation")
	case operation.Put.LeaseID != 0:
		return "put with a lease"
	}
	return strings.TrimSuffix(string(operation.Type), "-operation")
}
