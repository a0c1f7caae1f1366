// Incarnations of a store, one after the other on the same disk, with each fault during each call.
#include <algorithm>
#include <thread>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/incarnation.h"
#include "tools/check/storage/scratch_disk.h"

namespace quorate::check {
namespace {

using plugin::Code;
using test::FileOp;
using test::PowerCut;

constexpr uint64_t kHistoryBatches = 120;
constexpr uint64_t kBatchesPerIncarnation = 40;  // at most
constexpr uint64_t kEnoughSpace = uint64_t{1} << 40;

struct DiskFault {
  enum Kind { kNone, kError, kFullDisk, kPowerCut } kind = kNone;
  StoreCall during = StoreCall::kNone;
  uint64_t nth = 1;       // of the file operations that such calls make
  Code code = Code::kIo;  // of kError, where the operation can return it

  std::string text() const {
    constexpr const char* kNames[] = {"no fault", "the error", "a full disk", "a power cut"};
    return kNames[kind] + (kind == kError ? std::string(" ") + plugin::code_name(code) : "") +
           (kind == kNone ? "" : std::string(" during ") + name_of(during));
  }
};

// Each of a call's first operations fails in turn. The later ones, and the other faults, are sampled.
std::vector<DiskFault> plan_faults(Code code, std::mt19937_64& random) {
  std::vector<DiskFault> faults;
  for (const StoreCall call : {StoreCall::kOpen, StoreCall::kWrite, StoreCall::kSync, StoreCall::kCompact,
                               StoreCall::kReclaim, StoreCall::kRead, StoreCall::kClose}) {
    const bool is_long = call != StoreCall::kWrite && call != StoreCall::kRead && call != StoreCall::kClose;
    for (uint64_t nth = 1; nth <= (is_long ? 9 : 4); ++nth)
      faults.push_back({DiskFault::kError, call, nth, code});
    for (const uint64_t range : {2, 8, 40}) {
      faults.push_back(
          {random() % 2 == 0 ? DiskFault::kFullDisk : DiskFault::kPowerCut, call, 1 + random() % range});
      if (range != 2 && is_long) faults.push_back({DiskFault::kError, call, 10 + random() % range, code});
    }
  }
  std::shuffle(faults.begin(), faults.end(), random);
  return faults;
}

// Sits in a simulated disk during one incarnation. It delays operations so that calls overlap, injects the
// fault, and copies the disk at some moments, to cut the power of the copies later.
class Saboteur {
 public:
  struct Copy {
    plugin::Ref<FaultFiles> files;
    uint64_t least, most;  // batches that it must hold
    std::string moment;
  };

  Saboteur(FaultFiles* files, Incarnation* incarnation, const Progress* progress, const DiskFault& fault,
           uint64_t seed)
      : files_(*files), incarnation_(*incarnation), progress_(*progress), fault_(fault), random_(seed) {
    files_.set_hook([this](FileOp op, const std::string& path) { before(op, path); });
    incarnation_.after_report = [this] { maybe_copy("within on_durable()"); };
  }
  ~Saboteur() { files_.set_hook(nullptr); }

  std::vector<Copy> copies;

 private:
  uint64_t dice(uint64_t sides) {
    const std::lock_guard lock(mutex_);
    return random_() % sides;
  }

  void before(FileOp op, const std::string& path) {
    const StoreCall call = Incarnation::call_of_thread();
    const bool reads = op == FileOp::kRead || op == FileOp::kList || op == FileOp::kStat;
    const std::string what = test::file_op_name(op) + (" of " + path.substr(path.rfind('/') + 1));
    if (!reads && op != FileOp::kWrite) {
      if (call != StoreCall::kOpen && call != StoreCall::kWrite && dice(2) == 0)
        std::this_thread::sleep_for(std::chrono::microseconds(100));
      maybe_copy("before the " + what);
    }
    require(!incarnation_.is_closed(), "the engine used the disk after close() had returned");
    const bool needs_descriptor = op == FileOp::kOpen || op == FileOp::kList || op == FileOp::kSyncDir;
    if (fault_.kind == DiskFault::kNone || (fault_.code == Code::kBusy && !needs_descriptor) ||
        (fault_.code == Code::kNoSpace && (reads || op == FileOp::kOpen || op == FileOp::kSync)))
      return;
    const bool is_background = call == StoreCall::kNone;
    if (is_background ? fault_.during == StoreCall::kRead || !incarnation_.is_running(fault_.during)
                      : call != fault_.during)
      return;
    if (++operations_ != fault_.nth) return;
    trace(fault_.text() + ", at the " + what);
    if (fault_.kind == DiskFault::kPowerCut) {
      incarnation_.expect_any_error();
      files_.fail_power_at(1);
    } else if (fault_.kind == DiskFault::kFullDisk) {
      incarnation_.expect_errors(Code::kNoSpace, false);
      files_.set_quota(files_.used());
    } else {
      incarnation_.expect_errors(fault_.code, reads || op == FileOp::kOpen);
      if (is_background) incarnation_.expect_report();
      files_.fail({op, path, 1, false, fault_.code});
    }
  }

  void maybe_copy(const std::string& moment) {
    const std::lock_guard lock(mutex_);
    if (random_() % (8 << copies.size()) != 0) return;
    const uint64_t least = progress_.confirmed();
    plugin::Ref<FaultFiles> copy = files_.clone();
    copies.push_back({std::move(copy), least, progress_.started, moment});
  }

  FaultFiles& files_;
  Incarnation& incarnation_;
  const Progress& progress_;
  const DiskFault fault_;
  std::atomic<uint64_t> operations_{0};
  std::mutex mutex_;  // guards random_ and copies
  std::mt19937_64 random_;
};

// A store through its incarnations. It is replaced by a new one before the history is used up.
class Lineage {
 public:
  Lineage(const Target& target, uint64_t seed, std::function<Disk()> make_disk)
      : target_(target),
        seed_(seed),
        random_(seed),
        history_(seed, kHistoryBatches, target.declares(plugin::kCapDeleteRange)),
        make_disk_(std::move(make_disk)) {}

  void live(const DiskFault& fault) {
    prepare(fault);
    Incarnation incarnation(target_, history_, disk_, &progress_, random_());
    if (!target_.declares(plugin::kCapVolatile) && random_() % 3 == 0) incarnation.look_read_only();
    if (!disk_.files) return incarnation.run();
    std::vector<Saboteur::Copy> copies;
    {
      Saboteur saboteur(disk_.files.get(), &incarnation, &progress_, fault, random_());
      incarnation.run(fault.during);
      if (random_() % 4 == 0)
        std::this_thread::sleep_for(std::chrono::milliseconds(1));  // for a thread that is left
      copies = std::move(saboteur.copies);
    }
    if (target_.declares(plugin::kCapVolatile)) return;
    for (const Saboteur::Copy& copy : copies) {
      trace("a power cut on a copy of the disk from " + copy.moment);
      recover({copy.files, disk_.directory}, copy.least, copy.most);
    }
    disk_.files->clear_faults();
    disk_.files->set_quota(kEnoughSpace);
    if (fault.kind != DiskFault::kPowerCut && random_() % 2 == 0) return;
    trace("a power cut");
    disk_.files->fail_power_at(0);
    disk_.files->power_cut(random_cut());
  }

  // In a process that is killed, because the engine's own I/O cannot be stopped otherwise.
  void live_on(ScratchDisk* scratch, const DiskFault& fault) {
    prepare(fault);
    const uint64_t seed = random_(), delay_us = random_() % (uint64_t{100} << random_() % 6);
    run_victim([&] {
      Incarnation incarnation(target_, history_, disk_, &progress_, seed);
      incarnation.look_read_only();
      std::atomic<uint64_t> calls{0};
      incarnation.before_call = [&](StoreCall call) {
        if (call != fault.during || ++calls != fault.nth) return;
        trace(fault.text());
        if (fault.kind == DiskFault::kFullDisk) {
          incarnation.expect_errors(Code::kNoSpace, false);
          return scratch->fill(delay_us % 3 * 8192);
        }
        std::thread([delay_us] {
          std::this_thread::sleep_for(std::chrono::microseconds(delay_us));
          die();
        }).detach();
      };
      incarnation.run(fault.during);
    });
    scratch->free_space();
    if (fault.kind == DiskFault::kPowerCut) scratch->cut_power();
  }

  // Checks what the last incarnation has left.
  void finish() {
    if (disk_.directory.empty() || target_.declares(plugin::kCapVolatile)) return;
    const auto look = [&] {
      Subject subject(target_, disk_);
      require_ok(subject.open(), "open() when the disk works again");
      history_.require_prefix(&subject, progress_.confirmed(), progress_.started);
    };
    has_victims ? run_victim(look) : look();
  }

  bool has_victims = false;  // then this process must not load the plugin

 private:
  void prepare(const DiskFault& fault) {
    if (disk_.directory.empty() || progress_.started + kBatchesPerIncarnation > kHistoryBatches ||
        target_.declares(plugin::kCapVolatile)) {
      finish();
      disk_ = make_disk_();
      progress_.started = progress_.acknowledged = progress_.reported = 0;
      trace("a new store");
    }
    step("sequence " + std::to_string(seed_) + ", life " + std::to_string(++incarnations_) + ", with " +
         fault.text());
  }

  PowerCut random_cut() {
    const uint64_t dice = random_();
    return dice % 3 == 0 ? PowerCut::keep_none() : PowerCut::random(dice, dice % 2 == 0);
  }

  void recover(const Disk& disk, uint64_t least, uint64_t most) {
    disk.files->set_quota(kEnoughSpace);
    disk.files->power_cut(random_cut());
    Subject subject(target_, disk);
    require_ok(subject.open(), "open() after the power cut");
    history_.require_prefix(&subject, least, most);
  }

  const Target& target_;
  const uint64_t seed_;
  std::mt19937_64 random_;
  const History history_;
  const std::function<Disk()> make_disk_;
  Disk disk_;
  Progress& progress_ = new_progress();
  uint64_t incarnations_ = 0;
};

}  // namespace

void check_sequences(const Target& target) {
  in_parallel(target.thorough ? 40 : 4, [&](uint64_t index) {
    Lineage lineage(target, target.seed_of(index), [&] { return new_disk(target); });
    for (int incarnation = 0; incarnation < 4; ++incarnation) lineage.live({});
    lineage.finish();
    return true;
  });
}

void check_fault_sequences(const Target& target) {
  constexpr uint64_t kLineages = 12;
  std::mt19937_64 random(target.seed);
  for (uint64_t pass = 0; pass < (target.thorough ? 21 : 3); ++pass) {
    constexpr Code kCodes[] = {Code::kIo, Code::kNoSpace, Code::kBusy};
    const std::vector<DiskFault> faults = plan_faults(kCodes[pass % 3], random);
    in_parallel(kLineages, [&](uint64_t index) {
      Lineage lineage(target, target.seed_of(100 + pass * kLineages + index),
                      [&] { return new_disk(target); });
      for (size_t i = index; i < faults.size(); i += kLineages) lineage.live(faults[i]);
      lineage.finish();
      return true;
    });
  }
}

void check_real_fault_sequences(const Target& target) {
  ScratchDisk scratch(target);
  std::mt19937_64 random(target.seed);
  Lineage lineage(target, target.seed_of(100), [&] { return scratch.new_directory(); });
  lineage.has_victims = true;
  for (int pass = 0; pass < (target.thorough ? 10 : 1); ++pass) {
    for (const StoreCall call : {StoreCall::kOpen, StoreCall::kWrite, StoreCall::kSync, StoreCall::kCompact,
                                 StoreCall::kReclaim, StoreCall::kClose}) {
      const bool is_once = call == StoreCall::kOpen || call == StoreCall::kClose;
      for (const DiskFault::Kind kind : {DiskFault::kFullDisk, DiskFault::kPowerCut})
        lineage.live_on(&scratch, {kind, call, is_once ? 1 : 1 + random() % 2});
    }
  }
  lineage.finish();
}

}  // namespace quorate::check
