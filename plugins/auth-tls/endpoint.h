// The files of the client ports, or of the peer ports: loads them, follows their changes, and warns of
// certificates that expire. [serial], except policy() and list().
#pragma once

#include <array>

#include "policy.h"

namespace quorate::tls {

// Borrowed; none is null.
struct Services {
  plugin::Files* files = nullptr;
  plugin::Clock* clock = nullptr;
  plugin::Log* log = nullptr;
};

using Fields = std::initializer_list<std::pair<std::string_view, std::string_view>>;
void write_log(plugin::Log* log, plugin::LogLevel level, std::string_view message, Fields fields = {});

class Endpoint {
 public:
  Endpoint(const Services& services, EndpointOptions options, ProtocolOptions protocol)
      : services_(services), options_(std::move(options)), protocol_(std::move(protocol)) {}

  // With --auto-tls, uses the certificate in `directory`, and makes one if none is there or it has expired.
  // With `check_only` it is made in memory. Errors name the option and the file.
  plugin::Status load(const std::string& directory, uint64_t years, bool check_only);
  // Reads the files that changed before the previous call and not since, or all with `force`. A broken file
  // keeps its old contents and does not hold back the others.
  void reload(bool force);
  bool has_files() const;
  // Of the files that the last reload could not use, and that a start would not make anew.
  std::set<std::string> broken_options() const;

  // Holds null before load().
  const std::shared_ptr<CurrentPolicy>& policy() const { return policy_; }
  void list(plugin::CertificateSink* sink) const;

 private:
  // Files that are replaced together.
  enum Part : uint8_t { kServing, kDialling, kAuthorities, kRevocations, kParts };
  struct Watch {
    std::string seen;   // the files' sizes and times at the last look
    std::string tried;  // the same, at the last read
    std::string error;  // of the last read
    uint32_t looks = 0;
    bool has_damaged_block = false;  // in the contents that are in use
  };

  const NamedFile& file_of(Part part) const;
  std::string fingerprint(Part part) const;
  plugin::Status read_file(const NamedFile& file, std::string* bytes) const;
  plugin::Status read_pair(const NamedFile& cert, const NamedFile& key, KeyPair* out,
                           bool* has_damaged_block) const;
  plugin::Status read(Part part, Credentials* into, bool* has_damaged_block) const;
  plugin::Status install(Credentials credentials);
  plugin::Status use_self_signed(const std::string& directory, uint64_t years, bool check_only, KeyPair* out);
  void reload_part(Part part, bool force);
  void warn_of_options() const;
  void warn_of_expiry();
  int64_t now_s() const { return static_cast<int64_t>(services_.clock->unix_ns() / 1'000'000'000); }

  const Services services_;
  EndpointOptions options_;
  const ProtocolOptions protocol_;
  const std::shared_ptr<CurrentPolicy> policy_ = std::make_shared<CurrentPolicy>();
  std::array<Watch, kParts> watches_;
  int64_t next_expiry_check_s_ = 0;
};

}  // namespace quorate::tls
