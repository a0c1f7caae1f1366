package main

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

const lease = 7

// The revision of a request that has timed out.
const lost = 0

// A script records calls one after the other, as etcd's client does, beside one watch of all keys.
type script struct {
	*model.AppendableHistory
	now   time.Duration
	watch model.WatchOperation
}

func newScript() *script {
	s := &script{AppendableHistory: model.NewAppendableHistory(identity.NewIDProvider())}
	s.watch.Request = model.WatchRequest{Revision: 1, WithPrefix: true}
	s.read("a", 0, 1, nil)
	return s
}

func (s *script) tick() time.Duration { s.now += 10; return s.now }

func header(revision int64) (*pb.ResponseHeader, error) {
	if revision == lost {
		return nil, errors.New("context deadline exceeded")
	}
	return &pb.ResponseHeader{Revision: revision}, nil
}

func (s *script) lastRequest() model.EtcdRequest {
	operations := s.Operations()
	return operations[len(operations)-1].Input.(model.EtcdRequest)
}

func (s *script) read(key string, at, revision int64, err error) {
	s.AppendRange(key, "", at, 0, false, s.tick(), s.tick(),
		&clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: revision}}, err)
}

func (s *script) put(key, value string, lease, revision int64) model.EtcdRequest {
	h, err := header(revision)
	s.AppendPutWithLease(key, value, lease, s.tick(), s.tick(), &clientv3.PutResponse{Header: h}, err)
	return s.lastRequest()
}

func (s *script) delete(key string, deleted, revision int64) model.EtcdRequest {
	h, err := header(revision)
	s.AppendDelete(key, s.tick(), s.tick(), &clientv3.DeleteResponse{Header: h, Deleted: deleted}, err)
	return s.lastRequest()
}

func (s *script) deleteIf(key string, modRevision int64) model.EtcdRequest {
	_, err := header(lost)
	s.AppendTxn([]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", modRevision)},
		[]clientv3.Op{clientv3.OpDelete(key)}, nil, s.tick(), s.tick(), nil, err)
	return s.lastRequest()
}

func (s *script) grant() model.EtcdRequest {
	s.AppendLeaseGrant(s.tick(), s.tick(),
		&clientv3.LeaseGrantResponse{ResponseHeader: &pb.ResponseHeader{Revision: 1}, ID: lease}, nil)
	return s.lastRequest()
}

func (s *script) revoke(revision int64) model.EtcdRequest {
	h, err := header(revision)
	s.AppendLeaseRevoke(lease, s.tick(), s.tick(), &clientv3.LeaseRevokeResponse{Header: h}, err)
	return s.lastRequest()
}

// see records the events of a revision: "key=value" is a put that creates the key, and "key" a delete.
func (s *script) see(revision int64, changes ...string) {
	response := model.WatchResponse{Time: s.tick(), Revision: revision}
	for _, change := range changes {
		key, value, isPut := strings.Cut(change, "=")
		event := model.Event{Type: model.DeleteOperation, Key: key}
		if isPut {
			event = model.Event{Type: model.PutOperation, Key: key, Value: model.ToValueOrHash(value)}
		}
		response.Events = append(response.Events,
			model.WatchEvent{PersistedEvent: model.PersistedEvent{Event: event, Revision: revision, IsCreate: isPut}})
	}
	s.watch.Responses = append(s.watch.Responses, response)
}

func (s *script) reports() []report.ClientReport {
	return []report.ClientReport{{KeyValue: s.Operations(), Watch: []model.WatchOperation{s.watch}}}
}

// rebuilds also requires that etcd's validators accept the history with these requests.
func (s *script) rebuilds(t *testing.T, expected ...model.EtcdRequest) {
	t.Helper()
	if found, err := rebuildRequests(s.reports()); err != nil || !reflect.DeepEqual(found, expected) {
		t.Fatalf("rebuilt %+v with the error %v, but expected %+v", found, err, expected)
	}
	s.gets(t, inconclusive, "too few writes")
}

func (s *script) gets(t *testing.T, expected outcome, detail string) {
	t.Helper()
	found := judge(s.reports(), false, time.Minute, t.TempDir())
	if found.outcome != expected || !strings.Contains(found.detail, detail) {
		t.Fatalf("got %q, but expected %s with %q", found, expected, detail)
	}
}

func TestOnlyChangesArePersisted(t *testing.T) {
	s := newScript()
	first := s.put("a", "1", 0, 2)
	s.delete("absent", 0, 2)
	s.put("b", "never", 0, lost)
	long := strings.Repeat("x", 100)
	second := s.put("b", long, 0, lost)
	s.see(2, "a=1")
	s.see(3, "b="+long)
	s.rebuilds(t, first, second, s.delete("a", 1, 4))
}

func TestAnUnansweredDeleteMustMeetItsCondition(t *testing.T) {
	s := newScript()
	put := s.put("a", "1", 0, 2)
	s.deleteIf("a", 9)
	deletion := s.deleteIf("a", 2)
	s.see(2, "a=1")
	s.see(3, "a")
	s.rebuilds(t, put, deletion)
}

func TestARevocationExplainsTheDeletesOfItsKeys(t *testing.T) {
	for _, revision := range []int64{4, lost} {
		s := newScript()
		expected := []model.EtcdRequest{s.grant(), s.put("a", "1", lease, 2), s.put("b", "2", lease, 3)}
		s.delete("a", 0, lost)
		expected = append(expected, s.revoke(revision))
		s.see(2, "a=1")
		s.see(3, "b=2")
		s.see(4, "a", "b")
		s.rebuilds(t, expected...)
	}
}

func TestALeaseThatIsUsedOrRevokedLaterWasNotRevoked(t *testing.T) {
	for _, isUsedLater := range []bool{true, false} {
		s := newScript()
		expected := []model.EtcdRequest{s.grant(), s.put("a", "1", lease, 2), s.delete("a", 0, lost)}
		if isUsedLater {
			s.revoke(lost)
		}
		s.see(2, "a=1")
		s.see(3, "a")
		if isUsedLater {
			expected = append(expected, s.put("b", "2", lease, 4))
		} else {
			s.revoke(3)
		}
		s.rebuilds(t, expected...)
	}
}

func TestARevisionWithoutARequestIsAViolation(t *testing.T) {
	s := newScript()
	s.see(2, "a=1")
	s.gets(t, violation, "no request explains revision 2")
	s = newScript()
	s.put("a", "1", 0, 3)
	s.gets(t, violation, "no request explains revision 2")
}

func TestARoundThatWasBrokenOffNeitherPassesNorIsBlamedForMissingEvents(t *testing.T) {
	trouble := errors.New("m1 has ended")
	s := newScript()
	s.put("a", "1", 0, lost)
	s.put("b", "2", 0, 3)
	cut := judge(s.reports(), false, time.Minute, t.TempDir())
	for found, expected := range map[verdict]outcome{cut: brokenOff, {passed, ""}: brokenOff,
		{violation, "linearization"}: violation} {
		if weighed := weigh(found, trouble); weighed.outcome != expected {
			t.Errorf("%q became %q, and not %s", found, weighed, expected)
		}
	}
}

func TestAHistoryWithoutWritesDoesNotPass(t *testing.T) {
	newScript().gets(t, inconclusive, "a validator has not run")
}

func TestAStaleReadAndAnUnseenEventAreViolations(t *testing.T) {
	s := newScript()
	s.put("a", "1", 0, 2)
	s.read("a", 0, 1, nil)
	s.gets(t, violation, "linearization")
	s = newScript()
	s.put("a", "1", 0, 2)
	s.put("b", "2", 0, 3)
	s.see(3, "b=2")
	s.gets(t, violation, "watch")
}

func TestARefusalNeedsItsCause(t *testing.T) {
	write := func() *script {
		s := newScript()
		s.put("a", "1", 0, 2)
		s.put("b", "2", 0, 3)
		return s
	}
	s := write()
	s.read("a", 2, 0, rpctypes.ErrCompacted)
	s.gets(t, violation, "refused as compacted")
	s = write()
	s.read("a", 3, 0, rpctypes.ErrFutureRev)
	s.gets(t, violation, "refused as future")
	s = write()
	s.watch.Responses = []model.WatchResponse{{Time: s.tick(), Error: rpctypes.ErrCompacted.Error()}}
	s.gets(t, violation, "canceled as compacted")
	s = write()
	s.delete("a", 1, 4)
	s.watch.Request = model.WatchRequest{Revision: 4, WithPrefix: true, WithPrevKV: true}
	s.see(4, "a")
	s.gets(t, violation, "lacks its previous value")

	s = write()
	s.AppendCompact(3, s.tick(), s.tick(), nil, errors.New("context deadline exceeded"))
	s.read("a", 2, 0, rpctypes.ErrCompacted)
	s.read("a", 4, 0, rpctypes.ErrFutureRev)
	s.gets(t, inconclusive, "too few writes")
}

func TestAnyThirtyTwoSeedsHaveEachCombination(t *testing.T) {
	for first := range uint64(40) {
		combinations := map[string]bool{}
		for seed := first; seed < first+32; seed++ {
			p := (&planner{}).plan(seed)
			combinations[p.engine+p.transport+p.path.name] = true
		}
		if len(combinations) != len(engines)*2*len(paths) {
			t.Fatalf("from seed %d on, there are %d combinations", first, len(combinations))
		}
	}
}
