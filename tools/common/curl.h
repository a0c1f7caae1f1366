// The one place where the tools set up libcurl. Call its functions as QUORATE_CURL(easy_getinfo)(...).
#pragma once

#include <curl/curl.h>

#include <string>

#include "tools/common/lazy_library.h"

namespace quorate::tools {

// An easy handle that speaks only HTTP and HTTPS and raises no signals. One thread at a time may use it.
class Curl {
 public:
  // [thread-safe] Initializes libcurl if need be. Throws std::runtime_error.
  Curl();
  ~Curl();
  Curl(const Curl&) = delete;
  Curl& operator=(const Curl&) = delete;

  CURL* handle() const { return handle_; }
  // Forgets all options, and keeps the connections.
  void reset();

  // If libcurl refuses an option, option_error() and perform() return the reason.
  template <typename T>
  void set(CURLoption option, T value) {
    const CURLcode code = QUORATE_CURL(easy_setopt)(handle_, option, value);
    if (option_error_ == CURLE_OK) option_error_ = code;
  }
  void set(CURLoption option, const std::string& text) { set(option, text.c_str()); }
  CURLcode option_error() const { return option_error_; }

  void add_header(const std::string& line);
  // Connects to this HOST:PORT, whatever the URL names.
  void connect_to(const std::string& authority);
  // Trusts only `ca_file`, and presents the certificate. An empty path leaves the default.
  void set_tls_files(const std::string& ca_file, const std::string& cert_file = {},
                     const std::string& key_file = {});
  // Appends the response to `*body`, which is borrowed. A longer one fails with CURLE_WRITE_ERROR.
  void collect_body(std::string* body, size_t max_bytes);

  CURLcode perform();
  // The HTTP status, or 0 before a response.
  long status() const;
  // Describes the failure of the latest transfer.
  std::string error_text(CURLcode code) const;

 private:
  static size_t on_body(char* data, size_t, size_t size, void* self);

  CURL* handle_ = nullptr;
  curl_slist* headers_ = nullptr;
  curl_slist* connect_to_ = nullptr;
  CURLcode option_error_ = CURLE_OK;
  std::string* body_ = nullptr;
  size_t max_body_bytes_ = 0;
  char error_[CURL_ERROR_SIZE] = {};
};

}  // namespace quorate::tools
