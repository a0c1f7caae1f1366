// The CAs of a directory, with all their generations. Errors are thrown as Failure.
#pragma once

#include <filesystem>
#include <set>

#include "libs/x509/issue.h"
#include "tools/ctl/setup/record.h"

namespace quorate::ctl::setup {

class Authorities {
 public:
  // `record` must outlive the object.
  Authorities(std::filesystem::path folder, const Record& record, int64_t now_s)
      : folder_(std::move(folder)), record_(record), now_s_(now_s) {}

  void load();
  // Makes those that the record has gained since load(). It never overwrites a CA.
  void make_missing();

  // These return PEM. issue() adds the serial number to `holder`.
  std::string issue(const std::string& ca, const x509::Subject& subject, const x509::Key& key,
                    Holder& holder);
  // The trusted generations, and the certificates of other CAs that `old_bundle` has.
  std::string bundle(const std::string& ca, const std::string& old_bundle = "") const;
  std::string revocation_lists() const;

  // Of CAs that expire before a certificate that issue() has made.
  const std::set<std::string>& warnings() const { return warnings_; }

 private:
  void read(const std::string& name);

  const std::filesystem::path folder_;
  const Record& record_;
  const int64_t now_s_;
  std::map<std::string, x509::Authority> loaded_;  // by generation_name()
  std::set<std::string> warnings_;
};

std::string pem_of(const x509::Key& key);

}  // namespace quorate::ctl::setup
