#include "nemesis.h"

#include <algorithm>

#include "support/sim/sites.h"

namespace quorate::sim {

using test::ClusterRig;
using test::Dice;
using test::FileOp;
using test::PowerCut;

namespace {

const std::string kDrained = "drained";

}  // namespace

Nemesis::Nemesis(ClusterRig* rig, uint64_t seed)
    : rig_(rig),
      dice_(seed),
      director_(&rig->time, "director", seed),
      operator_(rig, &director_, seed + 1,
                {[this](size_t i) { end(i, false, 0); }, [this](size_t i) { start_later(i, kMillisecond); }}),
      armed_(rig->size()),
      draining_(rig->size()),
      starting_(rig->size()) {
  director_.turn_ns = 0;
  const size_t first = dice_.below(rig->size());
  for (size_t i = 0; i < (rig->size() - 1) / 2; ++i) victims_.push_back((first + i) % rig->size());
}

// Most of what can go wrong goes wrong where the leader is.
size_t Nemesis::one(Dice& dice) {
  const size_t any = dice.below(rig_->size()), leader = rig_->leader();
  return dice.chance(400'000) && leader != rig_->size() ? leader : any;
}

void Nemesis::after(uint64_t ns, Undo undo) {
  ++under_way_;
  director_.at(director_.now() + ns, [this, undo = std::move(undo)] {
    --under_way_;
    if (!healed_) undo();
  });
}

std::vector<uint64_t> Nemesis::starts_but(size_t i) {
  std::vector<uint64_t> starts;
  for (size_t other = 0; other < rig_->size(); ++other) {
    const ClusterRig::Member& m = rig_->member(other);
    const bool stays = m.running() && draining_[other] != m.starts;
    if (other != i) starts.push_back(stays ? m.starts : 0);
  }
  return starts;
}

// ---- Processes

void Nemesis::start(size_t i) {
  starting_[i] = false;
  ClusterRig::Member& m = rig_->member(i);
  if (m.running() || operator_.works_on(i)) return;
  ++restarts;
  if (std::optional<bool>& kept = m.options.index_records; kept && restarts % 3 == 0) kept = !*kept;
  rig_->timeline.add("nemesis", "start " + m.name);
  plugin::Status status = rig_->start(i);
  const Undo mend = std::exchange(mend_, nullptr);
  if (status.ok()) return;
  refusal = m.name + ": " + status.text();
  rig_->timeline.add("nemesis", refusal);
  if (mend) mend();
  if (m.files->power_failed()) m.files->power_cut(PowerCut::random(dice_.next(), true));
  start_later(i, kSecond);
}

void Nemesis::start_later(size_t i, uint64_t ns) {
  if (starting_[i]) return;
  starting_[i] = true;
  director_.at(director_.now() + ns, [this, i] { start(i); });
}

void Nemesis::end(size_t i, bool power, uint64_t seed) {
  armed_[i] = false;
  rig_->member(i).files->fail_power_at(0);
  if (!rig_->member(i).running()) return;
  rig_->timeline.add("nemesis", (power ? "power cut of " : "kill ") + rig_->member(i).name);
  if (power) {
    rig_->power_cut(i, PowerCut::random(seed, (seed & 1) != 0));
  } else {
    rig_->kill(i);
  }
}

void Nemesis::look_after() {
  for (size_t i = 0; i < rig_->size(); ++i) {
    ClusterRig::Member& m = rig_->member(i);
    if (!m.running()) continue;
    if (rig_->time.last() == m.machine.get()) operator_.note_id(m);
    if (armed_[i] && m.files->power_failed()) {
      end(i, true, dice_.next());
      start_later(i, dice_.heavy(30, 7) * kMillisecond);
    } else if (!m.fatal.empty()) {
      rig_->timeline.add("nemesis", m.name + " ends: " + m.fatal);
      const bool lost = m.fatal.find("must be removed and added again") != std::string::npos;
      if (m.fatal == kDrained) {
        rig_->close(i);
      } else {
        rig_->kill(i);
      }
      if (lost) return operator_.replace(i);
      start_later(i, dice_.heavy(100, 4) * kMillisecond);
    } else if (m.removed) {
      // Whoever is to be removed does not run any more: this one was told an identity that is over.
      rig_->timeline.add("nemesis", m.name + " ends: it was removed");
      rig_->kill(i);
      return operator_.replace(i);
    }
  }
}

void Nemesis::crash(const PlannedFault& f, Dice& dice) {
  const size_t one = this->one(dice);
  const bool power = f.fault == Fault::kPowerCut || f.fault == Fault::kPowerCutAll;
  const bool all = f.fault == Fault::kKillAll || f.fault == Fault::kPowerCutAll;
  for (size_t i = 0; i < rig_->size(); ++i) {
    if (i != one && !all) continue;
    end(i, power, dice.next());
    start_later(i, all ? f.for_ns / 2 + dice.below(f.for_ns) : f.for_ns);
  }
  if (f.fault != Fault::kCrashLoop) return;
  for (uint64_t n = 2 + dice.below(4), at = f.for_ns; n > 0; --n) {
    at += dice.heavy(1, 10) * kMillisecond;
    after(at, [this, one, seed = dice.next()] {
      end(one, (seed & 2) != 0, seed);
      start_later(one, kMillisecond);
    });
  }
}

// ---- Disks

void Nemesis::disk(const PlannedFault& f, Dice& dice) {
  // Who cannot read its log when it starts begins another one: that is lost data, too.
  const bool loses = f.fault == Fault::kReadError && !victims_.empty();
  ClusterRig::Member& m = loses ? rig_->member(victims_[dice.below(victims_.size())]) : pick(dice);
  test::FaultFiles* files = m.files.get();
  auto fail = [&](FileOp op, const char* part, bool repeated, plugin::Code code = plugin::Code::kIo) {
    files->fail({.op = op, .path_part = part, .nth = 1 + dice.below(8), .repeated = repeated, .code = code});
    after(f.for_ns, [&m] { m.files->clear_faults(); });
  };
  switch (f.fault) {
    case Fault::kPowerCutInWrite:
      armed_[m.number] = true;
      return files->fail_power_at(1 + dice.below(200));
    case Fault::kSlowDisk:
      m.disk.slower = dice.heavy(5, 6);
      return after(f.for_ns, [&m] { m.disk.slower = 1; });
    case Fault::kStalledDisk:
      m.disk.stalled_until_ns = rig_->time.now() + f.for_ns;
      return;
    case Fault::kLogWriteError:
      return fail(FileOp::kWrite, "/wal/", dice.chance(500'000));
    case Fault::kLogSyncError:
      return fail(FileOp::kSync, "/wal/", false);
    case Fault::kEngineError:
      return fail(dice.chance(500'000) ? FileOp::kWrite : FileOp::kSync, "/log", dice.chance(300'000));
    case Fault::kReadError:
      return fail(FileOp::kRead, "", false);
    case Fault::kNoSpace:
      if (dice.chance(250'000)) {  // no space in the table of file descriptors
        for (FileOp op : {FileOp::kOpen, FileOp::kList, FileOp::kSyncDir})
          fail(op, "", true, plugin::Code::kBusy);
        return;
      }
      // On a copy-on-write file system, preallocated space does not cover overwrites.
      if (dice.chance(400'000)) fail(FileOp::kWrite, "/wal/", true, plugin::Code::kNoSpace);
      files->set_quota(files->used() + dice.below(200) * 4096);
      return after(f.for_ns, [&m] { m.files->set_quota(uint64_t{1} << 40); });
    case Fault::kNoSpaceEngine:
      files->set_part_quota("/log", files->used("/log") + dice.below(20) * 4096);
      return after(f.for_ns, [&m] { m.files->set_part_quota("", 0); });
    default:
      return;
  }
}

// ---- Network

void Nemesis::block(size_t from, size_t to, uint64_t for_ns) {
  const std::string a = rig_->member(from).name, b = rig_->member(to).name;
  rig_->timeline.add("nemesis", "cut " + a + " to " + b);
  rig_->net.block(a, b);
  after(for_ns, [this, a, b] { rig_->net.unblock(a, b); });
}

void Nemesis::partition(const PlannedFault& f, Dice& dice) {
  const size_t n = rig_->size();
  const size_t one = this->one(dice);
  const uint64_t sides = dice.next();
  auto side = [&](size_t i) { return ((sides >> i) & 1) != 0; };
  for (size_t a = 0; a < n; ++a) {
    for (size_t b = 0; b < n; ++b) {
      if (a == b) continue;
      const size_t apart = (a + n - b) % n;
      bool cut = false;
      if (f.fault == Fault::kIsolate) cut = a == one || b == one;
      if (f.fault == Fault::kIsolateIn) cut = b == one;
      if (f.fault == Fault::kIsolateOut) cut = a == one;
      if (f.fault == Fault::kSplit) cut = side(a) != side(b);
      if (f.fault == Fault::kRing) cut = n > 3 ? apart != 1 && apart != n - 1 : (a != one && b != one);
      if (f.fault == Fault::kBridge) cut = a != one && b != one && side(a) != side(b);
      if (cut) block(a, b, f.for_ns);
    }
  }
}

void Nemesis::flap(size_t a, size_t b, uint64_t period, uint64_t times) {
  if (times == 0) return;
  block(a, b, period / 2);
  block(b, a, period / 2);
  after(period, [this, a, b, period, times] { flap(a, b, period, times - 1); });
}

// Each comes back when the next one is cut off, with entries in its log that nobody else has.
void Nemesis::depose(uint64_t period, uint64_t times) {
  if (times == 0) return;
  const size_t leader = rig_->leader();
  for (size_t i = 0; i < rig_->size() && leader != rig_->size(); ++i) {
    if (i == leader) continue;
    block(leader, i, period);
    block(i, leader, period);
  }
  after(period, [this, period, times] { depose(period, times - 1); });
}

// A path whose routers drop what is too large and do not say so. What follows on a connection waits for ever,
// so they are closed when that is over.
void Nemesis::lose_large(const PlannedFault& f, Dice& dice) {
  const std::string& from = pick(dice).name;
  const bool all = dice.chance(300'000);
  for (size_t i = 0, only = dice.below(rig_->size()); i < rig_->size(); ++i) {
    const std::string& to = rig_->member(i).name;
    if (to == from || (!all && i != only)) continue;
    const uint64_t largest = dice.between(600, 3000);
    rig_->net.direction(from, to).largest_chunk = largest;
    if (dice.chance(500'000)) rig_->net.direction(to, from).largest_chunk = largest;
    after(f.for_ns, [this, from, to] {
      rig_->net.direction(from, to).largest_chunk = rig_->net.direction(to, from).largest_chunk = UINT64_MAX;
      rig_->net.reset(from, to);
    });
  }
}

void Nemesis::network(const PlannedFault& f, Dice& dice) {
  using Direction = test::VirtualNet::Direction;
  ClusterRig::Member& m = pick(dice);
  if (f.fault == Fault::kResets || f.fault == Fault::kClientsCut) {
    if (f.fault == Fault::kClientsCut) {
      rig_->net.block("client", m.name);
      if (dice.chance(500'000)) rig_->net.block(m.name, "client");
      after(f.for_ns, [this, &m] {
        rig_->net.unblock("client", m.name);
        rig_->net.unblock(m.name, "client");
      });
      return;
    }
    rig_->net.reset(m.name, "client");
    for (size_t i = 0; i < rig_->size(); ++i) rig_->net.reset(m.name, rig_->member(i).name);
    return;
  }
  // One direction, or all of one member, clients included.
  const bool wide = dice.chance(500'000);
  std::vector<std::string> others;
  // Nothing protects what clients say over gRPC without TLS, in etcd neither.
  if (f.fault != Fault::kBitFlips || rig_->options().transport == "tcp") others.push_back("client");
  for (size_t i = 0; i < rig_->size(); ++i) {
    if (i != m.number) others.push_back(rig_->member(i).name);
  }
  if (others.empty()) return;
  if (!wide) others = {others[dice.below(others.size())]};
  for (const std::string& other : others) {
    for (Direction* d : {&rig_->net.direction(m.name, other), &rig_->net.direction(other, m.name)}) {
      if (f.fault == Fault::kLoss) d->loss_ppm = static_cast<uint32_t>(dice.heavy(10'000, 5));
      if (f.fault == Fault::kDelay) d->more_delay_ns = dice.heavy(2, 8) * kMillisecond;
      if (f.fault == Fault::kNarrow) d->bytes_per_second = dice.heavy(12'500, 6);
      if (f.fault == Fault::kCuts) d->cut_ppm = static_cast<uint32_t>(dice.heavy(1'000, 6));
      if (f.fault == Fault::kBitFlips) d->flip_ppm = static_cast<uint32_t>(dice.heavy(1'000, 6));
      if (f.fault == Fault::kFragments) d->split_ppm = 300'000;
      after(f.for_ns, [d] { *d = Direction{.blocked = d->blocked}; });
    }
  }
}

// ---- Everything else

void Nemesis::move_leader(Dice& dice) {
  const size_t leader = rig_->leader();
  if (leader == rig_->size()) return;
  ClusterRig::Member& to = rig_->member(dice.below(rig_->size()));
  if (!to.running()) return;
  (void)rig_->client().call(rig_->member(leader).client_url, "/etcdserverpb.Maintenance/MoveLeader",
                            api::MoveLeaderRequest{.targetID = to.node->member_id()}, 2 * kSecond);
}

// ---- Data that is lost or wrong

void Nemesis::rot(ClusterRig::Member& m, Dice& dice) {
  std::vector<std::string> files;
  const std::string root = "/data/member";
  for (const std::string& name : m.files->names(root)) {
    const auto inner = m.files->names(root + "/" + name);
    for (const std::string& file : inner) files.push_back(root + "/" + name + "/" + file);
    if (inner.empty()) files.push_back(root + "/" + name);
  }
  for (uint64_t n = dice.between(1, 4); n > 0 && !files.empty(); --n) {
    const std::string& file = files[dice.below(files.size())];
    const uint64_t size = m.files->get(file).size();
    if (size == 0) continue;
    const uint64_t at = dice.below(size);
    rig_->timeline.add("nemesis", "a bit of " + m.name + file + " at " + std::to_string(at));
    m.files->flip_bit(file, at, static_cast<uint32_t>(dice.below(8)));
  }
}

// Nobody else has what a lone member's log holds. Who finds damage in it that is not at its end must not
// start until somebody has mended that, from a copy, say.
void Nemesis::rot_alone(const PlannedFault& f) {
  using Disk = plugin::Ref<test::FaultFiles>;
  ClusterRig::Member& m = rig_->member(0);
  const std::string log = "/data/member/wal/";
  auto strike = [this, &m, log, seed = f.dice](const Disk& first, const Disk& second) {
    Dice dice(seed);
    std::vector<std::pair<std::string, uint64_t>> places;  // written between the two, and not again
    bool goes_on = false;                                  // something was written after them
    for (const std::string& name : m.files->names(log)) {
      const std::string a = first->get(log + name), b = second->get(log + name),
                        now = m.files->get(log + name);
      goes_on = goes_on || (b != now && name.ends_with(".wal"));
      // A log that failed is written again from the place where it was sound, in part with the same bytes.
      const auto same = std::mismatch(b.begin(), b.end(), now.begin(), now.end()).first - b.begin();
      for (uint64_t at = 0; at < static_cast<uint64_t>(same); ++at) {
        if (at >= a.size() || a[at] != b[at]) places.emplace_back(log + name, at);
      }
    }
    if (!m.running() || !goes_on || places.empty()) return;
    const auto [path, at] = places[dice.below(places.size())];
    const auto bit = static_cast<uint32_t>(dice.below(8));
    rig_->timeline.add("nemesis", "a bit of " + path + " at " + std::to_string(at));
    m.files->flip_bit(path, at, bit);
    end(0, true, dice.next());
    mend_ = [&m, path = path, at = at, bit] {
      if (m.files->exists(path)) m.files->flip_bit(path, at, bit);
    };
    start_later(0, 10 * kMillisecond);
  };
  after(f.for_ns / 2, [this, &m, ns = f.for_ns / 2, strike, first = m.files->clone()] {
    after(ns, [strike, first, second = m.files->clone()] { strike(first, second); });
  });
}

// The copy shows as one, so nobody has to remember anything. A member that has not started yet has none.
void Nemesis::restore_later(size_t i, uint64_t ns) {
  ClusterRig::Member& m = rig_->member(i);
  if (!m.files->exists("/data/member/wal/stamp")) return spare(Fault::kOldCopy);
  after(ns, [this, i, &m, old = m.files->clone(), disk = m.files] {
    if (operator_.concerns(i) || m.files.get() != disk.get()) return spare(Fault::kOldCopy);
    end(i, true, 0);
    old->power_cut(PowerCut::keep_all());
    old->copy_in_place();
    rig_->timeline.add("nemesis", "an old copy for " + m.name);
    rig_->set_disk(i, old);
    start_later(i, 10 * kMillisecond);
  });
}

void Nemesis::destroy(const PlannedFault& f, Dice& dice) {
  if (victims_.empty()) return rot_alone(f);
  const size_t i = victims_[dice.below(victims_.size())];
  ClusterRig::Member& m = rig_->member(i);
  if (operator_.concerns(i)) return spare(f.fault);
  switch (f.fault) {
    case Fault::kReplace:
      return operator_.replace(i);
    case Fault::kLostDisk:
      end(i, true, dice.next());
      rig_->set_disk(i, plugin::make<test::FaultFiles>());
      return start_later(i, f.for_ns);
    case Fault::kOldDisk:
      // Only others that have run on can remember what this one has forgotten, and only if they can say so
      // before it votes: nothing else happens at that time.
      return after(f.for_ns, [this, i, old = m.files->clone(), starts = starts_but(i)] {
        if (operator_.concerns(i) || rig_->member(i).options.join_existing) return spare(Fault::kOldDisk);
        if (under_way_ != 0 || starts_but(i) != starts || std::count(starts.begin(), starts.end(), 0u) != 0)
          return spare(Fault::kOldDisk);
        calm_until_ns_ = rig_->time.now() + 3 * kSecond;
        end(i, true, 0);
        old->power_cut(PowerCut::keep_all());
        rig_->timeline.add("nemesis", "an old disk for " + rig_->member(i).name);
        rig_->set_disk(i, old);
        start_later(i, 10 * kMillisecond);
      });
    case Fault::kOldCopy:
      return restore_later(i, f.for_ns);
    case Fault::kBitRot:
      rot(m, dice);
      if (dice.chance(300'000)) return;  // found out later
      end(i, false, 0);
      return start_later(i, 10 * kMillisecond);
    default:  // kLies
      m.lies.damaged_reads = dice.chance(500'000) ? static_cast<uint32_t>(dice.heavy(5'000, 6)) : 0;
      m.lies.hidden_reads = dice.chance(300'000) ? static_cast<uint32_t>(dice.heavy(1'000, 8)) : 0;
      m.lies.lost_writes = dice.chance(300'000) ? static_cast<uint32_t>(dice.heavy(1'000, 8)) : 0;
      return after(f.for_ns, [&m] { m.lies.damaged_reads = m.lies.hidden_reads = m.lies.lost_writes = 0; });
  }
}

void Nemesis::strike(const PlannedFault& f) {
  if (rig_->time.now() < calm_until_ns_) return;
  ++struck[static_cast<size_t>(f.fault)];
  rig_->timeline.add(
      "nemesis", std::string(name_of(f.fault)) + " for " + std::to_string(f.for_ns / kMillisecond) + " ms");
  Dice dice(f.dice);
  switch (f.fault) {
    case Fault::kKill:
    case Fault::kKillAll:
    case Fault::kPowerCut:
    case Fault::kPowerCutAll:
    case Fault::kCrashLoop:
      return crash(f, dice);
    case Fault::kStop: {
      ClusterRig::Member& m = pick(dice);
      if (!m.running()) return spare(f.fault);
      draining_[m.number] = m.starts;
      m.machine->post([&m] { m.node->drain([&m] { m.fatal = kDrained; }); });
      return;
    }
    case Fault::kPause:
    case Fault::kLongPause: {
      ClusterRig::Member& m = pick(dice);
      m.machine->pause();
      return after(f.for_ns, [&m] { m.machine->resume(); });
    }
    case Fault::kSlowCpu: {
      ClusterRig::Member& m = pick(dice);
      m.machine->turn_ns = dice.heavy(30'000, 6);
      return after(f.for_ns, [&m] { m.machine->turn_ns = 3'000; });
    }
    case Fault::kHelperStalls: {
      ClusterRig::Member& m = pick(dice);
      const auto lane = static_cast<Lane>(dice.below(5));
      m.machine->hold(lane);
      return after(f.for_ns, [&m, lane] { m.machine->release(lane); });
    }
    case Fault::kClockDrift: {
      ClusterRig::Member& m = pick(dice);
      const uint64_t ppm =
          dice.chance(800'000) ? dice.between(950'000, 1'050'000) : dice.between(500'000, 2'000'000);
      fastest_clock = std::max(fastest_clock, static_cast<double>(ppm) / 1e6);
      m.machine->set_clock_rate(ppm);
      return after(f.for_ns, [&m] { m.machine->set_clock_rate(1'000'000); });
    }
    case Fault::kClockStep:
      return pick(dice).machine->step_wall_clock(static_cast<int64_t>(dice.heavy(1, 28)) *
                                                 static_cast<int64_t>(kSecond) *
                                                 (dice.chance(500'000) ? 1 : -1));
    case Fault::kMoveLeader:
      return move_leader(dice);
    case Fault::kReplace:
    case Fault::kLostDisk:
    case Fault::kOldDisk:
    case Fault::kOldCopy:
    case Fault::kBitRot:
    case Fault::kLies:
      return destroy(f, dice);
    case Fault::kIsolate:
    case Fault::kIsolateIn:
    case Fault::kIsolateOut:
    case Fault::kSplit:
    case Fault::kRing:
    case Fault::kBridge:
      return partition(f, dice);
    case Fault::kLargeLost:
      return lose_large(f, dice);
    case Fault::kReorder:
    case Fault::kDuplicate: {
      const char* site =
          f.fault == Fault::kReorder ? "peer: a message is overtaken" : "peer: a message comes twice";
      press_site(site, static_cast<uint32_t>(dice.between(50'000, 400'000)));
      return after(f.for_ns, [site] { press_site(site, 0); });
    }
    case Fault::kDepose:
      // About as long as the others need to notice, and to elect one of them.
      return depose(dice.between(1000, 3000) * kMillisecond, dice.between(2, 5));
    case Fault::kFlap: {
      const size_t a = dice.below(rig_->size());
      return flap(a, (a + 1 + dice.below(rig_->size() - 1)) % rig_->size(), dice.heavy(50, 6) * kMillisecond,
                  dice.between(3, 12));
    }
    case Fault::kLoss:
    case Fault::kDelay:
    case Fault::kNarrow:
    case Fault::kCuts:
    case Fault::kResets:
    case Fault::kBitFlips:
    case Fault::kFragments:
    case Fault::kClientsCut:
      return network(f, dice);
    default:
      return disk(f, dice);
  }
}

void Nemesis::heal() {
  rig_->timeline.add("nemesis", "heal everything");
  healed_ = true;
  std::vector<std::string> names = {"client"};
  for (size_t i = 0; i < rig_->size(); ++i) names.push_back(rig_->member(i).name);
  for (const std::string& a : names) {
    for (const std::string& b : names) rig_->net.direction(a, b) = {};
  }
  rig_->net.unblock_all();
  // A flipped bit in a message's length keeps its stream silent until so many bytes have come. Members notice
  // that; clients do not, so their connections do not outlive the faults. Nor do those on which something was
  // lost for good.
  const bool is_lost = struck[static_cast<size_t>(Fault::kLargeLost)] != 0;
  const bool is_flipped = struck[static_cast<size_t>(Fault::kBitFlips)] != 0;
  for (const std::string& a : names) {
    for (const std::string& b : names) {
      if (is_lost || (is_flipped && (a == "client" || b == "client"))) rig_->net.reset(a, b);
    }
  }
  for (size_t i = 0; i < rig_->size(); ++i) {
    ClusterRig::Member& m = rig_->member(i);
    m.machine->resume();
    for (uint32_t lane = 0; lane < 5; ++lane) m.machine->release(static_cast<Lane>(lane));
    m.machine->turn_ns = 3'000;
    m.machine->set_clock_rate(1'000'000);
    m.disk = {};
    m.machine->hurry();
    m.lies.damaged_reads = m.lies.hidden_reads = m.lies.lost_writes = 0;
    m.files->clear_faults();
    m.files->set_quota(uint64_t{1} << 40);
    m.files->set_part_quota("", 0);
    if (!m.files->power_failed()) {
      armed_[i] = false;
      m.files->fail_power_at(0);
    }
    start_later(i, 0);
  }
}

}  // namespace quorate::sim
