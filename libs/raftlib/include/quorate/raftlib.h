// The Raft consensus algorithm as a state machine without I/O. The application supplies the clock, the
// network and the disk; docs/develop/raft-library.md shows the loop that connects them.
//
// Threads: a Node starts none and takes no lock. Call it from one thread at a time.
// Ownership: arguments are copied or moved, and results belong to the caller.
// Errors: wrong options or a stored state that is inconsistent throw std::invalid_argument, and calls in the
// wrong order std::logic_error; the Node is then unchanged. After std::bad_alloc it must be destroyed.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::raftlib {

// Never 0. A node that was removed, or has lost its storage, must come back under a new id.
using NodeId = uint64_t;

struct Membership {
  std::vector<NodeId> voters;
  std::vector<NodeId> learners;  // receive the log, but neither vote nor count for a majority
  friend bool operator==(const Membership&, const Membership&) = default;
};

struct MembershipChange {
  enum class Type : uint8_t { kAddVoter = 0, kAddLearner = 1, kRemove = 2 };  // kAddVoter promotes a learner
  Type type = Type::kAddVoter;
  NodeId node = 0;
  std::string context;  // the application's, such as the node's address
};

struct Entry {
  enum class Type : uint8_t {
    kCommand = 0,           // `data` is what was proposed
    kMembershipChange = 1,  // `data` is for decode_change()
    kNoOp = 2,              // a new leader's first entry
  };
  uint64_t index = 0;
  uint64_t term = 0;
  Type type = Type::kCommand;
  std::string data;
};

// None: the entry is no membership change.
std::optional<MembershipChange> decode_change(const Entry& entry);

struct HardState {
  uint64_t term = 0;
  NodeId vote = 0;
};

// The application's state after the entry at `index`.
struct Snapshot {
  uint64_t index = 0;
  uint64_t term = 0;
  Membership membership;
  std::string data;
};

// All that a node keeps on its disk. A node that joins a running cluster starts from the default.
struct StoredState {
  Snapshot snapshot;
  HardState hard_state;
  std::vector<Entry> entries;  // from snapshot.index + 1, without gaps
};

// The first state of a new cluster. Every founding voter must be given the same arguments, and store the
// result before it makes its Node.
StoredState bootstrap(std::vector<NodeId> voters, std::string data = {});

// The network may lose, delay, reorder and duplicate messages. Each has a checksum.
struct Message {
  NodeId to = 0;
  std::string bytes;
};

struct Read {
  uint64_t context = 0;
  // Serve the read once the entry at this index is applied. None: it has failed, and may be tried again.
  std::optional<uint64_t> index;
};

// Work for the application, in the order of the fields.
struct Ready {
  // 1. Send these. They need not wait for step 2: the Node holds back what depends on it.
  std::vector<Message> messages;

  // 2. Make these durable. If that fails, stop the process without calling advance().
  // If set: replace all that is stored with it, atomically. The next two fields are then empty.
  std::optional<StoredState> replacement;
  std::optional<HardState> hard_state;  // must be durable no later than `entries`
  std::vector<Entry> entries;           // replace the stored ones from the first one's index on

  // 3. If true, replacement->snapshot came from the leader: load its data into the state machine.
  bool restore_snapshot = false;
  // 4. Apply these. After a restart they begin again behind the stored snapshot.
  std::vector<Entry> committed;
  // 5. The results of read_index().
  std::vector<Read> reads;
};

// A proposal is committed when Ready::committed has an entry with its index and term. It has failed if that
// entry has another term. Otherwise, also when a snapshot passes over its index, the outcome is unknown.
struct Proposal {
  enum class Error : uint8_t {
    kNone,
    kNotLeader,  // see Status::leader
    kBusy,       // 64 MiB are uncommitted, or leadership or membership is changing; try again later
    kInvalid,    // the change names node 0, or would leave no voter or over 1,024 nodes
  };
  Error error = Error::kNone;  // with an error, nothing has happened
  uint64_t index = 0;
  uint64_t term = 0;
};

struct Status {
  NodeId leader = 0;  // 0: none is known
  uint64_t term = 0;
  uint64_t commit_index = 0;
  uint64_t applied_index = 0;
  Membership membership;  // as of commit_index
};

// With a tick every 10 ms, the defaults are a heartbeat every 100 ms and an election after 1 s.
struct Options {
  NodeId id = 0;
  uint64_t seed = 0;  // random, not 0, and new at every start. The same seed and calls give the same results
  uint32_t heartbeat_ticks = 10;
  uint32_t election_ticks = 100;        // at least three heartbeats
  uint32_t snapshot_retry_ticks = 500;  // a snapshot that is not acknowledged by then is sent again
  uint32_t max_append_bytes =
      1u << 20;  // of the entries in a message, up to 1 MiB; a larger entry goes alone
};

// One member of a cluster. A Node that was moved from may only be destroyed or assigned to.
class Node {
 public:
  // The state machine must be at state.snapshot.
  Node(const Options& options, StoredState state);
  Node(Node&&) noexcept;
  Node& operator=(Node&&) noexcept;
  ~Node();

  void tick();
  // `from` must be authenticated by the transport, which must also keep clusters apart. False: the bytes are
  // no message, and were ignored.
  bool step(NodeId from, std::string_view bytes);
  Proposal propose(std::string_view command);
  // One change at a time. It takes effect when it is committed.
  Proposal propose(const MembershipChange& change);
  // Starts a linearizable read, on any node; `context` comes back in Ready::reads. False: no leader is known.
  bool read_index(uint64_t context);
  // False: this node does not lead, or `to` is not another voter. Status::leader shows whether it succeeded.
  bool transfer_leadership(NodeId to);
  // `data` is the state machine at Status::applied_index. It is kept in memory for nodes that fall behind,
  // and the next Ready stores it in place of the log up to there. Not between ready() and advance().
  void compact(std::string data);

  // None: there is nothing to do. Otherwise call advance() before asking again; the methods from tick() to
  // transfer_leadership() may be called meanwhile.
  std::optional<Ready> ready();
  // The last Ready is durable and applied.
  void advance();

  Status status() const;
  // On the leader: the index up to which `node` is known to have stored the leader's log. It starts at 0 with
  // each new leader. A learner has caught up once this reaches a recent Status::commit_index.
  // None: this node does not lead, or `node` is not another voter or learner.
  std::optional<uint64_t> match_index(NodeId node) const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace quorate::raftlib
