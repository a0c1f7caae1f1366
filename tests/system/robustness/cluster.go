package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	clusterSize  = 3
	pollInterval = 50 * time.Millisecond
	callTimeout  = 2 * time.Second
	waitTimeout  = 60 * time.Second // for anything that a healthy cluster does in a moment
)

type member struct {
	index                          int
	name, binary, data             string
	clientURL, listenURL, proxyURL string
	client                         *clientv3.Client // for calls that are not recorded
	process                        *os.Process
	ended                          chan struct{}
	state                          *os.ProcessState // once `ended` is closed
}

// A cluster is used by one goroutine.
type cluster struct {
	members   []*member
	network   *network
	flags     []string
	isEtcd    bool
	server    string
	listeners []net.Listener
	highest   map[string]float64 // of each metric, over all members and their restarts
	upgraded  time.Time
}

func pause(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}

// A fatal error ends retry() at once.
type fatal struct{ error }

// retry repeats an attempt, each with a timeout of its own, until it succeeds or waitTimeout has passed.
func retry(ctx context.Context, what string, attempt func(context.Context) error) error {
	for end := time.Now().Add(waitTimeout); ; pause(ctx, pollInterval) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := attempt(call)
		cancel()
		if err == nil || errors.As(err, &fatal{}) {
			return err
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return fmt.Errorf("waited in vain for %s: %w", what, err)
		}
	}
}

// listen takes a free port below the kernel's ephemeral ones, so that no connection takes it while a member is down.
func listen() (listener net.Listener, err error) {
	for range 1000 {
		if listener, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 10000+rand.IntN(20000))); err == nil {
			break
		}
	}
	return listener, err
}

func newClient(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
}

// newCluster starts nothing. The caller must close the cluster also after an error.
func newCluster(p plan, folder string) (*cluster, error) {
	c := &cluster{network: newNetwork(), isEtcd: p.isEtcd, server: p.server, highest: map[string]float64{},
		flags: slices.Concat([]string{"--heartbeat-interval=50", "--election-timeout=500"}, p.path.flags)}
	// Both servers keep little of their log with these, so that a member soon needs a snapshot.
	if p.isEtcd {
		c.flags = append(c.flags, "--snapshot-count=50", "--snapshot-catchup-entries=50")
	} else {
		plugins := p.plugins
		if plugins == "" {
			plugins = filepath.Join(folder, "plugins.toml")
			if err := os.WriteFile(plugins, []byte(p.pluginsText), 0o644); err != nil {
				return c, err
			}
		}
		c.flags = append(c.flags, "--memory-bytes=128MiB", "--plugins="+plugins)
	}
	for range 3 * clusterSize {
		listener, err := listen()
		if err != nil {
			return c, err
		}
		c.listeners = append(c.listeners, listener)
	}
	for index := range clusterSize {
		client, peer, proxy := c.listeners[3*index], c.listeners[3*index+1], c.listeners[3*index+2]
		name := fmt.Sprintf("m%d", index)
		m := &member{index: index, name: name, binary: p.firstServer, data: filepath.Join(folder, name),
			clientURL: "http://" + client.Addr().String(), listenURL: "http://" + peer.Addr().String(),
			proxyURL: "http://" + proxy.Addr().String()}
		go c.network.serve(proxy, index, peer.Addr().String())
		err := errors.Join(client.Close(), peer.Close())
		if err == nil {
			m.client, err = newClient(m.clientURL)
		}
		if err != nil {
			return c, err
		}
		c.members = append(c.members, m)
	}
	return c, nil
}

func (c *cluster) close() {
	c.network.heal()
	for _, m := range c.members {
		m.kill()
		m.client.Close()
	}
	for _, listener := range c.listeners {
		listener.Close()
	}
}

func (c *cluster) endpoints() (urls []string) {
	for _, m := range c.members {
		urls = append(urls, m.clientURL)
	}
	return urls
}

// start runs the members' processes. Only a member without data reads `state`.
func (c *cluster) start(state string, members ...*member) error {
	var peers []string
	for _, m := range c.members {
		peers = append(peers, m.name+"="+m.proxyURL)
	}
	for _, m := range members {
		log, err := os.OpenFile(m.data+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		command := exec.Command(m.binary, slices.Concat(c.flags, []string{"--name=" + m.name, "--data-dir=" + m.data,
			"--listen-client-urls=" + m.clientURL, "--advertise-client-urls=" + m.clientURL,
			"--listen-peer-urls=" + m.listenURL, "--initial-advertise-peer-urls=" + m.proxyURL,
			"--initial-cluster=" + strings.Join(peers, ","), "--initial-cluster-state=" + state})...)
		// The shell's settings could point a member at another cluster.
		command.Env = slices.DeleteFunc(os.Environ(), func(one string) bool {
			return strings.HasPrefix(one, "ETCD_") || strings.HasPrefix(one, "QUORATE_")
		})
		command.Stdout, command.Stderr = log, log
		command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
		if err := errors.Join(command.Start(), log.Close()); err != nil {
			return err
		}
		ended := make(chan struct{})
		m.process, m.ended = command.Process, ended
		c.network.setProcess(m.index, m.process.Pid)
		go func() {
			_ = command.Wait() // stop() and checkRunning() judge the state
			m.state = command.ProcessState
			close(ended)
		}()
	}
	return nil
}

func (m *member) kill() {
	if m.process == nil {
		return
	}
	select {
	case <-m.ended:
	default:
		_ = syscall.Kill(-m.process.Pid, syscall.SIGKILL) // with a wrapper's children
		<-m.ended
	}
}

func (m *member) stop() error {
	if err := m.process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-m.ended:
		// etcd raises the signal again.
		if status := m.state.Sys().(syscall.WaitStatus); !m.state.Success() && status.Signal() != syscall.SIGTERM {
			return fmt.Errorf("%s has ended with %q after SIGTERM", m.name, m.state)
		}
		return nil
	case <-time.After(waitTimeout):
		return fmt.Errorf("%s has not stopped after SIGTERM", m.name)
	}
}

// checkRunning reports a member that has ended by itself. No fault may be under way.
func (c *cluster) checkRunning() error {
	for _, m := range c.members {
		select {
		case <-m.ended:
			log, _ := os.ReadFile(m.data + ".log")
			lines := strings.Split(strings.TrimSpace(string(log)), "\n")
			return fatal{fmt.Errorf("%s has ended with %q, and its log ends with: %s", m.name, m.state,
				lines[len(lines)-1])}
		default:
		}
	}
	return nil
}

// awaitHealth returns once each member serves a linearizable read.
func (c *cluster) awaitHealth(ctx context.Context) error {
	for _, m := range c.members {
		err := retry(ctx, m.name+" to serve", func(call context.Context) error {
			if err := c.checkRunning(); err != nil {
				return err
			}
			// The client would otherwise wait for seconds before it dials again.
			m.client.ActiveConnection().ResetConnectBackoff()
			_, err := m.client.Get(call, "health")
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// roles returns the leader first, and each member's ID.
func (c *cluster) roles(ctx context.Context) (ordered []*member, ids map[*member]uint64, err error) {
	err = retry(ctx, "a leader", func(call context.Context) error {
		ordered, ids = nil, map[*member]uint64{}
		if err := c.checkRunning(); err != nil {
			return err
		}
		leaders := 0
		for _, m := range c.members {
			status, err := m.client.Maintenance.Status(call, m.clientURL)
			if err != nil {
				return err
			}
			if ids[m] = status.Header.MemberId; status.Leader == ids[m] {
				ordered = append([]*member{m}, ordered...)
				leaders++
			} else {
				ordered = append(ordered, m)
			}
		}
		if leaders != 1 {
			return fmt.Errorf("%d members claim to lead", leaders)
		}
		return nil
	})
	return ordered, ids, err
}

var sample = regexp.MustCompile(`(?m)^(\w+)(?:\{plugin="([^"]*)".*\}|\{.*\})? (\S+)$`)

// metrics sums each family. A plugin's name stays, after a space. A member without transport-http has none.
func (m *member) metrics() map[string]float64 {
	values := map[string]float64{}
	client := http.Client{Timeout: 5 * callTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(m.clientURL + "/metrics")
	if err != nil {
		return values
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	for _, match := range sample.FindAllStringSubmatch(string(text), -1) {
		value, _ := strconv.ParseFloat(match[3], 64)
		values[strings.TrimSpace(match[1]+" "+match[2])] += value
	}
	return values
}

// observe lets the traffic run for that time, and notes the members' metrics.
func (c *cluster) observe(ctx context.Context, duration time.Duration) {
	var before []map[string]float64
	for _, m := range c.members {
		before = append(before, m.metrics())
	}
	pause(ctx, duration)
	for i, m := range c.members {
		after := m.metrics()
		growth := func(name string) float64 { return after[name] - before[i][name] }
		if writes := growth("etcd_disk_wal_write_duration_seconds_count"); writes > 0 && len(before[i]) > 0 {
			after[entriesPerWrite] = growth("etcd_server_proposals_committed_total") / writes
		}
		for name, value := range after {
			c.highest[name] = max(c.highest[name], value)
		}
	}
}
