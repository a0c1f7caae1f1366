// Batches as large as the server's: it writes a whole request in one, such as the deletion of a large prefix.
#include <signal.h>
#include <sys/mman.h>

#include <chrono>
#include <filesystem>
#include <thread>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/scratch_disk.h"
#include "tools/check/storage/victim.h"

namespace quorate::check {
namespace {

// Sets the same keys to the batch's number, so a part of one shows as two different values.
class LargeBatch {
 public:
  LargeBatch(const Target& target, uint64_t number) : number_(number), value_(std::to_string(number)) {
    value_.resize(kValueBytes, ' ');
    for (uint64_t i = 0; i < changes_of(target); ++i) keys_.push_back(std::to_string(1'000'000 + i));
    for (const std::string& key : keys_)
      operations_.push_back({plugin::WriteKind::kPut, kRecords, as_bytes(key), as_bytes(value_)});
    operations_.back().keyspace = kMeta;
  }
  LargeBatch(const LargeBatch&) = delete;

  static uint64_t changes_of(const Target& target) { return target.thorough ? 200'000 : 20'000; }

  plugin::Status write(Subject* subject) const {
    return subject->store()->write({operations_.data(), operations_.size()}, number_);
  }

  // Kills the process when the engine first reads the last value.
  void set_trap() {
    void* page = mmap(nullptr, kValueBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    require(page != MAP_FAILED, "the checker is out of memory");
    operations_.back().value = {static_cast<const char*>(page), kValueBytes};
    struct sigaction action {};
    action.sa_handler = [](int) { die(); };
    action.sa_flags = SA_ONSTACK;
    sigaction(SIGSEGV, &action, nullptr);
  }

 private:
  static constexpr size_t kValueBytes = 256;
  const uint64_t number_;
  std::string value_;
  std::vector<std::string> keys_;
  std::vector<plugin::WriteOp> operations_;
};

// The number of the batch that a new view holds, or 0. Fails the check unless it is whole.
uint64_t whole_batch_in(const Target& target, Subject* subject) {
  struct Counter final : plugin::ReadSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView value) noexcept override {
      ++changes[std::strtoull(std::string(value.chars(), value.size).c_str(), nullptr, 10)];
      return 1;
    }
    std::map<uint64_t, uint64_t> changes;  // by batch
  } counter;
  const plugin::Ref<plugin::ReadView> view = subject->view();
  for (const uint32_t keyspace : {kRecords, kMeta}) {
    plugin::ScanOptions options;
    options.keyspace = keyspace;
    require_ok(view->scan(options, &counter), "scan()");
  }
  if (counter.changes.empty()) return 0;
  const auto [number, found] = *counter.changes.rbegin();
  require(found == LargeBatch::changes_of(target),
          "a batch is torn: the store has " + std::to_string(found) + " of its " +
              std::to_string(LargeBatch::changes_of(target)) + " changes");
  return number;
}

void read_during_writes(const Target& target) {
  step("reading while large batches are written");
  Subject subject(target);
  subject.must_open();
  std::atomic<bool> is_done{false};
  const std::jthread reader([&] {
    while (!is_done) whole_batch_in(target, &subject);
  });
  for (uint64_t i = 1; i <= 3; ++i) require_ok(LargeBatch(target, i).write(&subject), "write()");
  is_done = true;
  require(whole_batch_in(target, &subject) == 3, "a view lacks the last batch");
}

// Dies in the second batch: after `share` of the time that the first took, or without one, at its last
// change. An engine that copies a batch before it splits it shows only with a share.
void write_and_die(const Target& target, const Disk& disk, std::optional<double> share, Progress* progress) {
  Subject subject(target, disk);
  subject.must_open();
  LargeBatch first(target, 1), second(target, 2);
  const auto start = std::chrono::steady_clock::now();
  require_ok(first.write(&subject), "write()");
  subject.must_sync(1);
  progress->acknowledged = 1;
  const auto took = std::chrono::steady_clock::now() - start;
  if (!share) {
    second.set_trap();
    (void)second.write(&subject);  // a system call may have met the trap
    die();
  }
  const std::jthread killer([&] {
    std::this_thread::sleep_for(took * *share);
    die();
  });
  require_ok(second.write(&subject), "write()");
  subject.must_sync(2);
  progress->acknowledged = 2;
  die();
}

// With `scratch`, each kill is followed by a power cut.
void crash_during_writes(const Target& target, ScratchDisk* scratch) {
  const int rounds = target.thorough ? 16 : 6;
  for (int round = 0; round < rounds; ++round) {
    step(std::string(scratch != nullptr ? "a power cut" : "a kill") + " within a large batch");
    const Disk disk = scratch != nullptr ? scratch->new_directory() : new_real_disk(target);
    Progress& progress = new_progress();
    const auto share = round == 0 ? std::nullopt : std::optional(1.0 * round / rounds);
    run_victim([&] { write_and_die(target, disk, share, &progress); });
    if (scratch != nullptr) scratch->cut_power();
    run_victim([&] {
      Subject subject(target, disk);
      require_ok(subject.open(), "open() after the crash");
      require(whole_batch_in(target, &subject) >= progress.acknowledged,
              "a write was lost: the store lacks a batch that was confirmed");
    });
    std::filesystem::remove_all(disk.directory);
  }
}

}  // namespace

void check_large_batches(const Target& target) {
  if (!target.declares(plugin::kCapVolatile)) crash_during_writes(target, nullptr);
  read_during_writes(target);
}

void check_real_atomic_batches(const Target& target) {
  ScratchDisk scratch(target);
  crash_during_writes(target, &scratch);
}

}  // namespace quorate::check
