// A cluster of whole nodes in one process: each on a machine of its own with a virtual disk, all on one
// virtual time and network, talking to each other and to clients over real transport plugins.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/node.h"
#include "support/fake_auth.h"
#include "support/log_engine.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "support/virtual_client.h"
#include "support/virtual_net.h"
#include "support/virtual_time.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::test {

// What the machines of a cluster say, in one order and with true time. Only the newest lines are kept.
class Timeline {
 public:
  explicit Timeline(VirtualTime* time) : time_(time) {}
  void add(const std::string& who, std::string_view what);
  std::string text() const;

 private:
  static constexpr size_t kLines = 4000;
  VirtualTime* const time_;
  std::deque<std::string> lines_;
};

class ClusterRig {
 public:
  struct Options {
    uint64_t seed = 1;
    size_t members = 3;              // the initial cluster
    std::string transport = "grpc";  // between members, and to clients
    // Of every member: a storage plugin, or "log" (log_engine.h), which alone gives repeatable runs and keeps
    // its data.
    std::string engine = "log";
    uint64_t traced_seed = 0;  // names the run, if `seed` was derived from it
  };

  // What a member's disk costs it, in virtual time.
  struct Disk {
    uint64_t sync_ns = 130'000;
    uint64_t write_ns = 5'000;
    uint64_t read_ns = 20'000;
    uint64_t slower = 1;                                          // times all of that
    uint64_t stalled_until_ns = 0;                                // true time: nothing is answered before
    uint64_t slow_sync_ns = 0;                                    // added to each sync
    enum class Part { kAll, kLog, kEngine } faulty = Part::kAll;  // the files that those two concern
  };

  // One machine. What is on its disk stays when the process ends.
  struct Member {
    size_t number = 0;
    std::string name;  // of the machine and the member: "n0"
    std::string peer_url, client_url;
    std::unique_ptr<Machine> machine;
    plugin::Ref<FaultFiles> files = plugin::make<FaultFiles>();
    Disk disk;
    EngineLies lies;
    std::unique_ptr<FakeAuth> auth;
    plugin::Ref<SeededRandom> random;
    plugin::Ref<plugin::Log> log;
    NodeOptions options;                                    // for the next start
    CallerLimits limits;                                    // for the next start
    plugin::TransportLimits client_limits = peer_limits();  // for the next start
    flow::Limits buffers = VirtualNet::kAmple;              // of its clients, for the next start
    std::string engine;                                     // the plugin
    plugin::CallHandler* peer_proxy = nullptr;  // borrowed; from the next start on it gets the peers' calls

    // Of the process that runs, or ran last.
    std::unique_ptr<Node> node;
    uint64_t starts = 0;
    bool serving = false;  // lets clients in, where a host listens for them
    bool ready = false;
    bool removed = false;
    std::string fatal;  // why it asked to be stopped
    bool running() const { return node != nullptr; }
    bool joined() const { return running() && node->member_id() != 0; }  // else it asks who it is

    std::unique_ptr<VirtualDialer> dialer;
    std::unique_ptr<SourceDialer> source;
    plugin::Ref<PluginHost> host;
    plugin::Ref<plugin::Engine> engine_object;
    plugin::Ref<plugin::Transport> transport;
  };

  explicit ClusterRig(Options options);
  ~ClusterRig();

  VirtualTime time;
  VirtualNet net;
  Timeline timeline{&time};

  const Options& options() const { return options_; }
  size_t size() const { return members_.size(); }
  Member& member(size_t i) { return *members_[i]; }
  // Another machine, whose node is not in the initial cluster; start it with options of its own.
  Member& add_machine();

  // Another disk for the machine. REQUIRES: nothing runs there.
  void set_disk(size_t i, plugin::Ref<FaultFiles> files);
  // Makes its data directory from a snapshot, without a bump. REQUIRES: nothing runs there.
  plugin::Status restore(size_t i, const std::string& snapshot);
  plugin::Status start(size_t i);
  void start_all();     // throws where one does not start
  void kill(size_t i);  // SIGKILL: the disk keeps everything that was written
  void power_cut(size_t i, PowerCut cut);
  // The end of a process whose node has drained. False: closing it failed.
  bool close(size_t i);
  // SIGTERM; false: it did not drain in that time, and was killed.
  bool stop(size_t i, uint64_t patience_ns = 20'000'000'000);

  // Runs until every running member is ready.
  bool run_until_ready(uint64_t patience_ns = 10'000'000'000);
  // Whose Raft says that it leads, with the highest term, of the members `first` to `end` - 1; size():
  // nobody.
  size_t leader(size_t first = 0, size_t end = SIZE_MAX);
  std::string logs() const { return timeline.text(); }  // for messages

  // ---- A client on a machine of its own
  VirtualClient& client() { return *client_; }
  // Another one, whose links the network knows by that name.
  // With kClient, it takes only 64 KiB of a stream that it does not read.
  VirtualClient& add_client(const std::string& name, const plugin::TransportLimits& limits,
                            plugin::ListenerRole role = plugin::ListenerRole::kPeer);
  Machine& client_machine() { return *client_machine_; }
  // A unary call to a member; runs until it has ended.
  template <typename Request>
  plugin::Ref<RemoteCall> call(size_t i, std::string_view method, const Request& request,
                               uint64_t patience_ns = 10'000'000'000) {
    auto call = client_->call(member(i).client_url, method, request, patience_ns);
    time.run_until([&] { return call->ended; }, 2 * patience_ns);
    return call;
  }

  static plugin::TransportLimits peer_limits();

 private:
  Member& new_machine();
  void listen(Member& member);
  void spend_on_disk(Member& member, FileOp op, const std::string& path);
  uint64_t make_engine(Member& member);  // its capabilities
  void end_process(Member& member);

  const Options options_;
  Dice dice_;
  std::vector<std::unique_ptr<Member>> members_;
  std::unique_ptr<Machine> client_machine_;
  plugin::Ref<SeededRandom> client_random_;
  plugin::Ref<PluginHost> client_host_;
  plugin::Ref<plugin::Transport> client_transport_;
  std::unique_ptr<VirtualClient> client_;
  std::map<std::string, std::unique_ptr<VirtualClient>> more_clients_;
};

}  // namespace quorate::test
