// The checks of crashes.cc on a real file system: kills for every engine, and power cuts for those with their
// own I/O.
#include <random>
#include <thread>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/scratch_disk.h"
#include "tools/check/storage/victim.h"

namespace quorate::check {
namespace {

// One store through a series of processes.
class CrashingStore {
 public:
  CrashingStore(const Target& target, Disk disk) : target_(target), disk_(std::move(disk)) {}

  // A process checks what the last one left, runs `work`, and is killed with the store open.
  void run(const std::function<void()>& work = [] {}) {
    run_victim([&] {
      subject_.emplace(target_, disk_);
      subject_->when_durable = [this](plugin::Mark mark) {
        if (mark <= progress_.reported) return;
        progress_.reported = mark;
        if (dies_when_durable_) die();
      };
      subject_->must_open();
      progress_.acknowledged = progress_.started =
          check_prefix(&*subject_, kSeed, progress_.confirmed(), progress_.started, kSizeFactor);
      work();
      die();
    });
  }

  // ---- For `work`

  uint64_t write() {
    const uint64_t i = ++progress_.started;
    subject_->must_write(make_batch(kSeed, i, subject_->delete_range(), kSizeFactor), i);
    return i;
  }
  void sync(uint64_t mark) {
    subject_->must_sync(mark);
    progress_.acknowledged = mark;
  }
  void die_when_durable() { dies_when_durable_ = true; }

  // Writes and syncs concurrently, and dies a moment after that many syncs.
  [[noreturn]] void work_until(uint64_t syncs, bool compacts) {
    constexpr uint64_t kMaxUnsynced = 50;
    std::atomic<uint64_t> written{progress_.started.load()};
    const std::thread syncer([&] {
      std::thread killer;
      for (uint64_t done = 1;; ++done) {
        written.wait(progress_.acknowledged);
        const uint64_t mark = written;
        sync(mark);
        progress_.acknowledged.notify_one();
        if (done != syncs) continue;
        killer = std::thread([mark] {
          std::this_thread::sleep_for(std::chrono::microseconds(mark * 397 % 2000));
          die();
        });
        if (compacts) (void)subject_->store()->compact(kRecords, {}, {});
      }
    });
    for (;;) {
      if (const uint64_t synced = progress_.acknowledged; written >= synced + kMaxUnsynced)
        progress_.acknowledged.wait(synced);
      written = write();
      written.notify_one();
    }
  }

 private:
  static constexpr uint64_t kSeed = 4711, kSizeFactor = 4;

  const Target& target_;
  const Disk disk_;
  Progress& progress_ = new_progress();
  std::optional<Subject> subject_;  // only in a child
  std::atomic<bool> dies_when_durable_{false};
};

// With `scratch`, each kill is followed by a power cut.
void crash_at_random(const Target& target, ScratchDisk* scratch) {
  std::mt19937_64 random(target.seed_of(3));
  // Few crashes for each directory, because the model of many batches is slow to make.
  for (int directory = 0; directory < (target.thorough ? 20 : 4); ++directory) {
    CrashingStore store(target, scratch != nullptr ? scratch->new_directory() : new_real_disk(target));
    step("opening and writing");
    for (int crash = 1; crash <= 5; ++crash) {
      const uint64_t syncs = 1 + random() % 10;
      store.run([&] { store.work_until(syncs, crash == 4); });
      if (scratch != nullptr) scratch->cut_power();
      step("opening and writing after " + std::to_string(crash) +
           (scratch != nullptr ? " power cuts" : " kills"));
    }
    store.run();
  }
}

}  // namespace

void check_kills(const Target& target) {
  needs_durability(target);
  crash_at_random(target, nullptr);
}

void check_real_power_cuts(const Target& target) {
  ScratchDisk scratch(target);
  crash_at_random(target, &scratch);
}

void check_real_synced_writes(const Target& target) {
  ScratchDisk scratch(target);
  CrashingStore store(target, scratch.new_directory());
  for (const bool within_report : {false, false, true, true}) {
    step(within_report ? "a power cut within on_durable(), which must follow the sync to the disk"
                       : "a power cut that drops all unsynced data, after sync()");
    store.run([&] {
      if (within_report) store.die_when_durable();
      store.sync(store.write());
    });
    scratch.cut_power();
    store.run();
  }
}

void check_real_durable_open(const Target& target) {
  ScratchDisk scratch(target);
  CrashingStore store(target, scratch.new_directory());
  for (uint64_t round = 0; round < (target.thorough ? 20 : 4); ++round) {
    step("open() after the process was killed with unsynced batches");
    store.run([&] {
      if (round != 0) store.work_until(1 + round % 3, false);
      for (int i = 0; i < 5; ++i) store.write();
    });
    store.run();
    step("a power cut after open() had recovered unsynced files or renames, which it must sync");
    scratch.cut_power();
    store.run();
  }
}

}  // namespace quorate::check
