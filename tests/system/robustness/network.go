package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// A network relays the members' peer connections on loopback. A cut holds the bytes from one member to another, as
// lost packets would, whichever of the two has opened the connection.
type network struct {
	mutex   sync.Mutex
	changed *sync.Cond
	cuts    map[[2]int]bool
	held    int // bytes, since the last heal()
	pids    [clusterSize]int
	known   [clusterSize]bool // a connection was traced to this member's process
}

func newNetwork() *network {
	n := &network{cuts: map[[2]int]bool{}}
	n.changed = sync.NewCond(&n.mutex)
	return n
}

func (n *network) change(edit func()) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	edit()
	n.changed.Broadcast()
}

func (n *network) cut(from, to int)       { n.change(func() { n.cuts[[2]int{from, to}] = true }) }
func (n *network) setProcess(at, pid int) { n.change(func() { n.pids[at] = pid }) }

// heal ends all cuts, and returns how many bytes they have held.
func (n *network) heal() (held int) {
	n.change(func() {
		clear(n.cuts)
		held, n.held = n.held, 0
	})
	return held
}

// checkProcesses fails for a server that runs as a child of the started process, where no cut or signal reaches it.
func (n *network) checkProcesses() error {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.known == [clusterSize]bool{} {
		return errors.New("no peer connection comes from a process that was started; a wrapper must exec the server")
	}
	return nil
}

// serve relays to the member `to` until the listener is closed.
func (n *network) serve(listener net.Listener, to int, address string) {
	for {
		caller, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer caller.Close()
			callee, err := net.Dial("tcp", address)
			if err != nil {
				return
			}
			from := n.ownerOf(caller)
			go n.relay(callee, caller, [2]int{to, from})
			n.relay(caller, callee, [2]int{from, to})
		}()
	}
}

func (n *network) relay(source io.Reader, sink net.Conn, direction [2]int) {
	defer sink.Close()
	buffer := make([]byte, 64<<10)
	for {
		count, err := source.Read(buffer)
		n.mutex.Lock()
		if n.cuts[direction] {
			n.held += count
		}
		for n.cuts[direction] {
			n.changed.Wait()
		}
		n.mutex.Unlock()
		if _, failure := sink.Write(buffer[:count]); failure != nil || err != nil {
			return
		}
	}
}

// ownerOf finds the member that has opened an accepted connection, or returns -1 if its process has ended. All come
// from one address, so only the kernel's table of sockets tells them apart.
func (n *network) ownerOf(accepted net.Conn) int {
	table, _ := os.ReadFile("/proc/net/tcp")
	port := func(address net.Addr) string { return fmt.Sprintf(":%04X", address.(*net.TCPAddr).Port) }
	var socket string
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) > 9 && strings.HasSuffix(fields[1], port(accepted.RemoteAddr())) &&
			strings.HasSuffix(fields[2], port(accepted.LocalAddr())) {
			socket = "socket:[" + fields[9] + "]"
		}
	}
	n.mutex.Lock()
	pids := n.pids
	n.mutex.Unlock()
	for at, pid := range pids {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, descriptor := range descriptors {
			if target, err := os.Readlink(descriptor); err == nil && target == socket {
				n.change(func() { n.known[at] = true })
				return at
			}
		}
	}
	return -1
}
