// A server's snapshot, saved through its API.
#pragma once

#include <openssl/evp.h>

#include <array>
#include <fstream>

#include "client/proto.h"
#include "client/session.h"

namespace quorate::bench {

// Receives a backup into a file, and checks its digest.
class Backup final : public Call {
 public:
  explicit Backup(const std::string& path) : file_(path, std::ios::binary) {
    method = Method::kSnapshot;
    if (!hash_ || EVP_DigestInit_ex(hash_.get(), EVP_sha256(), nullptr) != 1) throw Failure("no SHA-256");
  }

  void run(Session& session) {
    const std::string request;
    session.control().start(*this, {&request, 1});
    session.flush(session.control());
    session.poll_until("the backup", [&] { return has_ended_; });
    if (!error_.empty()) throw Failure("the backup failed: " + error_);
    if (!file_.flush()) throw Failure("cannot write the backup; check the space in --work-dir");
    std::array<unsigned char, kDigestBytes> digest{};
    EVP_DigestFinal_ex(hash_.get(), digest.data(), nullptr);
    if (stored_digest_ != std::string(digest.begin(), digest.end()))
      throw Failure("the backup does not match its SHA-256");
  }

  uint64_t first_byte_ns = 0, bytes = 0;

 private:
  static constexpr size_t kDigestBytes = 32;

  // A database is a whole number of pages, and its digest comes in a message of its own.
  void on_message(std::string_view message, uint64_t now) override {
    const std::string_view blob = bytes_of(message, 3);
    if (bytes == 0) first_byte_ns = now;
    bytes += blob.size();
    file_ << blob;
    if (blob.size() == kDigestBytes)
      stored_digest_ = blob;
    else
      EVP_DigestUpdate(hash_.get(), blob.data(), blob.size());
  }
  void on_end(const std::string& error, uint64_t) override {
    error_ = error;
    has_ended_ = true;
  }

  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> hash_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  std::ofstream file_;
  std::string stored_digest_, error_;
  bool has_ended_ = false;
};

}  // namespace quorate::bench
