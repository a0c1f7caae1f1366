package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// More faults leave more requests unanswered, and the model's states grow exponentially with those.
const faultsPerRound = 4

var engines = []string{"rocksdb", "leveldb", "lmdb", "memory"}

type profile struct {
	name    string
	traffic traffic.Traffic
}

// The first three write etcd's keys, and the others those of Kubernetes.
var profiles = []profile{
	{"EtcdPutDeleteLease", traffic.EtcdPutDeleteLease}, {"EtcdPut", traffic.EtcdPut},
	{"EtcdDelete", traffic.EtcdDelete},
	{"Kubernetes", traffic.Kubernetes}, {"KubernetesCreateDelete", traffic.KubernetesCreateDelete},
}

// A plan is all that a seed decides about a round. The generators' requests and their timing are not seeded.
type plan struct {
	seed                uint64
	server, firstServer string
	isEtcd              bool
	plugins             string // the operator's file; otherwise one is written for the engine and the transport
	pluginsText         string // of either file
	engine, transport   string
	path                path
	profile             profile
	faults              []string
	control             string
}

func (p plan) String() string {
	words := slices.DeleteFunc([]string{p.profile.name, p.engine, p.transport, p.path.name, p.control},
		func(word string) bool { return word == "" })
	return strings.Join(words, ", ") + "; " + strings.Join(p.faults, ", ")
}

type planner struct {
	options
	isEtcd      bool
	pluginsText string
}

func newPlanner(o options) (*planner, error) {
	for _, file := range []*string{&o.server, &o.oldServer, &o.plugins} {
		if *file == "" {
			continue
		}
		if _, err := os.Stat(*file); err != nil {
			return nil, err
		}
		*file, _ = filepath.Abs(*file)
	}
	version, err := exec.Command(o.server, "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w", o.server, err)
	}
	isEtcd := !strings.HasPrefix(string(version), "quorate ")
	for _, name := range o.faults {
		if !slices.Contains(faultNames(), name) {
			return nil, fmt.Errorf("there is no fault %q; choose from %s", name, strings.Join(faultNames(), ","))
		}
	}
	switch {
	case slices.Contains(o.faults, upgrade) && o.oldServer == "":
		return nil, errors.New("the fault upgrade needs -upgrade-from")
	case o.path != "" && !slices.Contains(pathNames(), o.path):
		return nil, fmt.Errorf("there is no path %q; choose from %s", o.path, strings.Join(pathNames(), ", "))
	case o.control != "" && !slices.Contains(controls, o.control):
		return nil, fmt.Errorf("there is no control %q; choose from %s", o.control, strings.Join(controls, ", "))
	case o.engine != "" && o.plugins != "":
		return nil, errors.New("-plugins names the engine already; leave out -engine")
	case isEtcd && o.engine+o.plugins+o.path != "":
		return nil, errors.New("etcd has no -engine, -plugins or -path")
	}
	var text []byte
	if o.plugins != "" {
		text, err = os.ReadFile(o.plugins)
	}
	return &planner{o, isEtcd, string(text)}, err
}

// plan counts through the engines, paths and transports, so that any 32 consecutive seeds have each combination.
func (p *planner) plan(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	one := plan{seed: seed, server: p.server, firstServer: p.server, isEtcd: p.isEtcd, plugins: p.plugins,
		pluginsText: p.pluginsText, path: paths[0], profile: profiles[seed%uint64(len(profiles))], faults: p.faults,
		control: p.control}
	if !p.isEtcd && p.control == "" {
		one.path = paths[(seed+seed/4)%uint64(len(paths))]
	}
	if p.path != "" {
		one.path = paths[slices.Index(pathNames(), p.path)]
	}
	if one.path.padding > 0 {
		one.profile = profiles[seed%3]
	}
	if !p.isEtcd && p.plugins == "" {
		one.engine = strings.TrimPrefix(p.engine, "storage-")
		if one.engine == "" {
			one.engine = engines[seed%uint64(len(engines))]
		}
		one.transport = []string{"grpc", "tcp"}[(seed+seed/16)%2]
		one.pluginsText = one.pluginsFile()
	}
	if p.control != "" {
		one.profile, one.faults = profiles[1], []string{controlFaults[p.control]}
	} else if one.faults == nil {
		names := slices.DeleteFunc(faultNames(), func(name string) bool { return name == upgrade && p.oldServer == "" })
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		one.faults = names[:faultsPerRound]
		if one.faults[faultsPerRound-1] == upgrade {
			slices.Reverse(one.faults) // or else only the old server would meet a fault
		}
	}
	if slices.Contains(one.faults, upgrade) {
		one.firstServer = p.oldServer
	}
	return one
}

func (p plan) pluginsFile() string {
	text := fmt.Sprintf("[storage]\nplugin = %q\n", "storage-"+p.engine)
	text += "[[transport]]\nplugin = \"transport-grpc\"\n[[transport]]\nplugin = \"transport-http\"\n"
	if p.transport == "tcp" {
		text += "[[transport]]\nplugin = \"transport-tcp\"\nlisteners = [\"peer\"]\n"
	}
	return text + fmt.Sprintf("[peer]\ntransport = %q\n", "transport-"+p.transport)
}
