#include "filter.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>

#include "identity.h"
#include "quorate/plugin/bytes.h"

namespace quorate::tls {
namespace {

using plugin::Buffer;
using plugin::ByteView;
using plugin::Code;
using plugin::FilterSink;
using plugin::Ref;
using plugin::Side;
using plugin::Status;
using x509::openssl_error;

constexpr size_t kRecordHeader = 5;
constexpr size_t kMaxPlaintext = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr size_t kMaxRecord = kMaxPlaintext + 2048;
constexpr size_t kMaxWaitingBytes = 256u << 10;  // received during the handshake and not yet processed
constexpr std::string_view kUseHttps =
    "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\nThis port uses TLS: change http:// to "
    "https://\n";
constexpr char kPeerCaAdvice[] =
    "; it needs this member's CA in --peer-trusted-ca-file. To move a running cluster to TLS, follow "
    "docs/operate/tls.md";

// What OpenSSL reads and writes instead of a socket.
struct Wire {
  ByteView in;
  std::vector<Buffer> out;
};

const BIO_METHOD* wire_method() {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "quorate");
    if (made == nullptr) throw std::bad_alloc();
    BIO_meth_set_read_ex(made, [](BIO* bio, char* into, size_t capacity, size_t* got) noexcept {
      ByteView& in = static_cast<Wire*>(BIO_get_data(bio))->in;
      BIO_clear_retry_flags(bio);
      *got = std::min<size_t>(capacity, in.size);
      if (*got == 0) {
        BIO_set_retry_read(bio);
        return 0;
      }
      std::memcpy(into, in.data, *got);
      in = {in.data + *got, in.size - *got};
      return 1;
    });
    BIO_meth_set_write_ex(made, [](BIO* bio, const char* bytes, size_t size, size_t* written) noexcept {
      static_cast<Wire*>(BIO_get_data(bio))->out.push_back(Buffer::copy_of({bytes, size}));
      *written = size;
      return 1;
    });
    BIO_meth_set_ctrl(made,
                      [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  return method;
}

std::string alpn_wire_format(std::string_view list) {
  std::string wire;
  while (!list.empty()) {
    const std::string_view name = list.substr(0, list.find(','));
    list.remove_prefix(std::min(list.size(), name.size() + 1));
    if (!name.empty() && name.size() <= 255) wire.append(1, static_cast<char>(name.size())).append(name);
  }
  return wire;
}

// The length of the complete records at the front of `bytes`. False: these are no TLS records.
bool complete_records(std::string_view bytes, size_t* length) {
  for (*length = 0; *length < bytes.size();) {
    const auto* header = reinterpret_cast<const uint8_t*>(bytes.data()) + *length;
    const size_t left = bytes.size() - *length;
    if (header[0] < SSL3_RT_CHANGE_CIPHER_SPEC || header[0] > SSL3_RT_APPLICATION_DATA) return false;
    if (left < kRecordHeader) break;
    const size_t size = size_t{header[3]} << 8 | header[4];
    if (header[1] != SSL3_VERSION_MAJOR || size > kMaxRecord) return false;
    if (left < kRecordHeader + size) break;
    *length += kRecordHeader + size;
  }
  return true;
}

// The error in this thread's queue, with its usual cause.
std::string explain_failure(bool accepts_peer = false) {
  const int reason = ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL ? ERR_GET_REASON(ERR_peek_error()) : 0;
  std::string text = openssl_error();
  if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)
    return "no client certificate was presented, and this port requires one";
  if (reason == SSL_R_UNSUPPORTED_PROTOCOL || reason == SSL_R_TLSV1_ALERT_PROTOCOL_VERSION)
    return "no common TLS version; see --tls-min-version and --tls-max-version";
  if (reason == SSL_R_NO_SHARED_CIPHER) return "no common cipher suite; see --cipher-suites";
  if (reason < SSL_AD_REASON_OFFSET) return text;
  const int alert = reason - SSL_AD_REASON_OFFSET;
  if ((alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) || alert == SSL_AD_UNKNOWN_CA)
    return "the other side rejected this member's certificate (" + text + ")" +
           (accepts_peer && alert == SSL_AD_UNKNOWN_CA ? kPeerCaAdvice : "");
  return "the other side ended the connection (" + text + ")";
}

// While a job runs, it owns ssl_, wire_, handshake_, input_ and result_; the loop only appends to waiting_.
class TlsFilter final : public plugin::Counted<plugin::Filter>,
                        public plugin::FilterEnd,
                        public plugin::MovableFilter {
 public:
  explicit TlsFilter(FilterSetup setup)
      : setup_(std::move(setup)), version_(setup_.policy->version()), policy_(setup_.policy->get()) {
    handshake_.side = setup_.side;
    handshake_.server_name = setup_.server_name;
    handshake_.alpn = alpn_wire_format(setup_.alpn);
  }

  void* query(const char* id) noexcept override {
    if (std::strcmp(id, plugin::ClientCertificate::kId) == 0) return certificate_.get();
    if (std::strcmp(id, MovableFilter::kId) == 0) return static_cast<MovableFilter*>(this);
    return std::strcmp(id, FilterEnd::kId) == 0 ? static_cast<FilterEnd*>(this) : nullptr;
  }
  bool has_ended() noexcept override { return has_ended_; }
  bool can_move() noexcept override { return state_ == State::kOpen; }

  Status from_wire(ByteView bytes, FilterSink* sink) noexcept override {
    return run([&] {
      if (state_ == State::kOpen) return decrypt(bytes, sink);
      if (waiting_.size() + bytes.size > kMaxWaitingBytes)
        return Status(Code::kInvalid, "too much data before the end of the TLS handshake");
      waiting_.append(bytes.chars(), bytes.size);
      return state_ == State::kHandshaking ? advance(sink) : Status();
    });
  }

  Status to_wire(plugin::View<Buffer> plaintext, FilterSink* sink) noexcept override {
    return run([&] {
      if (state_ != State::kOpen) return Status(Code::kInternal, "data before the end of the TLS handshake");
      return encrypt(plaintext, sink);
    });
  }

  Status resume(FilterSink* sink) noexcept override {
    return run([&] {
      if (state_ == State::kStepDone) return finish_step(sink);
      const bool speaks_first = state_ == State::kHandshaking && setup_.side == Side::kClient && !ssl_;
      return speaks_first ? start_step(sink) : Status();
    });
  }

  Status close(FilterSink* sink) noexcept override {
    is_cancelled_ = true;
    seen_.reset();
    if (std::exchange(state_, State::kClosed) == State::kOpen) {
      SSL_shutdown(ssl_.get());
      ERR_clear_error();
      flush(sink);
    }
    return {};
  }

 private:
  enum class State : uint8_t { kHandshaking, kStepRunning, kStepDone, kOpen, kClosed };

  class Step final : public plugin::Counted<plugin::Job> {
   public:
    explicit Step(TlsFilter* filter) : filter_(Ref<TlsFilter>::share(filter)) {}
    void run() noexcept override { filter_->run_step(); }
    void done() noexcept override {
      if (filter_->state_ == State::kStepRunning) filter_->state_ = State::kStepDone;
    }

   private:
    const Ref<TlsFilter> filter_;
  };

  // An error is final.
  template <typename Body>
  Status run(Body body) {
    if (state_ == State::kClosed) return Status(Code::kIo, "the TLS connection is closed");
    Status status = plugin::guarded(body);
    if (!status.ok()) state_ = State::kClosed;
    return status;
  }

  void flush(FilterSink* sink) {
    if (!wire_.out.empty()) sink->to_wire({wire_.out.data(), wire_.out.size()});
    wire_.out.clear();
  }

  // Only whole records are worth a trip to another thread.
  Status advance(FilterSink* sink) {
    size_t length = 0;
    if (!complete_records(waiting_, &length) && length == 0) return reject_plaintext(sink);
    if (length == 0) return {};
    input_.assign(waiting_, 0, length);
    waiting_.erase(0, length);
    return start_step(sink);
  }

  Status reject_plaintext(FilterSink* sink) {
    if (setup_.side == Side::kClient)
      return Status(Code::kInvalid, "the response is not TLS; the peer may be listening on an http URL");
    if (ssl_) return Status(Code::kInvalid, "malformed TLS record");
    if (waiting_[0] >= 'A' && waiting_[0] <= 'Z' && !waiting_.starts_with("PRI ")) {
      const Buffer response = Buffer::copy_of(as_bytes(kUseHttps));
      sink->to_wire({&response, 1});
    }
    return Status(Code::kInvalid,
                  "the first bytes are not a TLS handshake; the other side must use an https URL");
  }

  Status start_step(FilterSink* sink) {
    state_ = State::kStepRunning;
    if (setup_.offload != nullptr) return setup_.offload->submit(plugin::make<Step>(this).get());
    run_step();
    return finish_step(sink);
  }

  // On a handshake thread.
  void run_step() {
    if (is_cancelled_) return;
    result_ = plugin::guarded([&] {
      ERR_clear_error();
      if (Status s = ssl_ ? Status() : make_ssl(); !s.ok()) return s;
      wire_.in = as_bytes(input_);
      const int result = SSL_do_handshake(ssl_.get());
      if (result == 1) return check_peer();
      if (SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ) return Status();
      const bool accepts_peer = policy_->options().is_peer && setup_.side == Side::kServer;
      return Status(Code::kInvalid,
                    handshake_.rejection.empty() ? explain_failure(accepts_peer) : handshake_.rejection);
    });
  }

  Status make_ssl() {
    SSL_CTX* context = nullptr;
    if (Status s = policy_->context(setup_.side, &context); !s.ok()) return s;
    ssl_.reset(SSL_new(context));
    BIO* bio = ssl_ ? BIO_new(wire_method()) : nullptr;
    if (bio == nullptr) return Status(Code::kRetryable, "out of memory");
    BIO_set_data(bio, &wire_);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_.get(), bio, bio);
    SSL_set_app_data(ssl_.get(), &handshake_);
    if (setup_.side == Side::kServer) {
      SSL_set_accept_state(ssl_.get());
      return {};
    }
    SSL_set_connect_state(ssl_.get());
    const std::string& alpn = handshake_.alpn;
    SSL_set_alpn_protos(ssl_.get(), reinterpret_cast<const unsigned char*>(alpn.data()),
                        static_cast<unsigned int>(alpn.size()));
    std::string name = handshake_.server_name;
    if (name.ends_with('.')) name.pop_back();
    const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> ip(a2i_IPADDRESS(name.c_str()));
    if (!ip && !name.empty()) SSL_set_tlsext_host_name(ssl_.get(), name.c_str());  // SNI takes no addresses
    ERR_clear_error();
    return {};
  }

  // After the handshake, so that only the owner of a trusted key can cause DNS look-ups.
  Status check_peer() {
    X509* certificate = SSL_get0_peer_certificate(ssl_.get());
    if (setup_.side == Side::kClient || certificate == nullptr) return {};
    return policy_->check_address(certificate, setup_.remote_address, setup_.names);
  }

  Status finish_step(FilterSink* sink) {
    flush(sink);
    if (!result_.ok()) return result_;
    state_ = State::kHandshaking;
    if (SSL_is_init_finished(ssl_.get()) != 1) return advance(sink);
    state_ = State::kOpen;
    const unsigned char* alpn = nullptr;
    unsigned int alpn_size = 0;
    SSL_get0_alpn_selected(ssl_.get(), &alpn, &alpn_size);
    // A member's certificate never names a user.
    const EndpointOptions& options = policy_->options();
    std::string principal;
    if (!options.is_peer && setup_.side == Side::kServer && !handshake_.chain.empty()) {
      const TrustedNames trusted = policy_->trust_domains().trusted_names(handshake_.chain);
      if (options.client_cert_auth)
        principal = user_of(handshake_.chain[0].get(), trusted, options.user_from);
      seen_ = setup_.seen_clients->add(principal, handshake_, *policy_);
      certificate_ = make_client_certificate(std::move(handshake_.chain), trusted);
    }
    sink->secured({alpn, alpn_size}, as_bytes(principal));
    const std::string early = std::string(wire_.in.chars(), wire_.in.size) + waiting_;
    std::string().swap(input_);
    std::string().swap(waiting_);
    policy_.reset();  // renegotiation is off, so OpenSSL does not call it again
    return decrypt(as_bytes(early), sink);
  }

  // A certificate that is revoked while its connection is open carries no further data.
  Status check_revocation() {
    if (version_ == setup_.policy->version()) return {};
    version_ = setup_.policy->version();
    const std::string* serial = setup_.policy->get()->find_revoked(handshake_.serials);
    if (serial == nullptr) return {};
    return Status(Code::kInvalid, "the certificate with serial " + *serial + " has been revoked");
  }

  Status decrypt(ByteView bytes, FilterSink* sink) {
    Status status = check_revocation();
    wire_.in = bytes;
    ERR_clear_error();
    uint8_t plaintext[kMaxPlaintext];
    while (status.ok() && !has_ended_ && (!wire_.in.empty() || SSL_pending(ssl_.get()) != 0)) {
      const int size = SSL_read(ssl_.get(), plaintext, sizeof plaintext);
      if (size > 0) {
        sink->plaintext({plaintext, static_cast<uint64_t>(size)});
        continue;
      }
      const int error = SSL_get_error(ssl_.get(), size);
      has_ended_ = error == SSL_ERROR_ZERO_RETURN;
      if (!has_ended_ && error != SSL_ERROR_WANT_READ)
        status = Status(Code::kIo, "TLS: " + explain_failure());
    }
    wire_.in = {};
    flush(sink);
    return status;
  }

  // Small pieces are joined: each record costs 22 bytes and a pass through the cipher.
  Status encrypt(plugin::View<Buffer> pieces, FilterSink* sink) {
    if (Status s = check_revocation(); !s.ok()) return s;
    uint8_t record[kMaxPlaintext];
    size_t filled = 0;
    bool is_ok = true;
    const auto write = [&](const uint8_t* bytes, size_t size) {
      is_ok = is_ok && SSL_write(ssl_.get(), bytes, static_cast<int>(size)) > 0;
    };
    for (const Buffer& piece : pieces) {
      for (size_t at = 0; at < piece.size();) {
        const size_t size = std::min<size_t>(piece.size() - at, kMaxPlaintext - filled);
        if (size == kMaxPlaintext) {
          write(piece.data() + at, size);
        } else {
          std::memcpy(record + filled, piece.data() + at, size);
          filled += size;
          if (filled == kMaxPlaintext) write(record, std::exchange(filled, 0));
        }
        at += size;
      }
    }
    if (filled != 0) write(record, filled);
    flush(sink);
    return is_ok ? Status() : Status(Code::kIo, "TLS: " + explain_failure());
  }

  const FilterSetup setup_;
  uint64_t version_;                // of the policy that the certificates were last checked against
  std::shared_ptr<Policy> policy_;  // until the handshake is over
  State state_ = State::kHandshaking;
  bool has_ended_ = false;
  std::atomic<bool> is_cancelled_ = false;
  std::string waiting_;  // received, and not yet given to a step
  std::string input_;    // of the current step
  Status result_;        // of the current step
  Handshake handshake_;
  Ref<plugin::ClientCertificate> certificate_;
  SeenClients::Hold seen_;
  Wire wire_;
  Owned<SSL, SSL_free> ssl_;
};

}  // namespace

Ref<plugin::Filter> make_filter(FilterSetup setup) { return plugin::make<TlsFilter>(std::move(setup)); }

}  // namespace quorate::tls
