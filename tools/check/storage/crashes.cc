// Simulated power cuts: whatever is lost, the contents are an exact prefix of the batches, not before the
// last one that was confirmed as durable.
#include <random>

#include "tools/check/storage/checks.h"

namespace quorate::check {
namespace {

using test::PowerCut;

constexpr uint64_t kSeed = 4711;

// Ends the store as the end of its process would: close() reaches the disk no more.
void crash(Subject* subject) {
  subject->disk().files->begin_kill();
  (void)subject->close();
  subject->disk().files->end_kill();
}

uint64_t recover(const Target& target, const Disk& disk, uint64_t least, uint64_t most) {
  Subject subject(target, disk);
  require_ok(subject.open(), "open() after the power cut");
  return check_prefix(&subject, kSeed, least, most);
}

// One machine through a number of cuts, each at a random operation of the disk, in the middle of whatever the
// engine does: opening, writing, a flush or compaction in the background, syncing.
void run_machine(const Target& target, uint64_t seed, int cuts) {
  std::mt19937_64 random(seed);
  const Disk disk = new_disk(target);
  const uint64_t size_factor = random() % 3 == 0 ? 20 : 1;
  uint64_t acknowledged = 0;
  uint64_t written = 0;
  for (int cut = 1; cut <= cuts; ++cut) {
    const std::string name = "power cut " + std::to_string(cut) + " of sequence " + std::to_string(seed);
    disk.files->fail_power_at(1 + random() % (random() % 2 == 0 ? 60 : 600));
    if (Subject subject(target, disk); subject.open().ok()) {
      for (const uint64_t last = written + 300; written < last && !disk.files->power_failed();) {
        step("writing until " + name);
        ++written;  // a batch whose write() fails may or may not be there
        if (!subject.write(make_batch(seed, written, subject.delete_range(), size_factor), written).ok())
          break;
        if (random() % 8 == 0 && subject.store()->sync(written).ok()) acknowledged = written;
        if (random() % 64 == 0) (void)subject.store()->compact(kRandom, {}, {});
      }
      acknowledged = std::max(acknowledged, subject.durable_mark());
      (void)subject.close();
      acknowledged = std::max(acknowledged, subject.events().durable());
    }
    step("recovering from " + name);
    const bool torn_sectors = random() % 2 == 0;
    disk.files->power_cut(PowerCut::random(random(), torn_sectors));
    Subject subject(target, disk);
    require_ok(subject.open(), "open() after the power cut");
    acknowledged = written = check_prefix(&subject, seed, acknowledged, written, size_factor);
  }
}

}  // namespace

void check_synced_writes(const Target& target) {
  needs_simulated_disk(target);
  Subject subject(target);
  subject.must_open();
  for (uint64_t i = 1; i <= 5; ++i) {
    step("a power cut that drops all unsynced data and directory entries, after sync(" + std::to_string(i) +
         ")");
    subject.must_write(make_batch(kSeed, i, subject.delete_range()), i);
    subject.must_sync(i);
    const Disk copy = {subject.disk().files->clone(), subject.disk().directory};
    copy.files->power_cut(PowerCut::keep_none());
    recover(target, copy, i, i);
  }
}

// Copies the disk before each of its operations, and cuts the power of each copy in several ways.
void check_atomic_batches(const Target& target) {
  needs_simulated_disk(target);
  constexpr size_t kMaxCopies = 40;
  constexpr uint64_t kBatches = 4;
  std::mutex mutex;
  std::vector<plugin::Ref<FaultFiles>> copies;
  Subject subject(target);
  subject.must_open();
  FaultFiles& files = *subject.disk().files;
  files.set_hook([&](test::FileOp op, const std::string&) {
    const std::lock_guard lock(mutex);
    if (op != test::FileOp::kRead && copies.size() < kMaxCopies) copies.push_back(files.clone());
  });
  for (uint64_t i = 1; i <= kBatches; ++i) {
    subject.must_write(make_batch(kSeed, i, subject.delete_range()), i);
    if (i % 2 == 0) subject.must_sync(i);
  }
  subject.must_close();
  files.set_hook(nullptr);
  for (size_t i = 0; i < copies.size(); ++i) {
    step("a power cut before file operation " + std::to_string(i + 1) + " of four batches");
    for (const PowerCut& cut : {PowerCut::keep_all(), PowerCut::random(i), PowerCut::random(i + 100, true)}) {
      const Disk copy = {copies[i]->clone(), subject.disk().directory};
      copy.files->power_cut(cut);
      recover(target, copy, 0, kBatches);
    }
  }
}

// The server trusts what a store opens with, and may drop those batches from its log.
void check_durable_open(const Target& target) {
  needs_simulated_disk(target);
  // The process dies before its last sync(), or at one of that call's first operations on the disk.
  in_parallel(target.thorough ? 40 : 12, [&](uint64_t operation) {
    Subject subject(target);
    FaultFiles& files = *subject.disk().files;
    subject.must_open();
    for (uint64_t i = 1; i <= 10; ++i) {
      subject.must_write(make_batch(kSeed, i, subject.delete_range()), i);
      if (i == 5) subject.must_sync(i);
    }
    files.fail_power_at(operation);
    if (operation != 0) (void)subject.store()->sync(10);
    crash(&subject);
    files.fail_power_at(0);
    step("open() after the process was killed with unsynced batches");
    subject.must_open();
    const uint64_t found = check_prefix(&subject, kSeed, 5, 10);
    step("a power cut after open() had recovered unsynced files or renames, which it must sync");
    crash(&subject);
    files.power_cut(PowerCut::keep_none());
    recover(target, subject.disk(), found, 10);
    return true;
  });
}

void check_power_cuts(const Target& target) {
  needs_simulated_disk(target);
  in_parallel(target.thorough ? 125 : 12, [&](uint64_t machine) {
    run_machine(target, target.seed_of(1000 + machine), 8);
    return true;
  });
}

}  // namespace quorate::check
