#include "flow/account.h"

#include "flow/buffer_pool.h"

namespace quorate::flow {
namespace {

// Adds `change` to `*count`, but takes away no more than is there. Returns what it has added.
uint64_t add_clamped(uint64_t* count, int64_t change) {
  const auto added = static_cast<uint64_t>(std::max(change, -static_cast<int64_t>(*count)));
  *count += added;
  return added;
}

}  // namespace

Account::Account(BufferPool* pool, const Terms& terms, AccountOwner* owner)
    : pool_(pool), owner_(owner), terms_(terms) {
  pool_->add(*this);
}

Account::~Account() {
  QUORATE_ASSERT(pool_ == nullptr, "an account is closed before it goes");
  QUORATE_ASSERT(reserved_ == 0, "each reservation keeps its account alive");
}

void Account::close() {
  if (pool_ == nullptr) return;
  detach();
  in_all.unlink();
  in_rotation.unlink();
  std::exchange(pool_, nullptr)
      ->subtract({usage_.charged, std::exchange(unread_, 0), usage_.granted, usage_.planned});
  usage_ = {};
}

// ---- Usage

// In the functions below, `bytes` may be negative.
bool Account::add_charge(uint64_t bytes) {
  usage_.charged += bytes;
  pool_->adjust({.charged = bytes});
  // A transport charges for each call, so the count is current whenever it matters.
  if (link_ == nullptr && usage_.charged > rules::kLittleUnread) usage_.open_calls = owner_->open_calls();
  on_change();
  if (static_cast<int64_t>(bytes) < 0) return true;
  const uint64_t total = pool_->totals().charged;
  if (terms_.is_client && total > pool_->limits().total_budget) pool_->on_shortage();
  return rules::may_charge(pool_->limits(), terms_, usage_, total);
}

void Account::add_planned(uint64_t bytes) {
  usage_.planned += bytes;
  pool_->adjust({.planned = bytes});
  on_change();
}

void Account::on_change() {
  if (pool_ == nullptr) return;
  if (const uint64_t unread = rules::unread(terms_, usage_); unread != unread_) {
    reader_ = rules::observe(reader_, unread);
    pool_->adjust({.unread = unread - std::exchange(unread_, unread)});
  }
  if (sent_at_raise_ && usage_.sent >= *sent_at_raise_ + rules::kLargeResponse && usage_.granted == 0 &&
      !has_large_waiters()) {
    sent_at_raise_.reset();
    pool_->on_allowance_used();
  }
  if (has_waiters()) pool_->recheck(*this);
  if (link_ != nullptr) report_to_thread();
}

bool Account::charge(int64_t bytes) {
  return pool_ == nullptr || add_charge(add_clamped(&charged_directly_, bytes)) || bytes < 0;
}

bool Account::adjust(Use use, int64_t bytes) {
  const auto change = static_cast<uint64_t>(bytes);
  QUORATE_ASSERT(bytes >= 0 || -change <= reserved_, "nothing is released twice");
  reserved_ += change;
  if (pool_ == nullptr) return true;
  if (use == Use::kKept) usage_.kept += change;
  if (use == Use::kKept || use == Use::kCharged) return add_charge(change);
  if (use == Use::kPlanned) {
    add_planned(change);
    return true;
  }
  usage_.granted += change;
  pool_->adjust({.granted = change});
  on_change();
  return true;
}

void Account::on_sent(uint64_t bytes) {
  const bool was_proven = rules::is_proven_reader(usage_);
  usage_.sent += bytes;
  if (sent_at_raise_ || was_proven != rules::is_proven_reader(usage_)) on_change();
}

void Account::on_blocked(uint64_t bytes) {
  usage_.blocked = bytes;
  on_change();
}

void Account::keep(int64_t bytes) noexcept {
  usage_.kept += add_clamped(&kept_directly_, bytes);
  on_change();
}

bool Account::remember(uint64_t bytes) noexcept {
  if (pool_ == nullptr) return true;
  if (!rules::may_plan(pool_->limits(), usage_, pool_->totals(), bytes).is_allowed()) return false;
  planned_directly_ += bytes;
  add_planned(bytes);
  return true;
}

void Account::forget(uint64_t bytes) noexcept {
  const uint64_t forgotten = std::min(bytes, planned_directly_);
  planned_directly_ -= forgotten;
  if (pool_ != nullptr) add_planned(-forgotten);
}

void Account::keep_calls(int64_t calls) noexcept {
  add_clamped(&usage_.long_lived_calls, calls);
  on_change();
}

// ---- Responses

Verdict Account::judge(uint64_t bytes, uint64_t own_grant) const {
  if (own_grant == 0) return rules::may_respond(pool_->limits(), terms_, usage_, pool_->totals(), bytes);
  Usage usage = usage_;
  Totals totals = pool_->totals();
  QUORATE_ASSERT(own_grant <= usage.granted, "a grant is used on the connection that gave it");
  usage.granted -= own_grant;
  totals.granted -= own_grant;
  return rules::may_respond(pool_->limits(), terms_, usage, totals, bytes);
}

Verdict Account::judge_front(Kind kind) const {
  const uint64_t bytes = queues_[kind].front().demand().required();
  return kind == kPlan ? rules::may_plan(pool_->limits(), usage_, pool_->totals(), bytes) : judge(bytes);
}

bool Account::has_room(uint64_t bytes) noexcept { return is_serving() && judge(bytes).is_allowed(); }

bool Account::would_allow(uint64_t bytes, const Grant& grant) {
  if (!is_serving()) return false;
  const Verdict verdict = judge(bytes, grant.bytes());
  if (terms_.is_client && verdict.marks.charged != 0) pool_->on_shortage();
  return verdict.is_allowed();
}

bool Account::may_send(const Demand& demand, const Grant& grant) {
  if (grant && demand.bytes <= grant.bytes()) return is_serving();
  const Kind kind = kind_of(demand);
  if (!grant && kind != kSmall && (is_stuck_ ? !queues_[kind].empty() : has_large_waiters())) return false;
  return would_allow(demand.required(), grant);
}

std::optional<Reservation> Account::try_plan(uint64_t bytes) {
  if (!is_serving() || !queues_[kPlan].empty() ||
      !rules::may_plan(pool_->limits(), usage_, pool_->totals(), bytes).is_allowed())
    return std::nullopt;
  Reservation plan(this, Use::kPlanned);
  plan.grow(bytes);
  return plan;
}

bool Account::has_waiters() const {
  return has_large_waiters() || !queues_[kSmall].empty() || !queues_[kPlan].empty();
}

void Account::push_response(Waiter& waiter, Place place) {
  if (!has_large_waiters()) is_stuck_ = false;
  // What can never fit is refused at once, and not after the others.
  if (is_serving() && judge(waiter.demand().required()).refusal == Refusal::kTooLarge) place = Place::kFront;
  queues_[kind_of(waiter.demand())].push(this, waiter, place);
  on_change();
}

void Account::push_plan(Waiter& waiter) {
  queues_[kPlan].push(this, waiter, Place::kBack);
  on_change();
}

WaitReason Account::reason_to_wait(const Demand& demand) const {
  const Refusal own = is_serving() ? judge(demand.required()).refusal : Refusal::kConnection;
  const Refusal refusal = own != Refusal::kNone ? own : last_refusal_;
  return refusal == Refusal::kTotal    ? WaitReason::kTotal
         : refusal == Refusal::kUnread ? WaitReason::kUnread
                                       : WaitReason::kConnection;
}

bool Account::may_be_served(Kind kind) const {
  return is_serving() && !queues_[kind].empty() &&
         (kind != rival_of(turn_) || is_stuck_ || queues_[turn_].empty());
}

std::optional<Marks> Account::serve_one() {
  Marks marks;
  for (const Kind kind : service_order()) {
    if (!may_be_served(kind)) continue;
    const Verdict verdict = judge_front(kind);
    Waiter& waiter = queues_[kind].front();
    if (verdict.refusal == Refusal::kTooLarge) {
      waiter.finish(std::nullopt);
      return std::nullopt;
    }
    if (verdict.is_allowed()) {
      if (kind >= kLarge) {
        reader_.throttled_reviews = 0;
        reader_.lowest_unread = UINT64_MAX;
        turn_ = rival_of(kind);
      }
      Reservation reservation(this, kind == kPlan ? Use::kPlanned : Use::kGranted);
      reservation.grow(waiter.demand().bytes);
      waiter.finish(std::move(reservation));
      return std::nullopt;
    }
    if (kind >= kLarge) last_refusal_ = verdict.refusal;
    marks = rules::highest(marks, verdict.marks);
  }
  return marks;
}

bool Account::could_serve() const {
  return std::ranges::any_of(service_order(), [this](Kind kind) {
    return may_be_served(kind) && judge_front(kind).refusal <= Refusal::kTooLarge;
  });
}

// ---- The review

Account::Review Account::review() {
  const Limits& limits = pool_->limits();
  bool is_starved = false, is_throttled = false;
  uint64_t mark = 0;
  sent_at_raise_.reset();
  for (const Kind kind : {kSmall, kLarge, kEvents}) {
    if (queues_[kind].empty() || !is_serving()) continue;
    const auto [refusal, marks] = judge_front(kind);
    if (marks.charged != 0) mark = mark == 0 ? marks.charged : std::min(mark, marks.charged);
    const bool is_within_share = queues_[kind].front().demand().required() <= limits.fair_share;
    is_starved = is_starved || (refusal == Refusal::kTotal && is_within_share);
    is_throttled = is_throttled || (refusal == Refusal::kUnread && usage_.blocked == 0);
  }
  const bool has_progressed = std::exchange(reader_.has_progressed, false);
  const bool is_stalled =
      is_serving() && rules::is_stalled(limits, usage_, unread_, has_progressed, is_starved);
  reader_.stalled_reviews = is_stalled ? reader_.stalled_reviews + 1 : 0;
  reader_.throttled_reviews = is_throttled ? reader_.throttled_reviews + 1 : 0;
  // Small responses that come and go are progress of the client, but bring no large one closer.
  const bool is_draining = has_progressed && rules::is_well_below(unread_, reader_.lowest_unread);
  reader_.lowest_unread = has_large_waiters() ? std::min(reader_.lowest_unread, unread_) : UINT64_MAX;
  // While both queues wait for a client that reads, one would take all that it frees.
  if (is_draining && !queues_[kLarge].empty() && !queues_[kEvents].empty()) is_stuck_ = false;
  if (!is_draining && usage_.blocked == 0 && has_large_waiters() && !std::exchange(is_stuck_, true))
    on_change();
  return {reader_, mark};
}

void Account::raise_allowance() {
  usage_.allowance = std::max(usage_.allowance, unread_ + usage_.granted) + rules::kAllowanceStep;
  reader_.throttled_reviews = 0;
  sent_at_raise_ = usage_.sent;
  on_change();
}

void Account::close_as_stalled() {
  is_closing_ = true;
  owner_->close_as_stalled(usage_.charged);
}

// ---- With an I/O thread

void Account::attach(RemotePool* pool, Link* link) {
  QUORATE_ASSERT(link_ == nullptr && pool_ != nullptr, "an open account moves to one thread");
  remote_pool_ = pool;
  link_ = link;
  on_blocked(0);
}

void Account::detach() {
  if (link_ == nullptr) return;
  on_report({}, in_flight_);
  link_ = nullptr;
  remote_pool_ = nullptr;
}

// The transport has the exact figures, so it decides, unless much would pile up before it can.
bool Account::charge_output(uint64_t bytes) {
  constexpr uint64_t kMaxUnchecked = 1u << 20;
  if (link_ == nullptr) return true;
  in_flight_ += bytes;
  remote_pool_->add_known(bytes);
  return add_charge(bytes) || bytes < rules::kUnreportedBytes || in_flight_ - bytes < kMaxUnchecked;
}

void Account::on_report(const TransportReport& report, uint64_t delivered) {
  if (link_ == nullptr) return;
  QUORATE_ASSERT(delivered <= in_flight_, "only charged output is delivered");
  const uint64_t change = report.charged - std::exchange(charged_remotely_, report.charged) - delivered;
  in_flight_ -= delivered;
  remote_pool_->add_known(change);
  usage_.open_calls = report.open_calls;
  usage_.blocked = report.blocked;
  usage_.sent = report.sent;
  add_charge(change);
}

uint64_t Account::free_output_window() const {
  if (link_ == nullptr) return 0;
  const uint64_t used =
      in_flight_ + rules::minus(charged_remotely_, rules::kIdleCallBytes * usage_.open_calls);
  return rules::minus(rules::output_window(pool_->limits(), usage_, pool_->totals()), used);
}

void Account::report_to_thread() {
  constexpr uint64_t kGrain = 16u << 10;
  const CoreReport now{usage_.charged - charged_remotely_ - in_flight_, usage_.kept, usage_.long_lived_calls,
                       has_waiters()};
  if (rules::distance(now.charged, reported_.charged) < kGrain && now.has_waiters == reported_.has_waiters &&
      (now.long_lived_calls == reported_.long_lived_calls ||
       most_calls() == rules::max_calls(terms_, {.long_lived_calls = reported_.long_lived_calls})))
    return;
  link_->on_core_usage(reported_ = now);
}

}  // namespace quorate::flow
