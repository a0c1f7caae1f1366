package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.uber.org/zap"
)

// Within a round's folder, in the format of etcd's reports.
const historyFolder = "history"

// Beside it, why the round has not gone as planned.
const troubleFile = "trouble.txt"

// errNotReached marks a round that was sound as far as it went, but has not tested what it names.
var errNotReached = errors.New("the round has not reached its path")

func runRound(ctx context.Context, p plan, folder string, patience time.Duration) verdict {
	reports, trouble := record(ctx, p, folder)
	if reports == nil || ctx.Err() != nil {
		return verdict{notStarted, fmt.Sprint(trouble)}
	}
	isUnique := p.profile.traffic.ExpectUniqueRevision()
	// Before the validation, which may run out of memory.
	saved, err := report.NewTestReport(zap.NewNop(), filepath.Join(folder, historyFolder), nil,
		&report.TrafficDetail{ExpectUniqueRevision: isUnique})
	if err == nil {
		saved.SetClientReports(reports)
		err = saved.SaveEtcdData()
	}
	if err == nil && trouble != nil {
		err = os.WriteFile(filepath.Join(folder, troubleFile), []byte(trouble.Error()), 0o644)
	}
	if err != nil {
		return verdict{brokenOff, err.Error()}
	}
	return weigh(judge(reports, isUnique, patience, folder), trouble)
}

// weigh joins the verdict on a history with what has gone wrong while it was recorded.
func weigh(found verdict, trouble error) verdict {
	switch {
	case trouble == nil:
		return found
	case strings.HasPrefix(trouble.Error(), errNotReached.Error()) && found.outcome != violation:
		return verdict{inconclusive, trouble.Error()}
	// The watches of a round that was broken off may lack the last events, through no fault of the server's.
	case found.outcome == violation && !strings.Contains(found.detail, noEvents):
		return found
	}
	return verdict{brokenOff, trouble.Error()}
}

// record returns the clients' history, and what has kept the round from going as planned.
func record(ctx context.Context, p plan, folder string) ([]report.ClientReport, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := newCluster(p, folder)
	defer c.close()
	if err == nil {
		err = c.start("new", c.members...)
	}
	if err == nil {
		err = c.awaitHealth(ctx)
	}
	if err == nil {
		err = c.network.checkProcesses()
	}
	endpoints := c.endpoints()
	if err == nil && (p.control == staleRead || p.control == lostEvent) {
		endpoints[0], err = startLiar(ctx, p.control, c.members[0])
	}
	if err != nil {
		return nil, err
	}
	w, err := startWorkload(ctx, p, endpoints)
	if err != nil {
		return nil, err
	}

	missed, err := causeFaults(ctx, p, c, w)
	c.network.heal()
	if err != nil || p.control == lostWrite {
		cancel() // the watches would wait for revisions that never come
	}
	reports, failure := w.end(ctx, cancel)
	if err == nil {
		err = failure
	}
	if err == nil {
		err = missed
	}
	unproved := checkProofs(p, c.highest)
	if unproved == nil && !c.upgraded.IsZero() {
		if unproved = checkKindsSince(reports, c.upgraded.Sub(w.start)); unproved != nil {
			unproved = fmt.Errorf("since the upgrade, %w", unproved)
		}
	}
	if err == nil && unproved != nil {
		err = fmt.Errorf("%w: %w", errNotReached, unproved)
	}
	return reports, err
}

// causeFaults goes on after a fault that has `missed` its aim, and stops at any other error.
func causeFaults(ctx context.Context, p plan, c *cluster, w *workload) (missed, err error) {
	random := rand.New(rand.NewPCG(p.seed, 1))
	pad := func(bytes int, without *member) error {
		return w.pad(ctx, bytes, slices.DeleteFunc(c.endpoints(), func(url string) bool {
			return without != nil && url == without.clientURL
		}))
	}
	for _, name := range p.faults {
		c.observe(ctx, 1500*time.Millisecond)
		ordered, ids, err := c.roles(ctx)
		if err != nil {
			return nil, err
		}
		s := scene{cluster: c, ctx: ctx, random: random, leader: ordered[0], follower: ordered[1+random.IntN(2)],
			ids: ids, pad: pad}
		s.victim = []*member{s.leader, s.follower}[random.IntN(2)]
		if err = faultNamed(name).cause(s); errors.Is(err, errNotReached) {
			missed, err = err, nil
		}
		if err == nil {
			err = c.awaitHealth(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	c.observe(ctx, 1500*time.Millisecond)
	return missed, c.checkRunning()
}
