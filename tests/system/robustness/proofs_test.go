package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var errDown = errors.New("unavailable")

// goodPuts has the revisions 2 to `last`, each with a key of its own. Its watch misses the event of `unseen`.
func goodPuts(last, unseen int64) *script {
	s := newScript()
	for revision := int64(2); revision <= last; revision++ {
		key := fmt.Sprint("k", revision)
		if s.put(key, key, 0, revision); revision != unseen {
			s.see(revision, key+"="+key)
		}
	}
	return s
}

func (s *script) compact(revision int64, err error) {
	s.AppendCompact(revision, s.tick(), s.tick(), &clientv3.CompactResponse{}, err)
}

func TestAKindOfRequestThatNeverSucceedsIsInconclusive(t *testing.T) {
	attempts := map[string]func(*script, error){
		"compaction":              func(s *script, err error) { s.compact(100, err) },
		"get":                     func(s *script, err error) { s.read("a", 0, 129, err) },
		"read of an old revision": func(s *script, err error) { s.read("a", 100, 129, err) },
		"delete": func(s *script, err error) {
			s.AppendDelete("a", s.tick(), s.tick(),
				&clientv3.DeleteResponse{Header: &pb.ResponseHeader{Revision: 129}}, err)
		},
		"grant": func(s *script, err error) {
			s.AppendLeaseGrant(s.tick(), s.tick(),
				&clientv3.LeaseGrantResponse{ResponseHeader: &pb.ResponseHeader{Revision: 129}, ID: lease}, err)
		},
	}
	for kind, attempt := range attempts {
		t.Run(kind, func(t *testing.T) {
			s := goodPuts(129, 0)
			attempt(s, errDown)
			s.gets(t, inconclusive, "no "+kind+" has succeeded")
			attempt(s, nil)
			s.gets(t, passed, "129 revisions")
		})
	}
	s := goodPuts(129, 0)
	s.watch.Responses = nil
	s.gets(t, inconclusive, "no watch has succeeded")
}

func TestARefusedCompactionNeedsItsCauseAndIsNone(t *testing.T) {
	s := goodPuts(129, 0)
	s.compact(100, rpctypes.ErrFutureRev)
	s.gets(t, violation, "revision 100 was refused as future")
	s = goodPuts(129, 0)
	s.compact(100, rpctypes.ErrCompacted)
	s.gets(t, violation, "revision 100 was refused as compacted")
	s = goodPuts(129, 0)
	s.compact(200, rpctypes.ErrFutureRev)
	s.read("a", 50, 0, rpctypes.ErrCompacted)
	s.gets(t, violation, "revision 50 was refused as compacted")
	s = goodPuts(129, 0)
	s.put("a", "1", 0, lost)
	s.see(130, "a=1")
	s.compact(130, rpctypes.ErrFutureRev)
	s.gets(t, violation, "revision 130 was refused as future")

	s = goodPuts(129, 0)
	s.compact(100, nil)
	s.compact(100, rpctypes.ErrCompacted)
	s.compact(130, rpctypes.ErrFutureRev)
	s.gets(t, passed, "129 revisions")
}

func TestASearchThatTimesOutHidesNoOtherViolation(t *testing.T) {
	gets := func(s *script, expected outcome, detail string) {
		t.Helper()
		found := judge(s.reports(), false, time.Nanosecond, t.TempDir())
		if found.outcome != expected || !strings.Contains(found.detail, detail) {
			t.Errorf("got %q, but expected %s with %q", found, expected, detail)
		}
	}
	readOld := func(value string) *script {
		s := goodPuts(1000, 0)
		kv := &mvccpb.KeyValue{Key: []byte("k2"), Value: []byte(value), ModRevision: 2, Version: 1}
		s.AppendRange("k2", "", 50, 0, false, s.tick(), s.tick(), &clientv3.GetResponse{
			Header: &pb.ResponseHeader{Revision: 1000}, Kvs: []*mvccpb.KeyValue{kv}, Count: 1}, nil)
		return s
	}
	gets(readOld("k2"), inconclusive, "the search")
	gets(readOld("wrong"), violation, "a read of revision 50")
	gets(goodPuts(1000, 50), violation, "watch")
	s := goodPuts(1000, 0)
	s.read("a", 50, 0, rpctypes.ErrCompacted)
	gets(s, violation, "refused as compacted")
}

func TestACutMustHoldBytes(t *testing.T) {
	s := scene{cluster: &cluster{network: newNetwork()}, ctx: context.Background(),
		random: rand.New(rand.NewPCG(1, 1))}
	sink, peer := net.Pipe()
	source, sender := io.Pipe()
	defer sender.Close()
	go s.network.relay(source, sink, [2]int{0, 1})
	go func() { _, _ = io.Copy(io.Discard, peer) }()
	go func() {
		for err := error(nil); err == nil; time.Sleep(time.Millisecond) {
			_, err = sender.Write([]byte("heartbeat"))
		}
	}()
	if err := s.isolate(&member{index: 1}, true, false); err != nil {
		t.Errorf("a cut of the busy direction: %v", err)
	}
	if err := s.isolate(&member{index: 1}, false, true); !errors.Is(err, errNotReached) {
		t.Errorf("a cut of the idle direction has ended with %v", err)
	}
}

func TestAFaultFollowsEachUpgrade(t *testing.T) {
	upgrades := 0
	for seed := range uint64(200) {
		switch slices.Index((&planner{options: options{oldServer: "old"}}).plan(seed).faults, upgrade) {
		case -1:
		case faultsPerRound - 1:
			t.Fatalf("seed %d ends with its upgrade", seed)
		default:
			upgrades++
		}
	}
	if upgrades == 0 {
		t.Error("no round upgrades")
	}
}

func TestTheOldServerProvesNothingAboutTheNewOne(t *testing.T) {
	c := &cluster{highest: map[string]float64{"quorate_cache_misses_total": 1000}}
	if err := faultNamed(upgrade).cause(scene{cluster: c}); err != nil {
		t.Fatal(err)
	}
	if checkProofs(plan{path: paths[slices.Index(pathNames(), "uncached")]}, c.highest) == nil {
		t.Error("the old server's misses count")
	}
}

func TestThePluginsOfAFileMustBeReported(t *testing.T) {
	server, file := filepath.Join(t.TempDir(), "server"), filepath.Join(t.TempDir(), "plugins.toml")
	text := "[storage]\nplugin = 'storage-mine' # plugin = \"storage-lmdb\"\n[peer]\ntransport=\"transport-tcp\"\n"
	err := errors.Join(os.WriteFile(server, []byte("#!/bin/sh\necho quorate 1\n"), 0o755),
		os.WriteFile(file, []byte(text), 0o644))
	planner, failure := newPlanner(options{server: server, plugins: file, path: "plain"})
	if err != nil || failure != nil {
		t.Fatal(err, failure)
	}
	names := []string{"quorate_plugin_info storage-mine", "quorate_peer_transport_info transport-tcp"}
	for _, name := range names {
		if checkProofs(planner.plan(1), map[string]float64{name: 1}) == nil {
			t.Errorf("%s alone is enough", name)
		}
	}
	if err := checkProofs(planner.plan(1), map[string]float64{names[0]: 1, names[1]: 1}); err != nil {
		t.Error(err)
	}
}

func TestOnlyTheRequestsAfterAnUpgradeCountForIt(t *testing.T) {
	s := goodPuts(129, 0)
	s.compact(100, nil)
	upgraded := s.tick()
	s.read("a", 50, 0, rpctypes.ErrCompacted)
	s.compact(110, errDown)
	if err := checkKindsSince(s.reports(), upgraded); err == nil || err.Error() != "no compaction has succeeded" {
		t.Errorf("got %v", err)
	}
	s.compact(120, nil)
	if err := checkKindsSince(s.reports(), upgraded); err != nil {
		t.Error(err)
	}
}

func TestAControlCountsOnlyForItsOwnValidator(t *testing.T) {
	stale, refusing := goodPuts(129, 0), goodPuts(129, 0)
	stale.read("k2", 0, 1, nil)
	refusing.read("a", 50, 0, rpctypes.ErrCompacted)
	for s, expected := range map[*script][]string{stale: {staleRead, lostWrite}, goodPuts(129, 50): {lostEvent},
		refusing: nil, goodPuts(129, 0): nil} {
		found := judge(s.reports(), false, time.Minute, t.TempDir())
		for _, control := range controls {
			if found.finds(control) != slices.Contains(expected, control) {
				t.Errorf("%q is misjudged for %s", found, control)
			}
		}
	}
}
