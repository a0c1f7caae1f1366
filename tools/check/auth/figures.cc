#include "tools/check/auth/figures.h"

#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_revocation.h"
#include "tools/check/watch/blocking.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check::auth {
namespace {

struct CounterList final : plugin::CounterSink {
  void counter(plugin::ByteView bytes, uint64_t value) noexcept override {
    const std::string name(bytes.chars(), bytes.size);
    require_no_secret(name, "the name of a counter");
    if (!plugin::is_counter_name(bytes))
      fail("the name " + quote(name) + " is not 1 to 64 of a-z, 0-9 and _");
    if (!values.emplace(name, value).second) fail("the counter " + name + " comes twice");
    require(values.size() <= plugin::kMaxCounters, "there are more than 64 counters");
  }
  Figures::Counters values;
};

struct CertificateList final : plugin::CertificateSink {
  void certificate(const plugin::CertificateInfo& info) noexcept override {
    for (const plugin::ByteView label : {info.option, info.path, info.subject})
      require_no_secret(label, "the metric of a certificate");
    require(!info.path.empty() && !info.option.empty(), "a certificate lacks its path or its option");
    require(info.not_after_unix_s > 946'684'800 && info.not_after_unix_s < 1'000'000'000'000,
            "not_after_unix_s is before the year 2000, or 30,000 years away; it counts seconds since 1970");
    std::string file(info.option.chars(), info.option.size);
    values[file.append("=").append(info.path.chars(), info.path.size)].insert(info.not_after_unix_s);
  }
  Figures::Expiries values;
};

}  // namespace

void Figures::observe(plugin::Object* root) {
  if (auto* source = static_cast<plugin::AuthCounters*>(root->query(plugin::AuthCounters::kId))) {
    CounterList list;
    no_block("counters()", [&] { source->counters(&list); });
    update(list.values);
  }
  if (auto* source = static_cast<plugin::Certificates*>(root->query(plugin::Certificates::kId))) {
    CertificateList list;
    no_block("Certificates::list()", [&] { source->list(&list); });
    update(list.values);
  }
  if (auto* source = static_cast<plugin::PolicyVersion*>(root->query(plugin::PolicyVersion::kId)))
    no_block("policy_version()", [&] { source->policy_version(); });
}

void Figures::update(const Counters& now) {
  for (const auto& [name, value] : now) {
    if (const uint64_t before = std::exchange(counters_[name], value); value < before)
      fail("the counter " + name + " has fallen from " + std::to_string(before) + " to " +
           std::to_string(value));
  }
}

// A later expiry is no contradiction: a plugin may renew its own certificate.
void Figures::update(const Expiries& now) {
  for (const auto& [file, before] : expiries_) {
    const auto found = now.find(file);
    if (found == now.end()) fail("list() no longer has the certificate of " + quote(file));
    if (found->second.size() > before.size()) fail("list() now repeats the certificate of " + quote(file));
    if (*found->second.begin() < *before.begin()) fail("list() now has an earlier expiry for " + quote(file));
  }
  expiries_ = now;
}

}  // namespace quorate::check::auth
