#include "tools/check/storage/incarnation.h"

#include <thread>

#include "quorate/plugin/storage_space.h"
#include "tools/check/storage/reads.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Mark;
using plugin::Status;

thread_local StoreCall current_call = StoreCall::kNone;

bool poisons(const Status& status) { return status.code() == Code::kNoSpace || status.code() == Code::kIo; }

void raise_to(std::atomic<uint64_t>& number, uint64_t value) {
  for (uint64_t before = number; before < value && !number.compare_exchange_weak(before, value);) continue;
}

void pause_up_to(uint64_t microseconds, std::mt19937_64& random) {
  std::this_thread::sleep_for(std::chrono::microseconds(random() % microseconds));
}

}  // namespace

const char* name_of(StoreCall call) {
  constexpr const char* kNames[] = {"open()",    "write()", "sync()", "compact()",
                                    "reclaim()", "a read",  "close()"};
  return call == StoreCall::kNone ? "no call" : kNames[static_cast<size_t>(call)];
}

Incarnation::Incarnation(const Target& target, const History& history, const Disk& disk, Progress* progress,
                         uint64_t seed)
    : history_(history),
      progress_(*progress),
      random_(seed),
      subject_(target, disk),
      first_mark_(random_() % 2 == 0 ? 1 : random_() % (Mark{1} << 40) + 1),
      mark_step_(random_() % 2 == 0 ? 1 : 1000) {}

void Incarnation::expect_errors(Code code, bool also_reads) {
  reads_may_fail_ = also_reads;
  expected_code_ = code;
}

StoreCall Incarnation::call_of_thread() { return current_call; }

// ---- Calls and their errors

Status Incarnation::call(StoreCall kind, const std::string& text, const std::function<Status()>& body) {
  if (before_call) before_call(kind);
  if (kind != StoreCall::kRead) trace(text);  // reads would displace all the others
  ++running_[static_cast<size_t>(current_call = kind)];
  Status status = body();
  --running_[static_cast<size_t>(std::exchange(current_call, StoreCall::kNone))];
  if (!status.ok()) {
    trace(text + " returned " + describe(status));
    judge(kind, status, text);
  } else if (kind != StoreCall::kRead && kind != StoreCall::kWrite) {
    trace(text + " returned ok");
  }
  return status;
}

void Incarnation::judge(StoreCall kind, const Status& status, const std::string& text) {
  if (is_disk_gone_ || (status.code() == Code::kRetryable && kind != StoreCall::kRead)) return;
  const Code expected = expected_code_;
  if (expected == Code::kOk) fail(text + " returned " + describe(status) + ", but the disk works");
  if (kind == StoreCall::kRead && !reads_may_fail_)
    fail(text + " returned " + describe(status) + "; reads must work after an error of writing");
  require_code(status, expected, text + ", if the error of the disk makes it fail,");
  require(status.text_size() != 0, text + " returned an error without a text for the operator");
}

Mark Incarnation::mark_of(uint64_t batch) const {
  return batch == opened_at_ ? 0 : first_mark_ + (batch - opened_at_ - 1) * mark_step_;
}

void Incarnation::confirm(Mark mark, const char* source) {
  if (mark < first_mark_ || subject_.is_volatile()) return;
  const uint64_t batch = opened_at_ + 1 + (mark - first_mark_) / mark_step_;
  if (batch > progress_.started)
    fail(std::string(source) + " names the mark " + std::to_string(mark) + ", which no write() has had yet");
  raise_to(progress_.reported, batch);
}

// ---- Opening and closing

void Incarnation::look_read_only() {
  const Listing before = list_files(subject_.disk(), true);
  trace("open() with read_only");
  const Status opened = subject_.open(kKeyspaces, true);
  // The core takes these two for lost data. After another error, it opens the store for writing.
  if ((opened.code() == Code::kCorruption || opened.code() == Code::kNotFound) && progress_.confirmed() != 0)
    fail("open() with read_only returned " + describe(opened) + " for a sound store");
  if (opened.ok()) {
    read_only_batches_ = history_.require_prefix(&subject_, progress_.confirmed(), progress_.started);
    (void)subject_.store()->compact(kRecords, {}, {});
    subject_.must_close();
  }
  require_unchanged(before, list_files(subject_.disk(), true), "a store that was opened with read_only");
}

bool Incarnation::open() {
  subject_.when_durable = [this](Mark mark) {
    require(!is_closed_, "on_durable() was called after close() had returned");
    confirm(mark, "on_durable()");
    if (after_report) after_report();
  };
  if (!call(StoreCall::kOpen, "open()", [&] { return subject_.open(); }).ok()) return false;
  written_ = progress_.confirmed();
  HeldView held;
  if (!take_view(&held)) return false;
  if (read_only_batches_ && *read_only_batches_ != held.batches)
    fail("with read_only the store held " + std::to_string(*read_only_batches_) +
         " batches, and without it " + std::to_string(held.batches));
  progress_.acknowledged = progress_.started = written_ = opened_at_ = held.batches;
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    const Model::Map expected = history_.keyspace(held.batches, keyspace);
    (void)call(StoreCall::kRead, "scan() after open()",
               [&] { return checked_scan(held.view.get(), {.keyspace = keyspace}, UINT64_MAX, expected); });
  }
  return true;
}

void Incarnation::close() {
  if (subject_.store() != nullptr) {
    confirm(subject_.durable_mark(), "durable_mark()");
    (void)call(StoreCall::kClose, "close()", [&] { return subject_.close(); });
  }
  is_closed_ = true;
  Answers sink;
  for (const HeldView& held : views_)
    require_code(held.view->scan({}, &sink), Code::kViewExpired, "scan() after its store was released");
  require(!subject_.disk().files || subject_.disk().files->open_files() == 0,
          "a File or a lock is still open after close(), or after an open() that failed");
  views_.clear();
}

void Incarnation::run(StoreCall favoured) {
  if (open()) {
    for (uint64_t rounds = 2 + random_() % 2; rounds > 0 && !is_poisoned_ && !is_disk_gone_; --rounds) {
      run_round(favoured);
      if (subject_.events().errors() == 0) continue;
      require(expected_code_ != Code::kOk || is_disk_gone_,
              "on_background_error() was called, but the disk works");
      is_poisoned_ = true;
    }
    if (is_poisoned_ && !is_disk_gone_) require_poison();
  }
  close();
}

// ---- Between them

void Incarnation::run_round(StoreCall favoured) {
  for (uint64_t n = 1 + random_() % 4; n > 0 && !is_poisoned_; --n) (void)write();
  std::atomic<int> busy{0};
  std::vector<std::jthread> threads;
  const auto start = [&](const std::function<void()>& work) {
    ++busy;
    threads.emplace_back([&busy, work] { work(), --busy; });
  };
  const bool reclaims = subject_.store()->query(plugin::SpaceReclaimer::kId) != nullptr;
  const auto has = [&](StoreCall call, uint64_t one_in) {
    return random_() % one_in == 0 || call == favoured;
  };
  if (has(StoreCall::kCompact, 2)) start([this, seed = random_()] { maintain(false, seed); });
  if (has(StoreCall::kReclaim, 2) && reclaims) start([this, seed = random_()] { maintain(true, seed); });
  for (int i = 0; i < 2; ++i) {
    if (has(StoreCall::kSync, 2) && (i == 0 || random_() % 2 == 0)) start([this] { sync(); });
    start([this, seed = random_()] { read(seed); });
  }
  // At different paces, so that writes arrive early and late in the other calls.
  const uint64_t pause = uint64_t{50} << random_() % 6;
  for (int n = 0; n < 8 && busy != 0 && !is_poisoned_; ++n) {
    pause_up_to(pause, random_);
    (void)write();
  }
  threads.clear();
  if (!is_poisoned_ && random_() % 2 == 0) sync();
  read(random_());
}

Status Incarnation::write() {
  const uint64_t batch = written_ + 1;
  if (batch > history_.size()) return Status(Code::kRetryable);
  progress_.started = batch;
  Status status =
      call(StoreCall::kWrite,
           "write() of batch " + std::to_string(batch) + ", mark " + std::to_string(mark_of(batch)),
           [&] { return subject_.write(history_.batch(batch), mark_of(batch)); });
  if (status.ok()) written_ = batch;
  if (poisons(status)) is_poisoned_ = true;
  return status;
}

void Incarnation::sync() {
  const uint64_t batch = written_;
  const Mark mark = mark_of(batch), before = subject_.durable_mark();
  const Status status = call(StoreCall::kSync, "sync(" + std::to_string(mark) + ")",
                             [&] { return subject_.store()->sync(mark); });
  if (poisons(status)) is_poisoned_ = true;
  if (subject_.is_volatile()) return;
  const Mark durable = subject_.durable_mark();
  require(durable >= before, "durable_mark() went back");
  confirm(durable, "durable_mark()");
  require(!status.ok() || durable >= mark, "durable_mark() is below the mark that sync() confirmed");
}

void Incarnation::maintain(bool reclaims, uint64_t seed) {
  std::mt19937_64 random(seed);
  plugin::Store& store = *subject_.store();
  if (reclaims) {
    auto* reclaimer = static_cast<plugin::SpaceReclaimer*>(store.query(plugin::SpaceReclaimer::kId));
    uint32_t more = 0;
    // With nothing live, an engine finds the most to do.
    (void)call(StoreCall::kReclaim, "reclaim()", [&] { return reclaimer->reclaim(0, &more); });
    return;
  }
  const auto keyspace = static_cast<uint32_t>(random() % kKeyspaces);
  std::string begin, end;
  if (random() % 3 == 0) begin = history_.any_key(keyspace, random);
  if (random() % 3 == 0) end = std::max(begin, history_.any_key(keyspace, random));
  (void)call(StoreCall::kCompact, "compact() of keyspace " + std::to_string(keyspace), [&] {
    Lender lend;
    return store.compact(keyspace, lend(begin), lend(end));
  });
}

void Incarnation::require_poison() {
  if (write().ok())
    fail("write() returned ok after an error of a write, a sync or the background had poisoned the store");
  if (needs_report_)
    require(
        subject_.events().errors_after_a_refusal() != 0,
        "an error on the engine's own thread stopped the writes, but on_background_error() was not called");
  sync();  // if it confirms anything, that must be true
  read(random_());
}

// ---- Reads

bool Incarnation::take_view(HeldView* out) {
  const uint64_t least = written_;
  Answers applied;
  const Status status = call(StoreCall::kRead, "new_read_view() or get()", [&] {
    Status s = subject_.store()->new_read_view(out->view.out());
    if (s.ok()) s = out->view->get(kMeta, Lender()("applied"), &applied);
    return s.code() == Code::kNotFound ? Status() : s;
  });
  if (!status.ok()) return false;
  out->batches = applied.entries.empty() ? 0 : std::strtoull(applied.entries[0].value.c_str(), nullptr, 10);
  if (out->batches < least)
    fail("a write was lost: a new view ends with batch " + std::to_string(out->batches) + ", but batch " +
         std::to_string(least) + " must be in it");
  require(out->batches <= progress_.started, "a view holds a batch that was not written");
  require(out->view->mark() <= mark_of(std::max(out->batches, opened_at_)),
          "a view lacks the batch of its mark()");
  return true;
}

// Views change threads through views_, and grow old there.
void Incarnation::read(uint64_t seed) {
  std::mt19937_64 random(seed);
  for (int i = 0; i < 3; ++i) {
    HeldView held;
    if (const std::lock_guard lock(views_mutex_); !views_.empty() && random() % 2 == 0) {
      std::swap(views_[random() % views_.size()], views_.back());
      held = std::move(views_.back());
      views_.pop_back();
    }
    if (!held.view && !take_view(&held)) continue;
    read_view(held, random);
    if (const std::lock_guard lock(views_mutex_); random() % 3 != 0) views_.push_back(std::move(held));
  }
  (void)call(StoreCall::kRead, "statistics()", [&] {
    subject_.statistics();
    (void)subject_.store()->approximate_size();
    return Status();
  });
}

void Incarnation::read_view(HeldView& held, std::mt19937_64& random) {
  const auto keyspace = static_cast<uint32_t>(random() % kKeyspaces);
  const Lookup expected = [&](const std::string& key) { return history_.value(held.batches, keyspace, key); };
  std::vector<std::string> keys(2 + random() % 40);
  for (std::string& key : keys) key = history_.any_key(keyspace, random);
  const plugin::ScanOptions options{.keyspace = keyspace,
                                    .reverse = static_cast<uint32_t>(random() % 2),
                                    .begin = random() % 2 == 0 ? plugin::ByteView() : as_bytes(keys[0]),
                                    .end = random() % 2 == 0 ? plugin::ByteView() : as_bytes(keys[1]),
                                    .read_ahead = random() % 2 << 20,
                                    .fill_cache = static_cast<uint32_t>(random() % 2)};
  plugin::ReadView* view = held.view.get();
  switch (random() % 3) {
    case 0:
      return call_view(held, "get()", [&] { return checked_get(view, keyspace, keys[0], expected); });
    case 1:
      return call_view(held, "multi_get()",
                       [&] { return checked_multi_get(view, keyspace, keys, expected); });
    default:
      call_view(held, "scan()", [&] {
        return checked_scan(view, options, 1 + random() % 400, history_.keyspace(held.batches, keyspace));
      });
  }
}

// A view may expire once a read of it has failed. The core then takes a new one.
void Incarnation::call_view(HeldView& held, const std::string& text, const std::function<Status()>& body) {
  const Status status = call(StoreCall::kRead, text, [&] {
    Status s = body();
    return held.has_failed && s.code() == Code::kViewExpired ? Status() : s;
  });
  if (!status.ok()) held.has_failed = true;
}

}  // namespace quorate::check
