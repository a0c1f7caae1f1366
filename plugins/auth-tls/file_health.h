// Examines an endpoint's files for what open connections hide. It only reports, and refuses nothing.
// [serial], except report().
#pragma once

#include <optional>

#include "endpoint.h"
#include "lifetime.h"
#include "quorate/plugin/auth_channel_health.h"

namespace quorate::tls {

class FileHealth {
 public:
  // Both are borrowed.
  FileHealth(const Endpoint* endpoint, plugin::Log* log) : endpoint_(endpoint), log_(log) {}

  void add_host(std::string host) { hosts_.push_back(std::move(host)); }
  // After each load() and reload() of the endpoint.
  void update(int64_t now_s);
  void report(plugin::ChannelHealthSink* sink) const;

 private:
  struct File {
    NamedFile name;
    plugin::FileProblem problem = plugin::FileProblem::kNone;
    std::optional<Lifetime> lifetime{};
    std::set<std::string> issuer_keys{};
  };
  struct Results {
    std::vector<File> files;
    std::set<std::string> authority_keys;
    std::string revocation_option, revocation_digest;  // empty: it asks for no certificates
    uint64_t revocations = 0;
  };

  Results examine(int64_t now_s);
  File examine_pair(const NamedFile& name, const KeyPair& pair, int64_t now_s);
  void record_check(plugin::FileProblem check, const std::string& error, File* file);

  const Endpoint* const endpoint_;
  plugin::Log* const log_;
  std::vector<std::string> hosts_;
  // What was last examined, and when.
  std::shared_ptr<const Policy> policy_;
  std::set<std::string> broken_options_;
  int64_t examined_s_ = 0;
  // The last error of each check that has ever passed, by option.
  std::map<std::pair<std::string, plugin::FileProblem>, std::string> errors_;
  mutable std::mutex mutex_;  // guards results_
  Results results_;
};

}  // namespace quorate::tls
