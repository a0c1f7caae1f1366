package main

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// A control is a real misbehavior of the cluster, which shows that a round can fail.
const (
	staleRead = "stale-read"
	lostEvent = "lost-event"
	lostWrite = "lost-write"
)

var controls = []string{staleRead, lostEvent, lostWrite}

var controlFaults = map[string]string{staleRead: "cut-first", lostEvent: "transfer", lostWrite: "roll-back"}

var controlValidators = map[string]string{staleRead: "linearization", lostEvent: "watch", lostWrite: "linearization"}

// finds holds only for a violation from the control's own validator, since another one would not show that it works.
func (v verdict) finds(control string) bool {
	return control != "" && v.outcome == violation && strings.HasPrefix(v.detail, controlValidators[control]+":")
}

var faultsOfControls = []fault{
	{"cut-first", func(s scene) error { return s.isolate(s.members[0], true, true) }},
	{"roll-back", rollBack},
}

// rollBack gives all members an earlier copy of their data, as disks that ignore fsync would.
func rollBack(s scene) error {
	var failures []error
	for _, m := range s.members {
		m.kill()
		failures = append(failures, os.CopyFS(m.data+".copy", os.DirFS(m.data)))
	}
	failures = append(failures, s.start("existing", s.members...), s.awaitHealth(s.ctx), s.pad(1, nil))
	pause(s.ctx, time.Second)
	for _, m := range s.members {
		m.kill()
		failures = append(failures, os.RemoveAll(m.data), os.Rename(m.data+".copy", m.data))
	}
	return errors.Join(append(failures, s.start("existing", s.members...))...)
}

// A liar relays the calls of a member's clients, and turns linearizable reads into serializable ones, or drops events.
type liar struct {
	control string
	member  *grpc.ClientConn
	events  atomic.Int64
}

// startLiar returns the endpoint that takes the member's place.
func startLiar(ctx context.Context, control string, m *member) (string, error) {
	listener, err := listen()
	if err != nil {
		return "", err
	}
	l := &liar{control: control, member: m.client.ActiveConnection()}
	server := grpc.NewServer(grpc.UnknownServiceHandler(l.relay))
	context.AfterFunc(ctx, server.Stop)
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	return "http://" + listener.Addr().String(), nil
}

func (l *liar) relay(_ any, caller grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(caller)
	kind := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	callee, err := l.member.NewStream(caller.Context(), kind, method)
	if err != nil {
		return err
	}
	go func() {
		for {
			// An empty message keeps all fields as unknown ones.
			var request proto.Message = &emptypb.Empty{}
			if l.control == staleRead && method == "/etcdserverpb.KV/Range" {
				request = &pb.RangeRequest{}
			}
			if caller.RecvMsg(request) != nil {
				_ = callee.CloseSend() // the loop below reports a failure
				return
			}
			if read, ok := request.(*pb.RangeRequest); ok && read.Revision == 0 {
				read.Serializable = true
			}
			if callee.SendMsg(request) != nil {
				return
			}
		}
	}()
	for {
		var response proto.Message = &emptypb.Empty{}
		if l.control == lostEvent && method == "/etcdserverpb.Watch/Watch" {
			response = &pb.WatchResponse{}
		}
		if err := callee.RecvMsg(response); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return status.Convert(err).Err()
		}
		if watch, ok := response.(*pb.WatchResponse); ok && len(watch.Events) > 0 && l.events.Add(1)%100 == 0 {
			continue
		}
		if err := caller.SendMsg(response); err != nil {
			return err
		}
	}
}

func faultNamed(name string) fault {
	all := slices.Concat(faults, faultsOfControls)
	return all[slices.IndexFunc(all, func(one fault) bool { return one.name == name })]
}
