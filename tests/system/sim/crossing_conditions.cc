// The table of bad conditions. They last until heal(), also across a restart.
#include "system/sim/crossing.h"

namespace quorate::sim::crossing {
namespace {

using Part = test::ClusterRig::Disk::Part;

void slow_syncs(Scene& s, Part part) {
  test::ClusterRig::Disk& disk = s.sick().disk;
  disk.faulty = s.slow_sync_ns != 0 ? Part::kAll : part;
  disk.slow_sync_ns = s.slow_sync_ns = s.dice.between(100, 2500) * kMs;
  s.has_slow_log = s.has_slow_log || part == Part::kLog;
}

// Some devices are slow only at look-ups, and read ahead for scans.
void slow_reads(Scene& s) {
  s.slow_read_ns = s.dice.between(kMs, 10 * kMs);
  s.slow_reads_since_ns = s.rig.time.now();
  auto& hook = s.dice.chance(500'000) ? s.sick().lies.on_read : s.sick().lies.on_lookup;
  hook = [&machine = *s.sick().machine, ns = s.slow_read_ns] { machine.spend(ns); };
}

void without_cache(Scene& s) { s.sick().options.cache_bytes = 0; }

// Some space is left, so that the disk fills in the middle of something.
void fill_disk(Scene& s) {
  test::FaultFiles& files = *s.sick().files;
  const uint64_t left = s.dice.below(24 << 10);
  s.had_full_log = s.heals_early && s.dice.chance(700'000);
  if (s.had_full_log)  // as with copy-on-write, even allocated space is of no use
    files.fail(
        {.op = test::FileOp::kWrite, .path_part = "/wal/", .repeated = true, .code = plugin::Code::kNoSpace});
  else if (s.dice.chance(700'000))
    files.set_part_quota("/log-", files.used("/log-") + left);  // the engine's own disk
  else
    files.set_quota(files.used() + left);
  s.has_full_disk = s.had_full_disk = true;
}

void set_memory(Scene& s, uint64_t bytes) {
  for (size_t i = 0; i < s.rig.size(); ++i) {
    test::ClusterRig::Member& member = s.rig.member(i);
    member.options.budget.memory = bytes;
    member.options.worker_threads = bytes > MemoryBudget::kGiB ? 2 : 0;
    member.buffers = {.total_budget = member.options.budget.connections(),
                      .unread_budget = member.options.budget.slow_clients()};
  }
}

void overwrite_unread(Scene& s, uint64_t bytes, uint64_t times) {
  const std::string value(bytes, 'u');
  s.call(s.rig.client(), 1, "KV/Put", api::PutRequest{.key = "unread", .value = value},
         [&s, bytes, times](test::RemoteCall&) {
           if (times > 1) s.after(20 * kMs, [&s, bytes, times] { overwrite_unread(s, bytes, times - 1); });
         });
}

void keep_getting(Scene& s, int rounds) {
  constexpr int kAtOnce = 12;
  const auto open = std::make_shared<int>(kAtOnce);
  const auto done = [&s, rounds, open](test::RemoteCall&) {
    if (--*open == 0 && rounds > 1) s.after(100 * kMs, [&s, rounds] { keep_getting(s, rounds - 1); });
  };
  const api::RangeRequest get{.key = "small", .serializable = true};
  for (int n = 0; n < kAtOnce; ++n) s.call(*s.bystander_client, Scene::kSick, "KV/Range", get, done);
}

// Many streams with small events, or few with events as large as a request may be.
void leave_streams_unread(Scene& s) {
  const bool is_large = s.dice.chance(500'000);
  const uint64_t streams = is_large ? s.dice.between(2, 6) : s.dice.between(20, 40);
  for (uint64_t n = 0; n < streams; ++n)
    s.watch(*s.bystander_client, Scene::kSick, {.key = "unread", .prev_kv = true})->stops_reading = true;
  const uint64_t bytes = is_large ? s.dice.between(1'000'000, 1'500'000) : s.dice.between(10'000, 60'000);
  s.after(50 * kMs, [&s, bytes] { overwrite_unread(s, bytes, 1 + 1'500'000 / bytes); });
  if (s.dice.chance(300'000)) return;
  // The connection is not idle otherwise.
  const std::string value(7000, 's');
  s.call(s.rig.client(), 1, "KV/Put", api::PutRequest{.key = "small", .value = value},
         [&s](test::RemoteCall&) { keep_getting(s, 100); });
}

const Condition kConditions[] = {
    {"a slow engine", nullptr, [](Scene& s) { slow_syncs(s, Part::kEngine); }},
    {"a slow log", nullptr, [](Scene& s) { slow_syncs(s, Part::kLog); }},
    {"slow reads", without_cache, slow_reads, false},
    {"a full disk", nullptr, fill_disk},
    {"a clean stop", nullptr, [](Scene& s) { s.interrupt(Scene::kSick, true); }},
    {"a kill", nullptr, [](Scene& s) { s.interrupt(Scene::kSick, false); }},
    {"unread streams", allow_large_values, leave_streams_unread},
    {"the smallest budgets", [](Scene& s) { set_memory(s, 128 * MemoryBudget::kMiB); }, nullptr, false},
    {"the largest budgets", [](Scene& s) { set_memory(s, 16 * MemoryBudget::kGiB); }, nullptr, false},
};

}  // namespace

std::span<const Condition> conditions() { return kConditions; }

void allow_large_values(Scene& s) {
  for (size_t i = 0; i < s.rig.size(); ++i) {
    s.rig.member(i).options.max_request_bytes = NodeOptions().max_request_bytes;
    s.rig.member(i).client_limits.max_receive_message = 2 << 20;
    s.rig.member(i).client_limits.send_mark = 64 << 10;
    s.rig.member(i).options.wal_segment_bytes = 4 << 20;
  }
}

void heal(Scene& s) {
  s.sick().disk = {};
  s.sick().lies.on_read = s.sick().lies.on_lookup = [] {};
  s.sick().files->set_part_quota("", 0);
  s.sick().files->set_quota(UINT64_MAX);
  s.sick().files->clear_faults();
  s.has_full_disk = false;
}

}  // namespace quorate::sim::crossing
