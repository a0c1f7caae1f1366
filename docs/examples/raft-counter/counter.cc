// A replicated counter. See README.md.
#include <arpa/inet.h>
#include <poll.h>

#include <chrono>
#include <iostream>
#include <map>
#include <random>

#include "log_file.h"

namespace {

using Clock = std::chrono::steady_clock;
using Port = uint16_t;

constexpr auto kTick = std::chrono::milliseconds(10);
constexpr uint64_t kEntriesPerSnapshot = 20;  // small, so that snapshots are easy to watch

// UDP on the loopback interface. Raft makes up for lost datagrams.
class Socket {
 public:
  explicit Socket(Port port) : fd_(check(socket(AF_INET, SOCK_DGRAM, 0), "socket")) {
    const sockaddr_in own = address_of(port);
    check(bind(fd_, reinterpret_cast<const sockaddr*>(&own), sizeof own), "port " + std::to_string(port));
  }
  void send(Port port, const std::string& bytes) const {
    const sockaddr_in to = address_of(port);
    sendto(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT, reinterpret_cast<const sockaddr*>(&to), sizeof to);
  }
  // The sender's port, or 0 if nothing has arrived in time.
  Port receive(std::chrono::milliseconds timeout, std::string* bytes) const {
    pollfd wanted{fd_, POLLIN, 0};
    if (poll(&wanted, 1, static_cast<int>(timeout.count())) <= 0) return 0;
    sockaddr_in from{};
    socklen_t size = sizeof from;
    bytes->resize(1 << 16);
    const ssize_t got =
        recvfrom(fd_, bytes->data(), bytes->size(), 0, reinterpret_cast<sockaddr*>(&from), &size);
    bytes->resize(check(static_cast<int>(got), "recvfrom"));
    return ntohs(from.sin_port);
  }

 private:
  static sockaddr_in address_of(Port port) { return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}}; }
  const int fd_;
};

// The state machine. The members' ports are part of it, so that a snapshot brings them to a new node.
struct Counter {
  uint64_t value = 0;
  std::map<raft::NodeId, Port> ports;

  void apply(const raft::Entry& entry) {
    if (entry.type == raft::Entry::Type::kCommand) value += std::stoull(entry.data);
    const std::optional<raft::MembershipChange> change = raft::decode_change(entry);
    if (change && change->type == raft::MembershipChange::Type::kRemove)
      ports.erase(change->node);
    else if (change)
      ports[change->node] = static_cast<Port>(std::stoul(change->context));
  }
  std::string save() const {
    std::ostringstream out;
    out << value;
    for (const auto& [id, port] : ports) out << ' ' << id << '=' << port;
    return out.str();
  }
  static Counter load(const std::string& data) {
    Counter counter;
    std::istringstream in(data);
    in >> counter.value;
    char equals = 0;
    for (raft::NodeId id = 0; in >> id >> equals && equals == '=';) in >> counter.ports[id];
    return counter;
  }
};

class Server {
 public:
  Server(raft::NodeId id, Port port, LogFile* log, const raft::StoredState& state)
      : id_(id),
        socket_(port),
        log_(log),
        counter_(Counter::load(state.snapshot.data)),
        snapshot_index_(state.snapshot.index),
        node_({.id = id, .seed = std::random_device()() + uint64_t{1}, .max_append_bytes = 32 << 10}, state) {
    log_->replace(state);  // also drops a torn record
  }

  [[noreturn]] void run() {
    for (Clock::time_point next_tick = Clock::now();;) {
      std::string bytes;
      if (const Port from = socket_.receive(kTick, &bytes)) handle(from, bytes);
      if (Clock::now() >= next_tick) {
        node_.tick();
        next_tick = Clock::now() + kTick;
      }
      while (const std::optional<raft::Ready> ready = node_.ready()) {
        process(*ready);
        node_.advance();
      }
      const uint64_t applied = node_.status().applied_index;
      for (; !reads_.empty() && reads_.begin()->first <= applied; reads_.erase(reads_.begin()))
        socket_.send(reads_.begin()->second, std::to_string(counter_.value));
      if (applied >= snapshot_index_ + kEntriesPerSnapshot) node_.compact(counter_.save());
    }
  }

 private:
  void process(const raft::Ready& ready) {
    for (const raft::Message& message : ready.messages)
      socket_.send(port_of(message.to), "raft " + std::to_string(id_) + " " + message.bytes);
    if (ready.replacement) {
      log_->replace(*ready.replacement);
      snapshot_index_ = ready.replacement->snapshot.index;
      if (ready.restore_snapshot) counter_ = Counter::load(ready.replacement->snapshot.data);
    }
    log_->append(ready.hard_state, ready.entries);
    for (const raft::Entry& entry : ready.committed) {
      counter_.apply(entry);
      // A client whose entry was replaced gets no response, and times out.
      if (const auto waiting = writes_.find({entry.index, entry.term}); waiting != writes_.end())
        socket_.send(waiting->second, std::to_string(counter_.value));
      writes_.erase(writes_.begin(), writes_.lower_bound({entry.index + 1, 0}));
    }
    for (const raft::Read& read : ready.reads) {
      const auto client = static_cast<Port>(read.context);
      read.index ? void(reads_.emplace(*read.index, client)) : socket_.send(client, "retry 0");
    }
  }

  void handle(Port from, const std::string& bytes) {
    using Change = raft::MembershipChange;
    std::istringstream in(bytes);
    std::string verb;
    uint64_t number = 0;
    Port port = 0;
    const bool has_number = static_cast<bool>(in >> verb >> number);
    if (verb == "raft" && has_number && in.get() == ' ') {
      if (node_.step(number, std::string_view(bytes).substr(in.tellg()))) senders_[number] = from;
    } else if (verb == "add" && has_number) {
      await(from, node_.propose(std::to_string(number)));
    } else if (verb == "join" && in >> port) {
      await(from, node_.propose(Change{Change::Type::kAddVoter, number, std::to_string(port)}));
    } else if (verb == "remove" && has_number) {
      await(from, node_.propose(Change{Change::Type::kRemove, number, {}}));
    } else if (verb == "get") {
      if (!node_.read_index(from)) socket_.send(from, "retry 0");
    } else if (verb == "status") {
      socket_.send(from, "leader " + std::to_string(node_.status().leader) + " snapshot " +
                             std::to_string(snapshot_index_) + " state " + counter_.save());
    } else {
      socket_.send(from, "error: use add N, get, status, join ID PORT or remove ID");
    }
  }

  void await(Port client, const raft::Proposal& proposal) {
    if (proposal.error == raft::Proposal::Error::kNone)
      writes_[{proposal.index, proposal.term}] = client;
    else if (proposal.error == raft::Proposal::Error::kInvalid)
      socket_.send(client, "error: an id is not 0, and the last member cannot be removed");
    else
      socket_.send(client, "retry " + std::to_string(port_of(node_.status().leader)));
  }

  // A new node must respond to the leader before it has applied the leader's port. 0: unknown.
  Port port_of(raft::NodeId id) { return counter_.ports.contains(id) ? counter_.ports[id] : senders_[id]; }

  const raft::NodeId id_;
  const Socket socket_;
  LogFile* const log_;
  Counter counter_;
  uint64_t snapshot_index_;
  raft::Node node_;
  std::map<raft::NodeId, Port> senders_;
  std::map<std::pair<uint64_t, uint64_t>, Port> writes_;  // waiting clients, by index and term
  std::multimap<uint64_t, Port> reads_;                   // by the index that they wait for
};

// Repeats a request only after "retry", which means that nothing has happened.
int call(Port first, const std::string& request) {
  const Socket socket(0);
  std::string response = "retry 0";
  for (int attempt = 0; response.starts_with("retry "); ++attempt) {
    if (attempt == 200) throw std::runtime_error("the cluster has no leader");
    const auto leader = static_cast<Port>(std::stoul(response.substr(6)));
    if (attempt > 1) usleep(50'000);
    socket.send(leader != 0 ? leader : first, request);
    if (socket.receive(std::chrono::seconds(5), &response) == 0)
      throw std::runtime_error("no response; the request may or may not have taken effect");
  }
  std::cout << response << '\n';
  return response.starts_with("error") ? 1 : 0;
}

[[noreturn]] void serve(raft::NodeId id, Port port, const std::string& folder, const std::string& founders) {
  LogFile log(folder);
  std::optional<raft::StoredState> state = log.load();
  if (!state && !founders.empty()) {
    const Counter first = Counter::load("0 " + founders);
    std::vector<raft::NodeId> voters;
    voters.reserve(first.ports.size());
    for (const auto& member : first.ports) voters.push_back(member.first);
    state = raft::bootstrap(voters, first.save());
  }
  Server(id, port, &log, state.value_or(raft::StoredState())).run();
}

}  // namespace

int main(int argc, char** argv) try {
  const std::string verb = argc > 1 ? argv[1] : "";
  std::string rest;
  for (int i = verb == "serve" ? 5 : 3; i < argc; ++i) rest.append(argv[i]).append(" ");
  if (verb == "call" && argc > 3) return call(static_cast<Port>(std::stoul(argv[2])), rest);
  if (verb == "serve" && argc > 4)
    serve(std::stoull(argv[2]), static_cast<Port>(std::stoul(argv[3])), argv[4], rest);
  std::cerr << "usage: counter serve ID PORT FOLDER [ID=PORT...]\n       counter call PORT REQUEST\n";
  return 2;
} catch (const std::exception& error) {
  std::cerr << "counter: " << error.what() << '\n';
  return 1;
}
