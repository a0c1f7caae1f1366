// Nodes that follow the library's contract on a simulated network and disk, and Raft's safety properties.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <random>

#include "quorate/raftlib.h"

namespace quorate::raftlib::test {

struct Member {
  StoredState disk;
  std::optional<Node> node;       // none: it is down
  std::optional<Ready> unstored;  // its messages are sent, and the rest is not yet done
  std::string state;              // every applied command, in order
  uint64_t applied = 0;
};

class Cluster {
 public:
  explicit Cluster(uint64_t seed, const std::vector<NodeId>& voters = {1, 2, 3}) : random_(seed) {
    for (const NodeId id : voters) {
      members[id].disk = bootstrap(voters, "first;");
      start(id);
    }
  }

  uint64_t below(uint64_t bound) { return random_() % bound; }
  bool chance(uint64_t percent) { return below(100) < percent; }
  Node& node(NodeId id) { return members.at(id).node.value(); }

  void start(NodeId id) {
    Member& member = members[id];
    member.node.emplace(Options{id, random_() | 1, 2, 20, 30, 200}, member.disk);
    member.state = member.disk.snapshot.data;
    member.applied = member.disk.snapshot.index;
  }
  void crash(NodeId id) {
    Member& member = members.at(id);
    if (member.unstored && chance(50)) store(*member.unstored, &member.disk);
    member.unstored.reset();
    member.node.reset();
  }

  // The one with the highest term, or 0.
  NodeId leader() {
    std::pair<uint64_t, NodeId> best;
    for (auto& [id, member] : members) {
      if (!member.node || member.node->status().leader != id) continue;
      const uint64_t term = member.node->status().term;
      EXPECT_EQ(leaders_.try_emplace(term, id).first->second, id) << "two leaders in term " << term;
      best = std::max(best, {term, id});
    }
    return best.second;
  }

  void read(NodeId id) {
    if (node(id).read_index(++last_read_)) read_floors_[last_read_] = log.empty() ? 0 : log.rbegin()->first;
  }

  void tick() {
    for (Packet& packet : std::exchange(network_, {})) {
      if (chance(fault_percent)) network_.push_back(packet);  // delayed, or duplicated
      const auto to = members.find(packet.message.to);
      if (chance(2 * fault_percent) || to == members.end() || !to->second.node) continue;
      if (packet.from == isolated || to->first == isolated) continue;
      EXPECT_TRUE(node(to->first).step(packet.from, packet.message.bytes));
    }
    for (auto& [id, member] : members) {
      if (!member.node) continue;
      member.node->tick();
      if (!member.unstored) take_ready(id);
      while (member.unstored && !chance(3 * fault_percent)) {
        finish(*std::exchange(member.unstored, std::nullopt), &member);
        node(id).advance();
        take_ready(id);
      }
    }
    leader();
  }
  template <typename Condition>
  bool run_until(const Condition& condition) {
    for (int i = 0; i < 3000 && !condition(); ++i) tick();
    return condition();
  }

  std::map<NodeId, Member> members;
  std::map<uint64_t, Entry> log;  // all that any member has applied
  uint64_t fault_percent = 0;
  NodeId isolated = 0;
  uint64_t restored_snapshots = 0, served_reads = 0;

 private:
  struct Packet {
    NodeId from;
    Message message;
  };

  void take_ready(NodeId id) {
    const std::optional<Ready>& ready = members.at(id).unstored = node(id).ready();
    if (!ready) return;
    for (const Message& message : ready->messages) network_.push_back({id, message});
  }

  static void store(const Ready& ready, StoredState* disk) {
    if (ready.replacement) {
      EXPECT_TRUE(!ready.hard_state && ready.entries.empty());
      *disk = *ready.replacement;
    }
    disk->hard_state = ready.hard_state.value_or(disk->hard_state);
    if (ready.entries.empty()) return;
    const uint64_t kept = ready.entries[0].index - disk->snapshot.index - 1;
    ASSERT_LE(kept, disk->entries.size());
    disk->entries.resize(kept);
    disk->entries.insert(disk->entries.end(), ready.entries.begin(), ready.entries.end());
  }

  void finish(const Ready& ready, Member* member) {
    store(ready, &member->disk);
    if (ready.restore_snapshot) {
      ++restored_snapshots;
      member->state = member->disk.snapshot.data;
      member->applied = member->disk.snapshot.index;
      EXPECT_EQ(member->state, states_.at(member->applied));
    }
    for (const Entry& entry : ready.committed) {
      EXPECT_EQ(entry.index, ++member->applied);
      EXPECT_EQ(log.try_emplace(entry.index, entry).first->second.term, entry.term);
      if (entry.type == Entry::Type::kCommand) member->state += entry.data;
      EXPECT_EQ(states_.try_emplace(entry.index, member->state).first->second, member->state);
    }
    for (const Read& read : ready.reads) {
      if (!read.index) continue;
      ++served_reads;
      EXPECT_GE(*read.index, read_floors_.at(read.context)) << "a read misses an earlier write";
    }
  }

  std::mt19937_64 random_;
  std::vector<Packet> network_;
  std::map<uint64_t, NodeId> leaders_;                        // by term
  std::map<uint64_t, std::string> states_ = {{1, "first;"}};  // by index
  std::map<uint64_t, uint64_t> read_floors_;                  // the last applied index at each read's start
  uint64_t last_read_ = 0;
};

}  // namespace quorate::raftlib::test
