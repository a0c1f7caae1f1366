package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// The recorded requests in a second, which include the starts of watches.
const requestRate = 400

// A workload is etcd's generators, and the clients that the rebuilding of the requests needs beside them.
type workload struct {
	endpoints        []string
	start            time.Time         // the history's times count from here
	writers, readers *client.ClientSet // the readers collect each member's events
	running          sync.WaitGroup
	finish           chan struct{}
	stopUnrecorded   context.CancelFunc
	seen             atomic.Int64 // the last revision whose events the compacting client has
	lastRevision     chan int64
	collected        chan error
}

// startWorkload begins with an empty cluster. Its clients end with the context at the latest.
func startWorkload(ctx context.Context, p plan, endpoints []string) (*workload, error) {
	ids, start, log := identity.NewIDProvider(), time.Now(), zap.NewNop()
	w := &workload{endpoints: endpoints, start: start, writers: client.NewSet(ids, start),
		readers: client.NewSet(ids, start), finish: make(chan struct{}), lastRevision: make(chan int64, 1),
		collected: make(chan error, 1)}
	if err := traffic.CheckEmptyDatabaseAtStart(ctx, log, endpoints, w.writers); err != nil {
		return nil, err
	}
	go func() {
		w.collected <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: log, Endpoints: endpoints, MaxRevisionChan: w.lastRevision, ClientSet: w.readers})
	}()

	limiter := rate.NewLimiter(requestRate, requestRate)
	keys, storage := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	clients, watches := traffic.KeyValueHigh, traffic.WatchDefault
	deleters := traffic.NewConcurrencyLimiter(clients.MaxNonUniqueRequestConcurrency)
	unrecorded, stop := context.WithCancel(ctx)
	w.stopUnrecorded = stop
	err := errors.Join(w.startCompacting(ctx),
		traffic.SimulateKeyValueTraffic(ctx, &w.running, &clients, endpoints, w.writers, p.profile.traffic,
			traffic.RunTrafficLoopParam{QPSLimiter: limiter, IDs: ids, LeaseIDStorage: identity.NewLeaseIDStorage(),
				NonUniqueRequestConcurrencyLimiter: deleters, KeyStore: keys, Storage: storage, Finish: w.finish}),
		traffic.SimulateWatchTraffic(ctx, &w.running, &watches, endpoints, w.writers, p.profile.traffic,
			traffic.RunWatchLoopParam{Config: watches, QPSLimiter: limiter, KeyStore: keys, Storage: storage,
				Finish: w.finish, Logger: log}))
	if err == nil && p.path.padding > 0 {
		err = w.every(ctx, 20*time.Millisecond, func(call context.Context, padder *client.RecordingClient) {
			_, _ = padder.Put(call, keys.GetKey(), w.uniqueValue(p.path.padding)) // the history has the outcome
		})
	}
	if err == nil && p.path.leaseClients > 0 {
		churner, err := newClient(endpoints[0])
		if err != nil {
			return nil, err
		}
		context.AfterFunc(unrecorded, func() { churner.Close() })
		churnLeases(unrecorded, churner, p.path.leaseClients, &w.running)
	}
	return w, err
}

func (w *workload) uniqueValue(bytes int) string {
	return fmt.Sprint(w.writers.IdentityProvider().NewRequestID()) + strings.Repeat(".", bytes)
}

// every makes a call with a new recording client again and again, until the workload ends.
func (w *workload) every(ctx context.Context, interval time.Duration,
	call func(context.Context, *client.RecordingClient)) error {
	caller, err := w.writers.NewClient(w.endpoints)
	if err != nil {
		return err
	}
	w.running.Go(func() {
		for {
			select {
			case <-w.finish:
				return
			case <-ctx.Done():
				return
			case <-time.After(interval):
			}
			limited, cancel := context.WithTimeout(ctx, traffic.RequestTimeout)
			call(limited, caller)
			cancel()
		}
	})
	return nil
}

// startCompacting compacts only what one client has seen, so that the history has the events of every revision.
func (w *workload) startCompacting(ctx context.Context) error {
	witness, err := w.writers.NewClient(w.endpoints)
	if err != nil {
		return err
	}
	events := witness.Watch(ctx, "", 1, true, false, false)
	go func() {
		for response := range events {
			if count := len(response.Events); count > 0 {
				w.seen.Store(response.Events[count-1].Kv.ModRevision)
			}
		}
	}()
	var compacted int64
	period := traffic.CompactionDefault.Period
	return w.every(ctx, period, func(call context.Context, compactor *client.RecordingClient) {
		if revision := w.seen.Load(); revision > compacted {
			compacted = revision
			_, _ = compactor.Compact(call, revision) // the history has the outcome
		}
	})
}

// pad makes acknowledged writes of at least that size in all.
func (w *workload) pad(ctx context.Context, bytes int, endpoints []string) error {
	padder, err := w.writers.NewClient(endpoints)
	const part = 256 << 10
	for ; bytes > 0 && err == nil; bytes -= part {
		err = retry(ctx, "a write", func(call context.Context) error {
			_, err := padder.Put(call, "padding", w.uniqueValue(min(bytes, part)))
			return err
		})
	}
	return err
}

// end stops the generators, writes once more, and reads all keys and the last events from each member. It returns the
// history also with an error.
func (w *workload) end(ctx context.Context, cancel context.CancelFunc) ([]report.ClientReport, error) {
	// Some generators' calls have no timeout, and the collectors have none.
	timer := time.AfterFunc(waitTimeout, cancel)
	defer timer.Stop()
	close(w.finish)
	w.stopUnrecorded()
	w.running.Wait()

	var last int64
	err := w.pad(ctx, 1, w.endpoints)
	for _, endpoint := range w.endpoints {
		reader, failure := w.writers.NewClient([]string{endpoint})
		if failure == nil {
			failure = retry(ctx, "the last read", func(call context.Context) error {
				response, err := reader.Range(call, "!", "~", 0, 0, false)
				if err == nil {
					last = max(last, response.Header.Revision)
				}
				return err
			})
		}
		err = errors.Join(err, failure)
	}
	w.lastRevision <- last
	err = errors.Join(err, retry(ctx, "the last events", func(context.Context) error {
		if seen := w.seen.Load(); seen < last {
			return fmt.Errorf("a watch has reached revision %d of %d", seen, last)
		}
		return nil
	}))
	select {
	case failure := <-w.collected:
		err = errors.Join(err, failure)
	case <-ctx.Done():
		err = errors.Join(err, errors.New("a member has not sent its last events"))
	}
	return append(w.writers.Reports(), w.readers.Reports()...), err
}
