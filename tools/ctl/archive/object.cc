#include "tools/ctl/archive/object.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <zstd.h>

#include <cstring>

#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::ctl::archive {
namespace {

constexpr std::string_view kMagic = "QUORBAK\n";
constexpr uint32_t kVersion = 1;
// The preamble: magic 8, version 4, encrypted 4, key id 8, object id 32.
constexpr size_t kVersionAt = 8, kEncryptedAt = 12, kKeyIdAt = 16, kIdAt = 24, kPreambleBytes = 56;
constexpr size_t kLengthBytes = 4, kTagBytes = 16, kFrameBytes = 1 << 20;

uint8_t* raw(std::string& bytes) { return reinterpret_cast<uint8_t*>(bytes.data()); }
const uint8_t* raw(std::string_view bytes) { return reinterpret_cast<const uint8_t*>(bytes.data()); }

std::string from_u32(size_t value) {
  const auto narrow = static_cast<uint32_t>(value);
  return {reinterpret_cast<const char*>(&narrow), sizeof narrow};
}

uint32_t u32_at(std::string_view bytes, size_t offset) {
  uint32_t value = 0;
  memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

void require_crypto(bool succeeded) {
  if (!succeeded) throw Failure(kError, "OpenSSL failed; check its configuration");
}

std::string key_id(const Key& key) { return hmac(key, "key id").substr(0, kIdAt - kKeyIdAt); }

// AES-256-GCM in place. Each object has a key of its own, so the frame's number is a safe nonce. A payload
// that is not encrypted is authenticated as associated data. False: the tag is wrong.
bool crypt(bool is_writing, const std::string& preamble, const std::string& object_key, uint64_t frame,
           std::string& payload, std::string& tag) {
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(EVP_CIPHER_CTX_new(),
                                                                              EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* context = owner.get();
  uint8_t nonce[12] = {}, rest[16];
  memcpy(nonce, &frame, sizeof frame);
  int size = 0;
  require_crypto(context != nullptr &&
                 EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nullptr, raw(object_key), nonce,
                                   is_writing ? 1 : 0) == 1 &&
                 EVP_CipherUpdate(context, nullptr, &size, raw(preamble), kPreambleBytes) == 1 &&
                 EVP_CipherUpdate(context, u32_at(preamble, kEncryptedAt) != 0 ? raw(payload) : nullptr,
                                  &size, raw(payload), static_cast<int>(payload.size())) == 1);
  if (!is_writing)
    return EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, kTagBytes, raw(tag)) == 1 &&
           EVP_CipherFinal_ex(context, rest, &size) == 1;
  return EVP_CipherFinal_ex(context, rest, &size) == 1 &&
         EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, kTagBytes, raw(tag)) == 1;
}

Burst decode_burst(std::string_view bytes) {
  Burst burst;
  for (wire::FieldReader field(bytes); field.next();) {
    const auto number = static_cast<int64_t>(field.is_varint() ? field.varint() : 0);
    if (field.number() == 1) burst.revision = number;
    if (field.number() == 2) burst.time_ns = number;
    if (field.number() == 3) burst.deletes = number;
    if (field.number() == 4 && field.is_bytes()) burst.prefix = field.bytes();
  }
  return burst;
}

}  // namespace

std::string encode(const Header& header) {
  wire::Writer out;
  out.bytes_field(1, header.name);
  out.bytes_field(2, header.previous);
  out.varint_field(3, header.time_ns);
  out.varint_field(4, header.end.revision);
  out.varint_field(5, header.end.keys);
  out.bytes_field(6, header.digests);
  out.varint_field(7, header.size);
  out.varint_field(8, header.cluster_id);
  out.varint_field(9, header.compacted);
  out.varint_field(10, header.auth.revision);
  out.varint_field(11, header.auth.enabled ? 1 : 0);
  out.bytes_field(12, header.snapshot);
  for (const Burst& burst : header.bursts) {
    wire::Writer fields;
    fields.varint_field(1, burst.revision);
    fields.varint_field(2, burst.time_ns);
    fields.varint_field(3, burst.deletes);
    fields.bytes_field(4, burst.prefix);
    out.message_field(13, fields.view());
  }
  out.varint_field(14, header.current_ns);
  out.varint_field(15, header.recorded_ns);
  out.varint_field(16, header.interval_ns);
  out.varint_field(17, header.source_auth.revision);
  out.varint_field(18, header.source_auth.enabled ? 1 : 0);
  out.varint_field(19, header.clock_stepped ? 1 : 0);
  return std::string(out.view());
}

Header decode_header(std::string_view bytes) {
  Header header;
  wire::FieldReader field(bytes);
  while (field.next()) {
    const uint64_t number = field.is_varint() ? field.varint() : 0;
    const std::string_view text = field.is_bytes() ? field.bytes() : "";
    if (field.number() == 1) header.name = text;
    if (field.number() == 2) header.previous = text;
    if (field.number() == 3) header.time_ns = static_cast<int64_t>(number);
    if (field.number() == 4) header.end.revision = static_cast<int64_t>(number);
    if (field.number() == 5) header.end.keys = static_cast<int64_t>(number);
    if (field.number() == 6) header.digests = text;
    if (field.number() == 7) header.size = static_cast<int64_t>(number);
    if (field.number() == 8) header.cluster_id = number;
    if (field.number() == 9) header.compacted = static_cast<int64_t>(number);
    if (field.number() == 10) header.auth.revision = number;
    if (field.number() == 11) header.auth.enabled = number != 0;
    if (field.number() == 12) header.snapshot = text;
    if (field.number() == 13) header.bursts.push_back(decode_burst(text));
    if (field.number() == 14) header.current_ns = static_cast<int64_t>(number);
    if (field.number() == 15) header.recorded_ns = static_cast<int64_t>(number);
    if (field.number() == 16) header.interval_ns = static_cast<int64_t>(number);
    if (field.number() == 17) header.source_auth.revision = number;
    if (field.number() == 18) header.source_auth.enabled = number != 0;
    if (field.number() == 19) header.clock_stepped = number != 0;
  }
  if (!field.ok() || header.end.revision < 1 || header.time_ns < 0 || header.current_ns < 0 ||
      header.recorded_ns < 0 || header.interval_ns < 0 || header.interval_ns > INT64_MAX / 64)
    throw BadObject("its header is malformed");
  return header;
}

std::string hmac(const Key& key, std::string_view text) {
  std::string digest(32, 0);
  require_crypto(HMAC(EVP_sha256(), key.c_str(), static_cast<int>(key.size()), raw(text), text.size(),
                      raw(digest), nullptr) != nullptr);
  return digest;
}

Key key_from_secret(std::string_view secret) {
  if (secret.size() < 32)
    throw Failure(kBadArguments, "the key must have at least 32 bytes; make one with `openssl rand -hex 32`");
  return hmac("quorate backup", secret);
}

ObjectWriter::ObjectWriter(const Key& key, const Header& header, Sink sink)
    : sink_(std::move(sink)), id_(kPreambleBytes - kIdAt, 0) {
  require_crypto(RAND_bytes(raw(id_), static_cast<int>(id_.size())) == 1);
  preamble_ = std::string(kMagic) + from_u32(kVersion) + from_u32(key.empty() ? 0 : 1) + key_id(key) + id_;
  object_key_ = hmac(key, id_);
  sink_(preamble_);
  write_frame(encode(header));
}

void ObjectWriter::append(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t size = std::min(bytes.size(), kFrameBytes - buffer_.size());
    buffer_.append(bytes.substr(0, size));
    bytes.remove_prefix(size);
    if (buffer_.size() < kFrameBytes) return;
    write_frame(buffer_);
    buffer_.clear();
  }
}

void ObjectWriter::finish() {
  if (!buffer_.empty()) write_frame(buffer_);
  write_frame("");
}

void ObjectWriter::write_frame(std::string_view bytes) {
  std::string payload(ZSTD_compressBound(bytes.size()), 0), tag(kTagBytes, 0);
  const size_t size =
      ZSTD_compress(payload.data(), payload.size(), bytes.data(), bytes.size(), ZSTD_CLEVEL_DEFAULT);
  if (ZSTD_isError(size) != 0)
    throw Failure(kError, std::string("cannot compress: ") + ZSTD_getErrorName(size));
  payload.resize(size);
  require_crypto(crypt(true, preamble_, object_key_, frames_++, payload, tag));
  sink_(from_u32(size) + payload + tag);
}

void ObjectReader::add(std::string_view bytes) {
  if (!sink_ && frames_ != 0) return;
  buffer_ += bytes;
  if (preamble_.empty()) {
    if (!kMagic.starts_with(std::string_view(buffer_).substr(0, kMagic.size())))
      throw BadObject("it is not an object of a Quorate backup");
    if (buffer_.size() < kPreambleBytes) return;
    read_preamble();
  }
  std::string_view rest = buffer_;
  while (!rest.empty() && (sink_ || frames_ == 0)) {
    if (has_ended_) throw BadObject("it is damaged: there are bytes after its end");
    if (rest.size() < kLengthBytes) break;
    const size_t size = u32_at(rest, 0);
    if (size == 0 || size > ZSTD_compressBound(kFrameBytes))
      throw BadObject("it is damaged: a frame has a wrong length");
    if (rest.size() < kLengthBytes + size + kTagBytes) break;
    read_frame(rest.substr(kLengthBytes, size + kTagBytes));
    rest.remove_prefix(kLengthBytes + size + kTagBytes);
  }
  buffer_.erase(0, buffer_.size() - rest.size());
}

void ObjectReader::read_preamble() {
  preamble_ = buffer_.substr(0, kPreambleBytes);
  buffer_.erase(0, kPreambleBytes);
  if (const uint32_t version = u32_at(preamble_, kVersionAt); version != kVersion)
    throw BadObject("it is damaged, or has version " + std::to_string(version) +
                    " and needs a later release");
  const bool is_encrypted = u32_at(preamble_, kEncryptedAt) != 0;
  if (is_encrypted && key_.empty()) throw WrongKey("it is encrypted; name its key with --key-file");
  // Otherwise anyone who can write to the store could forge an object.
  if (!is_encrypted && !key_.empty()) throw WrongKey("it is not encrypted, although --key-file is given");
  if (is_encrypted && preamble_.compare(kKeyIdAt, kIdAt - kKeyIdAt, key_id(key_)) != 0)
    throw WrongKey("it was encrypted with another key than that of --key-file");
  object_key_ = hmac(key_, preamble_.substr(kIdAt));
}

void ObjectReader::read_frame(std::string_view frame) {
  std::string payload(frame.substr(0, frame.size() - kTagBytes)), tag(frame.substr(payload.size()));
  if (!crypt(false, preamble_, object_key_, frames_, payload, tag))
    throw BadObject("it is damaged or was altered: frame " + std::to_string(frames_) + " fails its check");
  std::string bytes(std::min<uint64_t>(ZSTD_getFrameContentSize(payload.data(), payload.size()), kFrameBytes),
                    0);
  if (ZSTD_decompress(bytes.data(), bytes.size(), payload.data(), payload.size()) != bytes.size())
    throw BadObject("it is damaged: frame " + std::to_string(frames_) + " cannot be decompressed");
  if (frames_++ == 0) {
    header_ = decode_header(bytes);
    header_.id = preamble_.substr(kIdAt);
  } else if (bytes.empty()) {
    has_ended_ = true;
  } else {
    sink_(bytes);
  }
}

Header ObjectReader::finish() const {
  if (sink_ ? !has_ended_ : frames_ == 0) throw BadObject("it is truncated");
  return header_;
}

}  // namespace quorate::ctl::archive
