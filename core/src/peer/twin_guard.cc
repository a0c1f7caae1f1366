#include "peer/twin_guard.h"

namespace quorate::peer {
namespace {

// A refused process dials again about once a second.
constexpr uint64_t kForgetNs = 5'000'000'000;
constexpr size_t kMaxRefused = 16;  // for each member

}  // namespace

TwinGuard::Verdict TwinGuard::judge(const Hello& hello, const std::vector<std::string>& urls,
                                    bool has_rival) {
  if (!has_rival && !hello.is_copy && !keeps_out(hello.from, hello.boot)) return Verdict::kNoTwin;
  Dispute& dispute = dispute_of(hello.from, urls);
  if (hello.boot == dispute.probe->boot()) {
    dispute.refused.erase(hello.boot);
    return Verdict::kAtPeerUrl;
  }
  if (dispute.refused.size() == kMaxRefused && !dispute.refused.contains(hello.boot)) return Verdict::kSecond;
  const auto [entry, is_new] = dispute.refused.try_emplace(hello.boot, Refused{hello.address});
  // An older connection may lead to a process that died before this one started.
  if (is_new) probe(hello.from, dispute);
  Refused& refused = entry->second;
  refused.last_ns = now_ns();
  const bool another_responds = dispute.probe->boot() != 0;
  refused.is_copy = refused.is_copy || hello.is_copy || another_responds;
  return refused.is_copy ? Verdict::kCopy : Verdict::kSecond;
}

TwinGuard::Dispute& TwinGuard::dispute_of(MemberId member, const std::vector<std::string>& urls) {
  const auto [entry, is_new] = disputes_.try_emplace(member);
  Dispute& dispute = entry->second;
  if (is_new) expire_later(member);
  if (is_new || dispute.urls != urls) {
    dispute.urls = urls;
    probe(member, dispute);
  }
  return dispute;
}

void TwinGuard::probe(MemberId member, Dispute& dispute) {
  dispute.probe =
      std::make_unique<Link>(runtime_, dialer_, member, plugin::Lane::kBulk,
                             Link::Hooks{.hello = std::bind_front(hello_, member), .takes_offers = false},
                             std::make_shared<telemetry::PeerMetrics>());
  dispute.probe->set_urls(dispute.urls);
}

void TwinGuard::expire_later(MemberId member) {
  scope_.after(kForgetNs, [this, member] {
    auto& refused = disputes_.at(member).refused;
    std::erase_if(refused,
                  [this](const auto& entry) { return entry.second.last_ns + kForgetNs <= now_ns(); });
    if (!refused.empty()) return expire_later(member);
    disputes_.erase(member);
  });
}

bool TwinGuard::may_call(MemberId member, uint64_t boot) const {
  const auto dispute = disputes_.find(member);
  if (dispute == disputes_.end()) return true;
  const uint64_t at_url = dispute->second.probe->boot();
  return at_url != 0 ? boot == at_url : !keeps_out(member, boot);
}

bool TwinGuard::keeps_out(MemberId member, uint64_t boot) const {
  const auto dispute = disputes_.find(member);
  if (dispute == disputes_.end()) return false;
  const auto refused = dispute->second.refused.find(boot);
  return refused != dispute->second.refused.end() && refused->second.is_copy;
}

std::set<std::pair<MemberId, std::string>> TwinGuard::copies() const {
  std::set<std::pair<MemberId, std::string>> found;
  for (const auto& [member, dispute] : disputes_) {
    for (const auto& [boot, refused] : dispute.refused)
      if (refused.is_copy) found.emplace(member, refused.address);
  }
  return found;
}

void TwinGuard::stop() {
  scope_.reset();
  disputes_.clear();
}

}  // namespace quorate::peer
