#include "mvcc/read/cold_reader.h"

#include <algorithm>
#include <array>

#include "base/buggify.h"
#include "base/mutant.h"

namespace quorate::mvcc {
namespace {

constexpr uint64_t kMostBytes = 2u << 20;  // of a round
// Records that a round begins with at most: of a hundred that are asked for at once, the first are answered
// while the engine, by several threads, looks for the others.
constexpr size_t kAtOnce = 16;
constexpr size_t kKeysPerCall = 32;
constexpr uint64_t kBusyRetryNs = 50'000'000;
constexpr uint32_t kMaxTries = 3;  // a view expires when the engine is reopened under it

// Takes the answers of a multi-get, or of single gets from `first` on.
class AnswerSink final : public plugin::ReadSink {
 public:
  AnswerSink(const std::vector<RecordKey>& keys, const std::vector<ColdReader::Want>& wants,
             std::vector<ColdReader::Answer>* answers)
      : keys_(keys), wants_(wants), answers_(answers) {}
  uint32_t entry(uint64_t position, uint32_t found, plugin::ByteView,
                 plugin::ByteView value) noexcept override {
    size_t i = first + position;
    if (i >= keys_.size()) return 0;
    ColdReader::Answer& answer = (*answers_)[i];
    plugin::ByteView record;
    if (found == 0)
      answer.status = plugin::Status(plugin::Code::kNotFound);
    else if (!open_record(keys_[i].view(), value, &record))
      answer.status = plugin::Status(plugin::Code::kCorruption,
                                     "the record of " + describe(wants_[i].revision) + " fails its checksum");
    else if (wants_[i].into != nullptr)
      answer.status = write(wants_[i], record);
    else
      answer = {plugin::Status(), plugin::Buffer::copy_of(record)};
    return 1;
  }
  size_t first = 0;

 private:
  static plugin::Status write(const ColdReader::Want& want, plugin::ByteView record) {
    if (record.size != want.size)
      return {plugin::Code::kCorruption,
              "the record of " + describe(want.revision) + " has changed its size"};
    want.into->write(want.place, record);
    return {};
  }

  const std::vector<RecordKey>& keys_;
  const std::vector<ColdReader::Want>& wants_;
  std::vector<ColdReader::Answer>* answers_;
};

}  // namespace

struct ColdReader::Round {
  std::vector<Want> wants;
  std::vector<RecordKey> keys;
  std::vector<Answer> answers;
  std::vector<Request> requests;
  EngineSession::Handle handle;
  plugin::Status status;
  uint64_t bytes = 0;
  uint32_t tries = 0;
  size_t keys_read = 0;
};

void ColdReader::read(std::vector<Want> wants, Done done) {
  uint64_t bytes = 0;
  for (const Want& want : wants) bytes += want.size;
  if (next_ != nullptr && (next_->bytes + bytes > kMostBytes || next_->wants.size() >= kAtOnce ||
                           buggify("mvcc: a cold read goes alone", 300'000)))
    close_round();
  if (next_ == nullptr) {
    next_ = std::make_shared<Round>();
    auto go = [this, alive = std::weak_ptr<bool>(alive_)] {
      if (alive.expired()) return;
      close_round();
      start_rounds();
    };
    if (buggify("mvcc: a cold read takes long", 300'000))
      executor_->at(executor_->clock().monotonic_ns() + 20'000'000, std::move(go));
    else
      executor_->defer(std::move(go));
  }
  next_->bytes += bytes;
  next_->requests.push_back({wants.size(), std::move(done)});
  if (next_->wants.empty())
    next_->wants = std::move(wants);
  else
    next_->wants.insert(next_->wants.end(), wants.begin(), wants.end());
}

void ColdReader::close_round() {
  if (next_ != nullptr) waiting_.push_back(std::exchange(next_, nullptr));
}

void ColdReader::start_rounds() {
  while (!waiting_.empty() && (running_ == 0 || running_bytes_ + waiting_.front()->bytes <= max_bytes_)) {
    std::shared_ptr<Round> round = std::move(waiting_.front());
    waiting_.pop_front();
    ++running_;
    running_bytes_ += round->bytes;
    run(std::move(round));
  }
}

void ColdReader::run(std::shared_ptr<Round> round) {
  engine_->with_engine([this, round, alive = std::weak_ptr<bool>(alive_)](EngineSession::Handle handle) {
    round->handle = std::move(handle);
    if (round->handle.get() == nullptr) {
      round->status = engine_->not_open();
      retry_or_finish(round);
      return;
    }
    begin_read();
    executor_->offload(
        Lane::kRead, [round, &clock = *stopwatch_] { work(*round, clock); },
        [this, round, alive] {
          if (alive.expired()) return;
          end_read();
          round->handle = EngineSession::Handle();
          const bool has_more = round->status.ok() && round->keys_read < round->keys.size();
          if (has_more || (round->status.code() == plugin::Code::kViewExpired && ++round->tries < kMaxTries))
            run(round);
          else
            retry_or_finish(round);
        });
  });
}

void ColdReader::work(Round& round, Clock& clock) {
  const uint64_t deadline_ns = clock.monotonic_ns() + ColdReader::kReadSliceNs;
  round.keys.reserve(round.wants.size());
  for (const Want& want : std::span(round.wants).subspan(round.keys.size()))
    round.keys.emplace_back(want.revision, want.tombstone);
  round.answers.resize(round.keys.size());
  plugin::Ref<plugin::ReadView> view;
  round.status = round.tries == 0 && buggify("mvcc: a view expires")
                     ? plugin::Status(plugin::Code::kViewExpired)
                     : open_view(round.handle.get(), &view);
  while (round.status.ok() && round.keys_read < round.keys.size()) {
    const size_t end = std::min(round.keys_read + kKeysPerCall, round.keys.size());
    read_keys(round, view.get(), end);
    if (round.status.ok()) round.keys_read = end;
    if (clock.monotonic_ns() >= deadline_ns && !QUORATE_MUTANT(131)) return;
  }
}

void ColdReader::read_keys(Round& round, plugin::ReadView* view, size_t end) {
  std::array<plugin::ByteView, kKeysPerCall> keys;
  for (size_t i = round.keys_read; i < end; ++i) keys[i - round.keys_read] = round.keys[i].view();
  AnswerSink sink(round.keys, round.wants, &round.answers);
  sink.first = round.keys_read;
  round.status = view->multi_get(kRecordsKeyspace, {keys.data(), end - round.keys_read}, &sink);
  if (round.status.code() != plugin::Code::kCorruption) return;
  // One bad record must not fail the others: find out which it is.
  round.status = plugin::Status();
  for (size_t i = round.keys_read; i < end; ++i) {
    sink.first = i;
    plugin::Status status = view->get(kRecordsKeyspace, round.keys[i].view(), &sink);
    if (status.code() == plugin::Code::kCorruption)
      round.answers[i].status =
          plugin::Status(plugin::Code::kCorruption,
                         "the record of " + describe(round.wants[i].revision) + ": " + status.text());
    else if (!status.ok())
      round.answers[i].status = status;
  }
}

// A table could not be opened for lack of a file descriptor. That passes, whereas a failed read would stop
// the apply that waits for it.
void ColdReader::retry_or_finish(const std::shared_ptr<Round>& round) {
  if (round->status.code() != plugin::Code::kBusy) return finish(*round);
  executor_->at(executor_->clock().monotonic_ns() + kBusyRetryNs,
                [this, round, alive = std::weak_ptr<bool>(alive_)] {
                  if (!alive.expired()) run(round);
                });
}

void ColdReader::finish(Round& round) {
  if (!round.status.ok()) {
    round.answers.assign(round.wants.size(), Answer());
    for (Answer& answer : round.answers) answer.status = round.status;
  }
  std::weak_ptr<bool> alive = alive_;
  size_t at = 0;
  for (Request& request : round.requests) {
    auto begin = std::make_move_iterator(round.answers.begin()) + static_cast<ptrdiff_t>(at);
    at += request.count;
    request.done(round.requests.size() == 1
                     ? std::move(round.answers)
                     : std::vector<Answer>(begin, begin + static_cast<ptrdiff_t>(request.count)));
    if (alive.expired()) return;
  }
  --running_;
  running_bytes_ -= round.bytes;
  start_rounds();
}

}  // namespace quorate::mvcc
