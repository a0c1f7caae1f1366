#include "seen_clients.h"

namespace quorate::tls {
namespace {

constexpr int64_t kMemorySeconds = int64_t{25} * 3600;

}  // namespace

void SeenClients::Entry::set_lifetime(const Policy& policy) {
  lifetime = std::ranges::min(below_anchor, renewed_lifetime(anchor, policy.credentials().authorities), {},
                              &Lifetime::end);
}

SeenClients::Hold SeenClients::add(std::string user, const Handshake& handshake, const Policy& policy) {
  const CertificateSpan chain = handshake.chain;
  if (user.empty()) user = x509::name_text(X509_get_subject_name(chain[0].get()));
  user = user.substr(0, kMaxUserBytes);
  Entry entry;
  entry.key_id = key_id_of(chain[0]);
  entry.serial = handshake.serials.at(0);
  entry.anchor = chain.back();
  entry.below_anchor = lifetime_of(chain.first(std::max<size_t>(chain.size() - 1, 1)));
  entry.set_lifetime(policy);

  const std::lock_guard lock(mutex_);
  entry.used_s = now_s_;
  for (auto [known, end] = entries_.equal_range(user); known != end;) {
    Entry& other = known->second;
    const bool is_same = other.key_id == entry.key_id && other.serial == entry.serial;
    if (is_same) entry.hold = other.hold;
    other.is_replaced |= other.lifetime.end < entry.lifetime.end;
    known = is_same ? entries_.erase(known) : std::next(known);
  }
  // A connection is meant to outlast a short-lived certificate, which is renewed unseen meanwhile.
  if (entry.lifetime.is_short() && now_s_ < entry.lifetime.due()) return nullptr;
  Hold hold = entries_.emplace(std::move(user), std::move(entry))->second.hold;
  if (entries_.size() > kMaxCertificates)
    entries_.erase(
        std::ranges::max_element(entries_, {}, [](const auto& one) { return one.second.lifetime.end; }));
  return hold;
}

bool SeenClients::is_outdated(const Entry& entry) const {
  if (entry.lifetime.is_short()) return entry.is_replaced || now_s_ > entry.lifetime.end;
  return (entry.is_replaced && !entry.is_connected()) ||
         now_s_ > std::min(entry.used_s, entry.lifetime.end) + kMemorySeconds;
}

void SeenClients::update(const std::shared_ptr<const Policy>& policy, int64_t now_s) {
  const std::lock_guard lock(mutex_);
  now_s_ = now_s;
  const bool is_new = std::exchange(policy_, policy) != policy;
  for (auto& [user, entry] : entries_) {
    if (entry.is_connected()) entry.used_s = now_s;
    if (is_new) entry.set_lifetime(*policy);
  }
  const x509::Serials* revoked = policy->credentials().revoked.get();
  std::erase_if(entries_, [&](const auto& one) {
    return is_outdated(one.second) || (revoked != nullptr && revoked->contains(one.second.serial));
  });
}

void SeenClients::report(plugin::ChannelHealthSink* sink) const {
  const std::lock_guard lock(mutex_);
  std::vector<const std::pair<const std::string, Entry>*> due;
  std::vector<const Entry*> renewed;
  for (const auto& one : entries_) {
    const Lifetime& lifetime = one.second.lifetime;
    if (is_outdated(one.second)) continue;
    if (now_s_ >= lifetime.due())
      due.push_back(&one);
    else
      renewed.push_back(&one.second);
  }
  std::ranges::stable_sort(due, {}, [](const auto* one) { return one->second.lifetime.end; });
  std::ranges::stable_sort(renewed, std::greater(), [](const Entry* one) { return one->below_anchor.begin; });
  for (const auto* one : due) {
    const auto& [user, entry] = *one;
    sink->due_client({user.data(), user.size()}, {entry.key_id.data(), entry.key_id.size()},
                     entry.lifetime.end, entry.is_connected());
  }
  for (const Entry* entry : renewed) sink->renewed_client({entry->key_id.data(), entry->key_id.size()});
}

}  // namespace quorate::tls
