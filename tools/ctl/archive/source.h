// The cluster that a continuous backup reads, through etcd's public API.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>

#include "backup/change_stream.h"
#include "tools/ctl/agent_log.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::archive {

// The source no longer continues the history that was followed.
struct HistoryBroken : Failure {
  explicit HistoryBroken(const std::string& message) : Failure(kError, message) {}
};

// [thread-safe] A request that fails is thrown as Failure.
class Source {
 public:
  struct Count {
    uint64_t cluster_id = 0;
    int64_t revision = 0;  // the current one
    int64_t keys = 0;      // at the revision that was asked for
  };

  // `context` is borrowed. A stop request ends all calls.
  Source(const Context& context, std::stop_token stop) : context_(context), stop_(std::move(stop)) {}

  // Fails if the server is too old or the user is not root. Returns a warning, or nothing.
  std::string check_access() const;
  // Linearizable and cheap. Without `timeout`, it has the connection's.
  pb::ResponseHeader header(std::optional<client::Duration> timeout = {}) const;
  // At `revision`, or with 0 now. Nothing if that revision is compacted or in the future.
  std::optional<Count> count_keys(int64_t revision) const;
  // The compacted revision, given one that it had before.
  int64_t compacted(int64_t known) const;
  pb::AuthStatusResponse auth_status() const;
  std::vector<int64_t> leases() const;
  // 0 if the lease has ended.
  int64_t granted_ttl(int64_t lease) const;
  // Checks its SHA-256.
  void download_snapshot(const std::function<void(std::string_view)>& append) const;
  // A watch of all keys that has been created. It does not fail over.
  std::unique_ptr<client::Stream> watch(int64_t start_revision) const;

 private:
  template <typename Response>
  Response call(std::string_view method, const Message& request) const {
    return context_.call<Response>(method, request, {.stop = stop_});
  }

  const Context& context_;
  const std::stop_token stop_;
};

// Follows the source's history on a thread of its own. After each reconnection it proves that the history is
// still the same. [thread-safe]
class Follower {
 public:
  // It stops reading when it holds so much.
  static constexpr uint64_t kMaxBytes = 16 << 20;

  struct State {
    bool is_verified = false;  // connected to the same history
    bool is_full = false;
    int64_t revision = 0;
    std::string broken{};  // why it has stopped for good
  };

  // `context` and `log` are borrowed.
  Follower(const Context& context, AgentLog& log, uint64_t cluster_id, backup::ChangeAssembler assembler);

  State state() const;
  // *digests: those at the end of the batch.
  backup::ChangeBatch take(std::string* digests);
  // Connects anew. The state is not verified until that connection has proved the history.
  void reconnect();

 private:
  void run(const std::stop_token& stop);
  std::shared_ptr<client::Stream> connect(const Source& source);
  void read(client::Stream& stream, const std::stop_token& stop);

  const Context& context_;
  AgentLog& log_;
  const uint64_t cluster_id_;
  mutable std::mutex mutex_;
  std::condition_variable_any has_room_;
  backup::ChangeAssembler assembler_;
  State state_;
  bool must_reconnect_ = false;
  std::shared_ptr<client::Stream> stream_;
  std::jthread thread_;
};

}  // namespace quorate::ctl::archive
