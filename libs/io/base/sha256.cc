#include "libs/io/base/sha256.h"

#include <openssl/evp.h>

#include <new>

namespace quorate::host {
namespace {

class OpensslSha256 final : public Sha256 {
 public:
  OpensslSha256() {
    if (!context_ || EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) != 1) throw std::bad_alloc();
  }
  void add(std::string_view bytes) override { EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()); }
  std::string finish() override {
    std::string digest(kBytes, '\0');
    EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(digest.data()), nullptr);
    return digest;
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_{EVP_MD_CTX_new(), EVP_MD_CTX_free};
};

}  // namespace

std::unique_ptr<Sha256> new_sha256() { return std::make_unique<OpensslSha256>(); }

}  // namespace quorate::host
