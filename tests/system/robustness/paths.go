package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A path is a part of Quorate that etcd's traffic alone does not reach.
type path struct {
	name         string
	flags        []string
	padding      int // the bytes of a further client's values, on the generators' keys
	leaseClients int // that grant and revoke leases without keys, which changes no revision, and is not recorded
	proof        string
	least        float64 // the value that the metric `proof` must reach on some member
}

// The round computes this figure from two metrics, for each time between two faults.
const entriesPerWrite = "entries in a write of the WAL"

var paths = []path{
	{name: "plain"},
	{name: "io-threads", flags: []string{"--io-threads=2", "--io-threads-eager"},
		proof: "quorate_io_thread_connections", least: 1},
	{name: "uncached", flags: []string{"--cache-bytes=65536"}, padding: 16 << 10,
		proof: "quorate_cache_misses_total", least: 20},
	{name: "deep-batches", leaseClients: 256, proof: entriesPerWrite, least: 16},
}

func pathNames() (names []string) {
	for _, one := range paths {
		names = append(names, one.name)
	}
	return names
}

func churnLeases(ctx context.Context, client *clientv3.Client, clients int, done *sync.WaitGroup) {
	for range clients {
		done.Go(func() {
			for ctx.Err() == nil {
				lease, err := client.Grant(ctx, 3600)
				if err == nil {
					_, err = client.Revoke(ctx, lease.ID)
				}
				if err != nil {
					pause(ctx, pollInterval)
				}
			}
		})
	}
}

// In a plugins.toml.
var (
	comment    = regexp.MustCompile(`#.*`)
	pluginName = regexp.MustCompile(`\b(plugin|transport)["']?\s*=\s*["']((?:storage|transport|auth)-[^"']+)`)
)

// checkProofs reports what the plan has asked for, and the members' metrics do not show.
func checkProofs(p plan, highest map[string]float64) error {
	needed := map[string]float64{}
	if p.path.proof != "" {
		needed[p.path.proof] = p.path.least
	}
	metrics := map[string]string{"plugin": "quorate_plugin_info", "transport": "quorate_peer_transport_info"}
	for _, match := range pluginName.FindAllStringSubmatch(comment.ReplaceAllString(p.pluginsText, ""), -1) {
		needed[metrics[match[1]]+" "+match[2]] = 1
	}
	var missed []error
	for name, least := range needed {
		if highest[name] < least {
			missed = append(missed, fmt.Errorf("%s was %.3g, and must reach %g", name, highest[name], least))
		}
	}
	return errors.Join(missed...)
}
