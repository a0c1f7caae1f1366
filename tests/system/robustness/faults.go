package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const upgrade = "upgrade"

// A scene is what a fault gets. The cluster is healthy before it, and must become so after it.
type scene struct {
	*cluster
	ctx              context.Context
	random           *rand.Rand
	leader, follower *member
	victim           *member // one of those two
	ids              map[*member]uint64
	// pad writes this many bytes through a recording client of the other members.
	pad func(bytes int, without *member) error
}

type fault struct {
	name  string
	cause func(scene) error
}

var faults = []fault{
	{"kill-leader", func(s scene) error { return s.killAndStart(s.leader) }},
	{"kill-all", func(s scene) error { return s.killAndStart(s.members...) }},
	{"stop", func(s scene) error { return s.restart(s.victim, s.victim.binary) }},
	{"pause", func(s scene) error {
		err := s.victim.process.Signal(syscall.SIGSTOP)
		s.last()
		return errors.Join(err, s.victim.process.Signal(syscall.SIGCONT))
	}},
	{"cut", func(s scene) error { return s.isolate(s.victim, true, true) }},
	{"cut-one-way", func(s scene) error {
		isInbound := s.random.IntN(2) == 0
		return s.isolate(s.victim, isInbound, !isInbound)
	}},
	{"transfer", transferLeadership},
	{"defragment", func(s scene) error {
		call, cancel := context.WithTimeout(s.ctx, waitTimeout)
		defer cancel()
		_, err := s.victim.client.Defragment(call, s.victim.clientURL)
		return err
	}},
	{"snapshot", needSnapshot},
	{"replace", replaceMember},
	{upgrade, func(s scene) error {
		for _, m := range s.members {
			if err := errors.Join(s.restart(m, s.server), s.awaitHealth(s.ctx)); err != nil {
				return err
			}
		}
		clear(s.highest) // the new server must reach the round's path itself
		s.upgraded = time.Now()
		return nil
	}},
}

func faultNames() (names []string) {
	for _, one := range faults {
		names = append(names, one.name)
	}
	return names
}

// last lets a fault last for about as long as an election takes, or for some times that.
func (s scene) last() {
	pause(s.ctx, time.Duration(300+s.random.IntN(1700))*time.Millisecond)
}

func (s scene) killAndStart(members ...*member) error {
	for _, m := range members {
		_ = m.process.Kill() // all at once; kill() then waits for each
	}
	for _, m := range members {
		m.kill()
	}
	s.last()
	return s.start("existing", members...)
}

func (s scene) restart(m *member, binary string) error {
	if err := m.stop(); err != nil {
		return err
	}
	m.binary = binary
	return s.start("existing", m)
}

func (s scene) isolate(m *member, inbound, outbound bool) error {
	for other := range clusterSize {
		if inbound {
			s.network.cut(other, m.index)
		}
		if outbound {
			s.network.cut(m.index, other)
		}
	}
	s.last()
	s.last()
	if s.network.heal() == 0 {
		return fmt.Errorf("%w: the cut of %s has held no bytes", errNotReached, m.name)
	}
	return nil
}

func transferLeadership(s scene) error {
	return retry(s.ctx, "the transfer", func(call context.Context) error {
		ordered, _, err := s.roles(call)
		if err == nil && ordered[0] != s.follower {
			_, err = ordered[0].client.MoveLeader(call, s.ids[s.follower])
		}
		return err
	})
}

func needSnapshot(s scene) error {
	m, proof := s.follower, "quorate_snapshots_installed_total"
	if s.isEtcd {
		proof = "etcd_network_snapshot_receive_success"
	}
	m.kill()
	if err := errors.Join(s.pad(16<<20, m), s.start("existing", m), s.awaitHealth(s.ctx)); err != nil {
		return err
	}
	if m.metrics()[proof] == 0 {
		return fmt.Errorf("%w: %s has caught up without a snapshot", errNotReached, m.name)
	}
	return nil
}

func replaceMember(s scene) error {
	m, other := s.victim, s.members[(s.victim.index+1)%clusterSize]
	m.kill()
	err := retry(s.ctx, "the removal of "+m.name, func(call context.Context) error {
		_, err := other.client.MemberRemove(call, s.ids[m])
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt was applied, but not answered
		}
		return err
	})
	if err != nil {
		return err
	}
	err = retry(s.ctx, "the addition of "+m.name, func(call context.Context) error {
		// A learner, since two of three voters would have no margin while it starts.
		_, err := other.client.MemberAddAsLearner(call, []string{m.proxyURL})
		if errors.Is(err, rpctypes.ErrPeerURLExist) {
			return nil
		}
		return err
	})
	// The new member checks its list against that of any other.
	for _, one := range s.members {
		if one != m && err == nil {
			err = retry(s.ctx, one.name+" to apply that", func(call context.Context) error {
				_, err := one.client.Get(call, "health")
				return err
			})
		}
	}
	if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(m.data), s.start("existing", m)); err != nil {
		return err
	}
	return retry(s.ctx, "the promotion of "+m.name, func(call context.Context) error {
		list, err := other.client.MemberList(call)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list.Members, func(one *etcdserverpb.Member) bool {
			return one.IsLearner && strings.Join(one.PeerURLs, ",") == m.proxyURL
		})
		if at >= 0 {
			_, err = other.client.MemberPromote(call, list.Members[at].ID)
		}
		return err
	})
}
