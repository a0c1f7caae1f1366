// Runs the storage tests of Kubernetes' API server against the member at QUORATE_ENDPOINT, and deletes all its keys.
package storage_test

import (
	"context"
	"os"
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/utils/clock"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func emptyStore(t *testing.T, client *kubernetes.Client) storage.Interface {
	_, err := client.KV.Delete(t.Context(), "", clientv3.WithPrefix())
	must(t, err)
	scheme := runtime.NewScheme()
	must(t, example.AddToScheme(scheme))
	must(t, examplev1.AddToScheme(scheme))
	codec := serializer.NewCodecFactory(scheme).LegacyCodec(examplev1.SchemeGroupVersion)
	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	versioner := storage.APIObjectVersioner{}
	store, err := etcd3.New(client, compactor, codec,
		func() runtime.Object { return &example.Pod{} }, func() runtime.Object { return &example.PodList{} },
		"", "/pods/", schema.GroupResource{Resource: "pods"}, identity.NewEncryptCheckTransformer(),
		etcd3.NewDefaultLeaseManagerConfig(), etcd3.NewDefaultDecoder(codec, versioner), versioner)
	must(t, err)
	t.Cleanup(store.Close)
	return store
}

func TestStorage(t *testing.T) {
	endpoint := os.Getenv("QUORATE_ENDPOINT")
	if endpoint == "" {
		t.Fatal("QUORATE_ENDPOINT is not set; run scripts/soak.d/77-kubernetes-storage")
	}
	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{endpoint}})
	must(t, err)
	defer client.Close()
	advance := func(ctx context.Context, t *testing.T) int64 {
		response, err := client.KV.Put(ctx, "elsewhere", "")
		must(t, err)
		return response.Header.Revision
	}
	compact := func(ctx context.Context, t *testing.T, version string) {
		revision, err := strconv.ParseInt(version, 10, 64)
		must(t, err)
		_, err = client.KV.Compact(ctx, revision, clientv3.WithCompactPhysical())
		must(t, err)
	}
	run := func(name string, test func(context.Context, *testing.T, storage.Interface)) {
		t.Run(name, func(t *testing.T) { test(t.Context(), t, emptyStore(t, client)) })
	}

	run("CreateWithTTL", suite.RunTestCreateWithTTL)
	run("CreateWithKeyExist", suite.RunTestCreateWithKeyExist)
	run("Get", suite.RunTestGet)
	run("UnconditionalDelete", suite.RunTestUnconditionalDelete)
	run("ConditionalDelete", suite.RunTestConditionalDelete)
	run("DeleteWithSuggestion", suite.RunTestDeleteWithSuggestion)
	run("DeleteWithSuggestionAndConflict", suite.RunTestDeleteWithSuggestionAndConflict)
	run("DeleteWithConflict", suite.RunTestDeleteWithConflict)
	run("DeleteWithSuggestionOfDeletedObject", suite.RunTestDeleteWithSuggestionOfDeletedObject)
	run("ValidateDeletionWithSuggestion", suite.RunTestValidateDeletionWithSuggestion)
	run("ValidateDeletionWithOnlySuggestionValid", suite.RunTestValidateDeletionWithOnlySuggestionValid)
	run("PreconditionalDeleteWithSuggestion", suite.RunTestPreconditionalDeleteWithSuggestion)
	run("PreconditionalDeleteWithOnlySuggestionPass", suite.RunTestPreconditionalDeleteWithOnlySuggestionPass)
	run("GetListRecursivePrefix", suite.RunTestGetListRecursivePrefix)
	run("GuaranteedUpdateWithTTL", suite.RunTestGuaranteedUpdateWithTTL)
	run("GuaranteedUpdateWithConflict", suite.RunTestGuaranteedUpdateWithConflict)
	run("GuaranteedUpdateWithSuggestionAndConflict", suite.RunTestGuaranteedUpdateWithSuggestionAndConflict)
	run("ListPaging", suite.RunTestListPaging)
	run("NamespaceScopedList", suite.RunTestNamespaceScopedList)
	run("KeySchema", suite.RunTestKeySchema)
	run("Watch", suite.RunTestWatch)
	run("DeleteTriggerWatch", suite.RunTestDeleteTriggerWatch)
	run("WatchFromNonZero", suite.RunTestWatchFromNonZero)
	run("DelayedWatchDelivery", suite.RunTestDelayedWatchDelivery)
	run("WatchContextCancel", suite.RunTestWatchContextCancel)
	run("WatcherTimeout", suite.RunTestWatcherTimeout)
	run("WatchDeleteEventObjectHaveLatestRV", suite.RunTestWatchDeleteEventObjectHaveLatestRV)
	run("WatchInitializationSignal", suite.RunTestWatchInitializationSignal)
	run("ClusterScopedWatch", suite.RunTestClusterScopedWatch)
	run("NamespaceScopedWatch", suite.RunTestNamespaceScopedWatch)
	run("SendInitialEventsBackwardCompatibility", suite.RunSendInitialEventsBackwardCompatibility)
	run("WatchSemantics", suite.RunWatchSemantics)
	run("WatchSemanticInitialEventsExtended", suite.RunWatchSemanticInitialEventsExtended)
	run("WatchListMatchSingle", suite.RunWatchListMatchSingle)
	run("GetListNonRecursive", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestGetListNonRecursive(ctx, t, advance, store)
	})
	run("ConsistentList", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestConsistentList(ctx, t, store, advance, false, true, false)
	})
	run("ListContinuation", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestListContinuation(ctx, t, store, nil)
	})
	run("ListContinuationWithFilter", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestListContinuationWithFilter(ctx, t, store, nil)
	})
	run("ListPaginationRareObject", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestListPaginationRareObject(ctx, t, store, nil)
	})
	run("ProgressNotify", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunOptionalTestProgressNotify(ctx, t, store, advance)
	})
	run("ListInconsistentContinuation", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestListInconsistentContinuation(ctx, t, store, compact)
	})
	run("WatchFromZero", func(ctx context.Context, t *testing.T, store storage.Interface) {
		suite.RunTestWatchFromZero(ctx, t, store, compact)
	})
}
