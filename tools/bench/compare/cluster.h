// Server processes on loopback ports or Unix sockets, started and measured by `compare`.
#pragma once

#include <sys/types.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/session.h"
#include "libs/io/base/scratch_directory.h"

namespace quorate::bench {

struct ScratchDirectory : host::ScratchDirectory {
  explicit ScratchDirectory(const std::string& parent) : host::ScratchDirectory(parent, "quorate-bench-") {}
};

// A child process with its output in a file. It is killed by the destructor, or when this process dies.
class Process {
 public:
  // Without `directory`, it keeps the working directory.
  Process(const std::vector<std::string>& argv, const std::string& log, const std::string& directory = {});
  ~Process();
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  pid_t pid() const { return pid_; }
  bool running();
  void terminate();
  bool wait(uint64_t timeout_ns);
  std::string ending() const;  // once it has ended: "exited with status 1"

 private:
  pid_t pid_;
  bool ended_ = false;
  int status_ = 0;
};

// What a command prints. Throws Failure unless it succeeds in time.
std::string output_of(const std::vector<std::string>& argv, const std::string& scratch,
                      uint64_t timeout_ns = 30 * kSecond);

// The etcdutl or etcdctl beside an etcd. Throws Failure unless it can restore snapshots.
std::string restore_tool_of(const std::string& etcd, const std::string& scratch);

// One of the things that are compared.
struct Server {
  std::string name, binary, version;
  std::vector<std::string> flags;
  std::string plugins;   // the text of plugins.toml; empty for etcd
  std::string snapshot;  // of --from-snapshot: the copy that this server restores. Its data is private, so
  // the server listens on Unix sockets in the cluster's directory
  std::map<std::string, std::string> sha256;  // of the program and of each plugin
  std::vector<std::string> engine;            // its library, and then KEY=VALUE for each option
  std::map<std::string, std::string> files;   // the identity of each hashed file, by its path
};

class Cluster {
 public:
  Cluster(const Server& server, size_t members, bool tls, const std::string& parent);

  // Returns the seconds until every member has served a linearizable read.
  double start(uint64_t timeout_ns);
  // The same for a new cluster that is restored from `snapshot`. The seconds include the restore.
  double start_from(const std::string& snapshot, uint64_t timeout_ns);
  void stop(uint64_t timeout_ns);
  void kill();  // only start() may follow
  // Adds a learner and starts it, without waiting for it. Returns its id.
  uint64_t add_learner();
  // A path for a file that is removed with the cluster.
  std::string scratch_file(const std::string& name) const { return directory_.path() + "/" + name; }
  // Replaces the stopped cluster by a single member that is restored from `snapshot`, for etcd with the
  // etcdutl or etcdctl beside it. Returns the seconds until that member has served a linearizable read.
  double restore(const std::string& snapshot, uint64_t timeout_ns);
  size_t size() const { return members_.size(); }
  // Waits for background work such as flushes and compactions, at most this long.
  void settle(uint64_t timeout_ns);
  // Throws Failure with the end of its log if a member has ended.
  void check_alive();
  // `options` with the endpoints filled in, for load on the leader.
  Target target(Target options) const;

  // Of each member's main thread, which is Quorate's event loop.
  std::vector<uint64_t> loop_cpu_ns() const;
  uint64_t highest_memory_bytes(const char* field) const;  // of /proc/PID/status
  void reset_peak_memory() const;                          // VmHWM
  void drop_page_cache() const;                            // of the members' files, as far as it is clean
  void page_out() const;   // the same, also for what they have mapped, as far as the kernel permits
  bool maps_data() const;  // then read_bytes() misses the engine's reads

  // Sums over all members.
  uint64_t cpu_ns() const;
  uint64_t merge_cpu_ns() const;                   // of RocksDB's threads for that; 0 with other engines
  uint64_t memory_bytes(const char* field) const;  // of /proc/PID/status
  uint64_t read_bytes() const;  // by system calls since their start, from the page cache too
  uint64_t device_read_bytes() const;
  uint64_t written_bytes() const;
  uint64_t disk_bytes(bool with_wal = true) const;
  // What the block device under the data has written for anybody, after a sync. Empty if there is none.
  std::optional<uint64_t> device_written_bytes() const;

 private:
  struct Member {
    std::string url, peer_url, data, log;
    std::vector<std::string> argv;
    std::unique_ptr<Process> process;
  };

  void add_member(int client_port, int peer_port, const char* cluster_state);
  std::string url_of(int port) const;

  const std::string binary_;
  const bool is_etcd_, is_private_;
  ScratchDirectory directory_;  // before members_: they must end before it is removed
  std::string certificate_;
  std::string peers_;               // as in --initial-cluster
  std::vector<std::string> flags_;  // of all members
  std::vector<Member> members_;
};

}  // namespace quorate::bench
