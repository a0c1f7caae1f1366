#include "mvcc/read/cold_reader.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/buggify.h"

namespace quorate::mvcc {
namespace {

constexpr uint64_t kMostBytes = 2u << 20;  // of a batch
constexpr size_t kKeysPerCall = 32;
constexpr size_t kRoundsInFlight = 8;        // of one batch
constexpr uint64_t kMinRoundNs = 1'000'000;  // a shorter one is not worth waking a thread

// Takes the answers of a multi-get, or of single gets from `first` on.
class AnswerSink final : public plugin::ReadSink {
 public:
  AnswerSink(std::span<const RecordKey> keys, const ColdReader::Want* wants, ColdReader::Answer* answers)
      : keys_(keys), wants_(wants), answers_(answers) {}
  uint32_t entry(uint64_t position, uint32_t found, plugin::ByteView,
                 plugin::ByteView value) noexcept override {
    size_t i = first + position;
    if (i >= keys_.size()) return 0;
    ColdReader::Answer& answer = answers_[i];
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

  const std::span<const RecordKey> keys_;
  const ColdReader::Want* wants_;
  ColdReader::Answer* answers_;
};

plugin::Status read_keys(plugin::ReadView& view, std::span<const ColdReader::Want> wants,
                         ColdReader::Answer* answers) {
  std::array<RecordKey, kKeysPerCall> keys;
  std::array<plugin::ByteView, kKeysPerCall> views;
  for (size_t i = 0; i < wants.size(); ++i) {
    keys[i] = RecordKey(wants[i].revision, wants[i].tombstone);
    views[i] = keys[i].view();
  }
  AnswerSink sink({keys.data(), wants.size()}, wants.data(), answers);
  plugin::Status status = view.multi_get(kRecordsKeyspace, {views.data(), wants.size()}, &sink);
  if (status.code() != plugin::Code::kCorruption) return status;
  // One bad record must not fail the others: find out which it is.
  for (size_t i = 0; i < wants.size(); ++i) {
    sink.first = i;
    status = view.get(kRecordsKeyspace, views[i], &sink);
    if (status.code() == plugin::Code::kCorruption)
      answers[i].status = plugin::Status(
          plugin::Code::kCorruption, "the record of " + describe(wants[i].revision) + ": " + status.text());
    else if (!status.ok())
      answers[i].status = status;
  }
  return {};
}

}  // namespace

// Requests that are read and answered together.
struct ColdReader::Batch {
  std::vector<Want> wants;
  std::vector<Answer> answers;  // each round writes its own
  std::vector<Request> requests;
  UniqueFunction<bool()> wanted;  // of its only request
  plugin::Status status;
  uint64_t bytes = 0;
  size_t next = 0;    // the first want that is in no round
  size_t rounds = 0;  // in flight
};

class ColdReader::Round final : public ReadQueue::Read {
 public:
  Round(ColdReader& reader, std::shared_ptr<Batch> of, size_t keys)
      : batch(std::move(of)),
        begin(batch->next),
        end(begin + keys),
        reader_(reader),
        clock_(*reader.options_.stopwatch) {}

  Lane lane() const override { return reader_.pace_.reads_wait() ? Lane::kRead : Lane::kQuickRead; }
  plugin::Status read(plugin::ReadView& view) override {
    const uint64_t began_ns = clock_.monotonic_ns();
    do {
      const auto wants = std::span(batch->wants).subspan(at, std::min(end - at, kKeysPerCall));
      if (plugin::Status s = read_keys(view, wants, &batch->answers[at]); !s.ok()) return s;
      at += wants.size();
      for (const Want& want : wants) bytes += want.size;
      took_ns = clock_.monotonic_ns() - began_ns;
    } while (at < end && took_ns < ReadQueue::kSliceNs);
    return {};
  }
  void on_read(const plugin::Status& status) override { reader_.on_round(*this, status); }

  const std::shared_ptr<Batch> batch;
  const size_t begin, end;
  size_t at = begin;
  uint64_t bytes = 0, took_ns = 0;

 private:
  ColdReader& reader_;
  Clock& clock_;
};

void ColdReader::end_callbacks() {
  scope_.close();
  queue_.end_callbacks();
  waiting_.clear();
  next_ = nullptr;
}

void ColdReader::read(std::vector<Want> wants, Done done, UniqueFunction<bool()> wanted) {
  QUORATE_ASSERT(!wants.empty(), "a request has a key");
  uint64_t bytes = 0;  // a destination has its memory already
  for (const Want& want : wants) bytes += want.into == nullptr ? want.size : 0;
  bytes = std::min(bytes, max_charge_);
  if (next_ != nullptr &&
      (wanted || next_->wanted || next_->bytes + bytes > kMostBytes ||
       next_->wants.size() + wants.size() > kFewKeys || buggify("mvcc: a cold read goes alone", 300'000)))
    close_batch();
  if (next_ == nullptr) {
    next_ = std::make_shared<Batch>();
    next_->wanted = std::move(wanted);
    auto go = [this] {
      close_batch();
      admit_batches();
    };
    if (buggify("mvcc: a cold read takes long", 300'000))
      scope_.after(20'000'000, go);
    else
      executor_->defer(scope_.guard(go));
  }
  next_->bytes += bytes;
  next_->requests.push_back({wants.size(), std::move(done)});
  if (next_->wants.empty())
    next_->wants = std::move(wants);
  else
    next_->wants.insert(next_->wants.end(), wants.begin(), wants.end());
}

void ColdReader::close_batch() {
  if (next_ == nullptr) return;
  if (next_->bytes == 0) return start(std::exchange(next_, nullptr));
  waiting_.push_back(std::exchange(next_, nullptr));
}

void ColdReader::admit_batches() {
  for (; !waiting_.empty(); waiting_.pop_front()) {
    if (running_bytes_ != 0 && running_bytes_ + waiting_.front()->bytes > options_.cold_read_bytes) return;
    start(waiting_.front());
  }
}

void ColdReader::start(const std::shared_ptr<Batch>& batch) {
  ++running_;
  running_bytes_ += batch->bytes;
  batch->answers.resize(batch->wants.size());
  start_rounds(batch);
}

// A split round is one call of the engine. Otherwise a round takes all the rest, and may leave some unread.
void ColdReader::start_rounds(const std::shared_ptr<Batch>& batch) {
  const size_t all = batch->wants.size();
  // More than its share of the threads would only lengthen the queue in front of the next request.
  const size_t rounds = std::min(kRoundsInFlight, (max_rounds_ - 1) / running_ + 1);
  const size_t share = (all - 1) / rounds + 1;
  size_t keys = buggify("mvcc: a cold read is split", 700'000) ? std::min(share, kKeysPerCall) : all;
  if (pace_.reads_wait())
    keys = std::min(
        std::clamp<size_t>(share, pace_.keys_within(kMinRoundNs), pace_.keys_within(ReadQueue::kSliceNs)),
        kKeysPerCall);
  for (; batch->next < all && batch->rounds < rounds; ++batch->rounds) {
    auto round = std::make_shared<Round>(*this, batch, std::min(keys, all - batch->next));
    batch->next = round->end;
    queue_.add(std::move(round));
  }
}

void ColdReader::on_round(Round& round, const plugin::Status& status) {
  Batch& batch = *round.batch;
  --batch.rounds;
  if (status.ok()) {
    pace_.observe(round.at - round.begin, round.bytes, round.took_ns);
    QUORATE_ASSERT(round.at == round.end || round.end == batch.next, "only the last round ends early");
    batch.next -= round.end - round.at;
  } else {
    batch.status = status;
  }
  const bool is_wanted = !batch.wanted || batch.wanted();
  if (batch.status.ok() && is_wanted) start_rounds(round.batch);
  if (batch.rounds != 0) return;
  if (!is_wanted) batch.requests.clear();
  finish(batch);
}

void ColdReader::finish(Batch& batch) {
  if (!batch.status.ok()) batch.answers.assign(batch.wants.size(), {batch.status});
  const std::weak_ptr<bool> alive = scope_.alive();
  size_t at = 0;
  for (Request& request : batch.requests) {
    auto begin = std::make_move_iterator(batch.answers.begin()) + static_cast<ptrdiff_t>(at);
    at += request.count;
    request.done(batch.requests.size() == 1
                     ? std::move(batch.answers)
                     : std::vector<Answer>(begin, begin + static_cast<ptrdiff_t>(request.count)));
    if (alive.expired()) return;
  }
  --running_;
  running_bytes_ -= batch.bytes;
  admit_batches();
}

}  // namespace quorate::mvcc
