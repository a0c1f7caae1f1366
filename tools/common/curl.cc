#include "tools/common/curl.h"

#include <stdexcept>
#include <utility>

#include "quorate/plugin/system_cas.h"

namespace quorate::tools {
namespace {

curl_slist* append_line(curl_slist** list, const std::string& line) {
  curl_slist* longer = QUORATE_CURL(slist_append)(*list, line.c_str());
  if (longer == nullptr) throw std::bad_alloc();
  return *list = longer;
}

}  // namespace

Curl::Curl() {
  static const CURLcode initialized = QUORATE_CURL(global_init)(CURL_GLOBAL_DEFAULT);
  if (initialized == CURLE_OK) handle_ = QUORATE_CURL(easy_init)();
  if (handle_ == nullptr) throw std::runtime_error("cannot initialize libcurl");
  reset();
}

Curl::~Curl() {
  QUORATE_CURL(easy_cleanup)(handle_);
  QUORATE_CURL(slist_free_all)(headers_);
  QUORATE_CURL(slist_free_all)(connect_to_);
}

void Curl::reset() {
  QUORATE_CURL(easy_reset)(handle_);
  QUORATE_CURL(slist_free_all)(std::exchange(headers_, nullptr));
  QUORATE_CURL(slist_free_all)(std::exchange(connect_to_, nullptr));
  option_error_ = CURLE_OK;
  error_[0] = 0;
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_PROTOCOLS_STR, "http,https");  // URLs also come from servers
  set(CURLOPT_ERRORBUFFER, +error_);
  static const std::string ca_file = plugin::readable_system_ca_file().path;
  set(CURLOPT_CAINFO, ca_file.empty() ? nullptr : ca_file.c_str());
  set(CURLOPT_CAPATH, plugin::system_ca_directory());
}

void Curl::add_header(const std::string& line) { set(CURLOPT_HTTPHEADER, append_line(&headers_, line)); }

void Curl::connect_to(const std::string& authority) {
  set(CURLOPT_CONNECT_TO, append_line(&connect_to_, "::" + authority));
}

void Curl::set_tls_files(const std::string& ca_file, const std::string& cert_file,
                         const std::string& key_file) {
  if (!ca_file.empty()) {
    set(CURLOPT_CAINFO, ca_file);
    set(CURLOPT_CAPATH, plugin::kNoCaDirectory);
  }
  if (!cert_file.empty()) {
    set(CURLOPT_SSLCERT, cert_file);
    set(CURLOPT_SSLKEY, key_file);
  }
}

void Curl::collect_body(std::string* body, size_t max_bytes) {
  body_ = body;
  max_body_bytes_ = max_bytes;
  set(CURLOPT_WRITEFUNCTION, &on_body);
  set(CURLOPT_WRITEDATA, this);
}

size_t Curl::on_body(char* data, size_t, size_t size, void* self) {
  const Curl& curl = *static_cast<Curl*>(self);
  if (curl.body_->size() + size > curl.max_body_bytes_) return 0;
  curl.body_->append(data, size);
  return size;
}

CURLcode Curl::perform() {
  return option_error_ != CURLE_OK ? option_error_ : QUORATE_CURL(easy_perform)(handle_);
}

long Curl::status() const {
  long status = 0;
  QUORATE_CURL(easy_getinfo)(handle_, CURLINFO_RESPONSE_CODE, &status);
  return status;
}

std::string Curl::error_text(CURLcode code) const {
  return error_[0] != 0 ? error_ : QUORATE_CURL(easy_strerror)(code);
}

}  // namespace quorate::tools
