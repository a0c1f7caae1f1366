#include "libs/io/net/sniff.h"

#include <boost/endian/conversion.hpp>
#include <string_view>

#include "base/assert.h"
#include "quorate/plugin/bytes.h"

namespace quorate::host {
namespace {

constexpr uint8_t kTlsHandshakeRecord = 0x16;
constexpr uint8_t kTlsMajorVersion = 3;
// An offer is this text, followed by the member's id in big-endian order.
constexpr std::string_view kOfferMagic = "quorcall";
constexpr size_t kOfferBytes = kOfferMagic.size() + sizeof(uint64_t);

// Nothing may follow an offer, because the other side speaks next.
bool may_become_offer(plugin::ByteView first) {
  return first.size <= kOfferBytes && kOfferMagic.starts_with(as_text(first).substr(0, kOfferMagic.size()));
}

}  // namespace

Sniffed sniff(plugin::ByteView first, const SniffOptions& options) {
  using Kind = Sniffed::Kind;
  QUORATE_ASSERT(!first.empty(), "a protocol is recognized by at least one byte");
  if (options.allows_tls && first.data[0] == kTlsHandshakeRecord) return {.kind = Kind::kTls};
  bool needs_more = options.allows_offer && may_become_offer(first);
  if (needs_more && first.size == kOfferBytes)
    return {.kind = Kind::kOffer, .member = boost::endian::load_big_u64(first.data + kOfferMagic.size())};
  for (plugin::Transport* transport : options.transports) {
    const plugin::Match match = transport->match(first, options.alpn);
    if (match == plugin::Match::kYes) return {.kind = Kind::kTransport, .transport = transport};
    needs_more = needs_more || match == plugin::Match::kNeedMore;
  }
  return {.kind = needs_more && first.size < kMaxSniffedBytes ? Kind::kNeedMore : Kind::kUnknown};
}

std::string offer_preface(uint64_t member) {
  std::string preface(kOfferMagic);
  for (int shift = 56; shift >= 0; shift -= 8) preface += static_cast<char>(member >> shift);
  return preface;
}

bool looks_like_tls(plugin::ByteView first) {
  return first.size >= 2 && first.data[0] == kTlsHandshakeRecord && first.data[1] == kTlsMajorVersion;
}

bool looks_like_http1(plugin::ByteView first) {
  for (const char* method : {"GET ", "HEAD ", "POST ", "PUT ", "DELETE ", "OPTIONS ", "PATCH "}) {
    if (as_text(first).starts_with(method)) return true;
  }
  return false;
}

const char* transport_needed_for(plugin::ByteView first) {
  if (as_text(first).starts_with("PRI * HTTP/2")) return "transport-grpc";
  if (as_text(first).starts_with("quorTCP\n")) return "transport-tcp";
  return nullptr;
}

}  // namespace quorate::host
