#include "server/integrity/self_check.h"

#include <algorithm>

#include "base/buggify.h"
#include "peer/methods.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

constexpr uint64_t kStride = 1024;
// All in ns. For the answers before a member serves; for those that must decide between two that differ; and
// before who had none is asked again: it may have just started, or be about to apply that entry.
constexpr uint64_t kMoment = 200'000'000;
constexpr uint64_t kTiePatience = 2'000'000'000;
constexpr uint64_t kAskAgain = 20'000'000;
constexpr uint64_t kResponseTimeoutNs = 3'000'000'000;

plugin::Buffer encode(Index index, std::optional<uint64_t> hash, uint64_t unix_ns = 0) {
  wire::Writer out(48);
  out.varint_field(1, index.value);
  out.varint_field(2, hash.has_value());
  out.varint_field(3, hash.value_or(0));
  out.varint_field(4, unix_ns);
  return out.take();
}

bool decode(const plugin::Buffer& bytes, Index* index, std::optional<uint64_t>* hash) {
  bool known = false;
  uint64_t value = 0;
  wire::FieldReader fields({bytes.chars(), bytes.size()});
  while (fields.next()) {
    if (!fields.is_varint()) continue;
    if (fields.number() == 1) *index = Index(fields.varint());
    if (fields.number() == 2) known = fields.varint() != 0;
    if (fields.number() == 3) value = fields.varint();
  }
  if (known) *hash = value;
  return fields.ok();
}

}  // namespace

void SelfCheck::applied(Index index, uint64_t state_hash) {
  latest_.add(index, state_hash);
  if (index.value % kStride == 0) sparse_.add(Index(index.value / kStride), state_hash);
}

std::optional<uint64_t> SelfCheck::hash_at(Index index) const {
  if (auto hash = latest_.at(index)) return hash;
  return index.value % kStride == 0 ? sparse_.at(Index(index.value / kStride)) : std::nullopt;
}

void SelfCheck::reset() {
  latest_.clear();
  sparse_.clear();
  previous_ = asked_ = Index();
  ++round_;
  on_compared_ = nullptr;
  verdict_ = Verdict::kAgreed;
}

void SelfCheck::tick(uint64_t now_ns) {
  if (on_compared_ || (is_tie() && now_ns < asked_ns_ + kTiePatience)) return;
  // A new round discards late responses, so a distant member would never be compared.
  if (asked_ && answers_.empty() && unanswered_ != 0 && now_ns < asked_ns_ + kResponseTimeoutNs) return;
  if (now_ns < next_ns_ && !buggify("server: states are compared early")) return;
  next_ns_ = now_ns + kInterval;
  judge(true);
  const Index last = latest_.last();
  // One that the others will have reached, too; under load one that everybody still remembers.
  Index index = previous_;
  if (last - index > StateHashes::kKept / 2) index = Index(last.value / kStride * kStride);
  previous_ = last;
  if (index && hash_at(index)) ask(index, now_ns + kResponseTimeoutNs);
}

void SelfCheck::compare_now(Index index, uint64_t state_hash, uint64_t now_ns, Task done) {
  applied(index, state_hash);
  on_compared_ = std::move(done);
  next_ns_ = now_ns + kInterval;
  previous_ = index;
  ask(index, now_ns + kMoment);
}

void SelfCheck::ask(Index index, uint64_t deadline_ns) {
  const uint64_t round = ++round_;
  asked_ = index;
  own_ = *hash_at(index);
  asked_ns_ = runtime_.executor->clock().monotonic_ns();
  answers_.clear();
  const auto members = hooks_.config().members();
  unanswered_ = members.size();
  for (MemberId member : members) {
    if (member == self_) {
      --unanswered_;
    } else {
      ask(member, deadline_ns);
    }
  }
  if (round == round_) go_on_if_compared();
}

void SelfCheck::ask(MemberId member, uint64_t deadline_ns) {
  hooks_.call(member, peer::kStateHashMethod, encode(asked_, std::nullopt), deadline_ns,
              [this, alive = std::weak_ptr<bool>(alive_), round = round_, member,
               asked_unix_ns = runtime_.executor->clock().unix_ns()](const api::RpcError& error,
                                                                     plugin::Buffer reply) {
                if (alive.expired()) return;
                if (error.ok()) compare_clocks(member, asked_unix_ns, reply);
                if (round == round_) on_answer(member, error, reply);
              });
}

// The other clock was read at some moment of the round trip, so a delay never looks like an offset.
void SelfCheck::compare_clocks(MemberId member, uint64_t asked_unix_ns, const plugin::Buffer& reply) const {
  const auto ms = [](uint64_t ns) { return static_cast<int64_t>(ns / 1'000'000); };
  Clock& clock = runtime_.executor->clock();
  for (wire::FieldReader fields({reply.chars(), reply.size()}); fields.next();) {
    if (fields.number() != 4 || !fields.is_varint() || !hooks_.on_clock_offset) continue;
    const int64_t theirs = ms(fields.varint()), ours = ms(clock.unix_ns());
    hooks_.on_clock_offset(member, theirs - std::clamp(theirs, std::min(ms(asked_unix_ns), ours), ours));
  }
}

void SelfCheck::on_answer(MemberId member, const api::RpcError& error, const plugin::Buffer& reply) {
  Index at;
  std::optional<uint64_t> hash;
  if (!error.ok() || !decode(reply, &at, &hash) || at != asked_ || !hash) return ask_again(member);
  --unanswered_;
  answers_[member] = *hash;
  judge(false);
  go_on_if_compared();
}

// Whether its answer is needed shows only when those of the others are there.
void SelfCheck::ask_again(MemberId member) {
  const uint64_t then = runtime_.executor->clock().monotonic_ns() + kAskAgain;
  runtime_.executor->at(then, [this, alive = std::weak_ptr<bool>(alive_), round = round_, member, then] {
    if (alive.expired() || round != round_) return;
    const uint64_t until = asked_ns_ + (is_tie() ? kTiePatience : on_compared_ ? kMoment : 0);
    if (asked_ && then < until) return ask(member, until);
    --unanswered_;
    go_on_if_compared();
  });
}

bool SelfCheck::is_tie() const {
  return asked_ && unanswered_ != 0 &&
         judge_hashes(hooks_.config(), self_, own_, answers_) == Verdict::kUnsettled;
}

void SelfCheck::go_on_if_compared() {
  if (!on_compared_) return;
  const raft::MemberSet& voters = hooks_.config().voters;
  size_t agree = voters.contains(self_);
  for (const auto& [member, hash] : answers_) agree += hash == own_ && voters.contains(member);
  if (asked_ && 2 * agree <= voters.size()) {
    if (unanswered_ != 0) return;
    judge(true);
  }
  if (on_compared_) std::exchange(on_compared_, nullptr)();
}

// Before the last answer only a majority settles anything.
void SelfCheck::judge(bool last) {
  if (!asked_) return;
  const Verdict verdict = judge_hashes(hooks_.config(), self_, own_, answers_);
  if (verdict == Verdict::kUnsettled && !last) return;
  // Nobody answered: nothing new is known.
  if (verdict == Verdict::kAgreed && (!last || answers_.empty())) return;
  const Index index = std::exchange(asked_, Index());
  ++verdicts_[static_cast<size_t>(verdict)];
  if (std::exchange(verdict_, verdict) != verdict || verdict == Verdict::kDiverged)
    hooks_.on_verdict(verdict, index);
}

void SelfCheck::on_request(const peer::Request& request, peer::Answer& answer, bool trusted) const {
  Index index;
  std::optional<uint64_t> ignored;
  if (!decode(request.message, &index, &ignored))
    return answer({api::GrpcCode::kInvalidArgument, "the request is malformed"}, {});
  answer({}, encode(index, trusted ? hash_at(index) : std::nullopt, runtime_.executor->clock().unix_ns()));
}

}  // namespace quorate::server
