#include "server_session.h"

#include <cstring>

#include "grpc_text.h"
#include "quorate/plugin/base64.h"
#include "quorate/plugin/bytes.h"
#include "quorate/plugin/prefetch.h"
#include "quorate/plugin/transport_room.h"

namespace quorate::grpc {
namespace {

using plugin::EndCause;
using plugin::Status;

constexpr size_t kMaxSpare = 1024;   // call objects that are kept
constexpr uint64_t kMaxText = 4096;  // bytes of a status text that are sent
constexpr uint64_t kDrainWait =
    5'000'000'000;  // ns, for the answer to the ping between the two GOAWAYs: grpc-go's
constexpr uint64_t kMostWaiting = 4u << 20;    // bytes of calls that wait to begin; beyond, they do
constexpr uint64_t kShareAgain = 100'000'000;  // ns, until more calls may begin because others have gone
constexpr std::string_view kGrpcType = "application/grpc";

std::string_view code_text(uint32_t code) {
  constexpr std::string_view kTexts[] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                         "9", "10", "11", "12", "13", "14", "15", "16"};
  return code < sizeof kTexts / sizeof *kTexts ? kTexts[code] : "2";
}

// As grpc-go: "application/grpc", or that followed by '+' or ';' and a subtype; any case. False: not gRPC.
bool read_content_type(std::string_view value, std::string* answer) {
  if (value == kGrpcType) return true;
  if (value.size() <= kGrpcType.size() || value.size() > 128) return false;
  std::string lower(value);
  for (char& c : lower) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c + 32);
  }
  if (lower.compare(0, kGrpcType.size(), kGrpcType) != 0) return false;
  char next = lower[kGrpcType.size()];
  if (next != '+' && next != ';') return false;
  std::string subtype = lower.substr(kGrpcType.size() + 1);
  if (!subtype.empty()) *answer = std::string(kGrpcType) + "+" + subtype;
  return true;
}

// Who allows a connection more calls than usual allows their requests to wait, too.
uint64_t more_waiting(const plugin::TransportLimits& limits, const Options& options) {
  constexpr uint64_t kRequest = 256;  // bytes that a small one comes in
  const uint32_t most = limits.max_concurrent_streams;
  return most == UINT32_MAX || most <= options.most_calls ? 0 : kRequest * (most - options.most_calls);
}

}  // namespace

// ---- ServerCall: what core asks for --------------------

void ServerCall::write(plugin::View<plugin::Buffer> message) noexcept {
  plugin::prefetch(this, sizeof *this);
  if (!open() || state.is_over_budget() || long_left_ != 0) return;
  if (!out.has_started()) static_cast<ServerSession*>(session)->prefetch_own();
  const uint64_t size = total_size(message);
  if (!admit_message(size)) return;
  out.push(message, size);
  session->written(this);
}

void* ServerCall::query(const char* id) noexcept {
  return std::string_view(id) == plugin::LongMessage::kId ? static_cast<plugin::LongMessage*>(this) : nullptr;
}

void ServerCall::begin(uint64_t size) noexcept {
  if (!open() || state.is_over_budget() || long_left_ != 0 || !admit_message(size)) return;
  out.begin(size);
  long_left_ = size;
  session->counts().set_in_work(*this, size != 0);
  session->written(this);
}

void ServerCall::piece(plugin::View<plugin::Buffer> bytes) noexcept {
  if (!open() || state.is_over_budget()) return;
  const uint64_t size = total_size(bytes);
  if (size > long_left_) {
    static constexpr std::string_view kWhy = "more bytes than the message was said to have";
    return finish(kGrpcInternal, {kWhy.data(), kWhy.size()}, {});
  }
  out.append(bytes);
  long_left_ -= size;
  if (long_left_ == 0) session->counts().set_in_work(*this, false);
  session->written(this);
}

// Whether a message of that size may be sent at all; begins the answer.
bool ServerCall::admit_message(uint64_t size) {
  const uint64_t most = session->limits().max_send_message;
  if ((most != 0 && size > most) || size > UINT32_MAX) {
    std::string why = "grpc: trying to send message larger than max (" + std::to_string(size) + " vs. " +
                      std::to_string(most) + ")";
    finish(kGrpcResourceExhausted, {why.data(), why.size()}, {});
    return false;
  }
  if (out.has_started()) return true;
  start_response();
  static_cast<ServerSession*>(session)->put_off_head(this);
  return true;
}

void ServerCall::request(uint64_t messages) noexcept {
  if (!open()) return;
  // Other calls or uploads may wait for this one's place.
  if (count_slot.request_bytes() != 0 || static_cast<ServerSession*>(session)->gate_.holds())
    session->want_flush();
  session->add_credit(this, messages);
}

void ServerCall::headers(plugin::View<plugin::Header> metadata) noexcept {
  if (!open() || out.has_started()) return;
  start_response();
  submit_head(metadata);
}

void ServerCall::finish(uint32_t code, plugin::ByteView why, plugin::View<plugin::Header> trailers) noexcept {
  if (!open() || state.is_over_budget()) return;
  const bool must_truncate = code == kGrpcUnavailable && long_left_ != 0;
  if (!must_truncate) out.finish();
  in.discard();
  // Behind a part of a message, Go's client takes any trailers for "unexpected EOF".
  if (code == kGrpcDeadlineExceeded && long_left_ != 0) return session->reset_stream(this, NGHTTP2_CANCEL);
  code_ = code;
  if (!why.empty()) set_text(as_text(why));
  if (must_truncate) return static_cast<ServerSession*>(session)->truncate(this);
  if (!out.has_started() || out.bytes() == 0) {
    // Nothing of the body is left: the trailers go directly, even when the peer's window is closed.
    end_response(trailers);
  } else {
    for (const plugin::Header& t : trailers)
      ending().trailers.emplace_back(as_text(t.name), as_text(t.value));
  }
  session->resume(this);
}

void ServerCall::start_response() {
  out.start_with_body();
  session->counts().set_in_work(*this, false);
  session->set_request(this, 0);
  session->want_flush();
}

void ServerCall::submit_head(plugin::View<plugin::Header> metadata) {
  HeaderList& list = session->scratch_headers();
  list.add_static(":status", "200");
  add_content_type(&list);
  list.add_metadata(metadata);
  nghttp2_submit_response(session->http2(), stream_id, list.data(), list.size(), session->body_of(this));
}

void ServerCall::add_content_type(HeaderList* list) const {
  if (content_type_ == nullptr) {
    list->add_static("content-type", kGrpcType);
  } else {
    list->add("content-type", *content_type_);
  }
}

void ServerCall::set_text(std::string_view text) { percent_encode(text.substr(0, kMaxText), &ending().text); }

void ServerCall::add_status(HeaderList* list) const {
  list->add_static("grpc-status", code_text(code_));
  if (ending_ != nullptr && !ending_->text.empty()) return list->add("grpc-message", ending_->text);
  list->add_static("grpc-message", "");  // etcd always sends it, and Erlang's client expects that
}

// The last HEADERS: trailers, or the whole answer when there was no other.
void ServerCall::end_response(plugin::View<plugin::Header> trailers) {
  session->set_request(this, 0);
  has_trailers_ = true;
  HeaderList& list = session->scratch_headers();
  if (!out.has_started()) {
    list.add_static(":status", "200");
    add_content_type(&list);
  }
  add_status(&list);
  list.add_metadata(trailers);
  if (out.has_started()) {
    out.end_deferral();  // the body stays as it is: nothing will be asked of it again
    nghttp2_submit_trailer(session->http2(), stream_id, list.data(), list.size());
  } else {
    out.start_without_body();
    nghttp2_submit_response(session->http2(), stream_id, list.data(), list.size(), nullptr);
  }
}

bool ServerCall::submit_end_of_body() {
  if (is_http_) {  // no trailers: END_STREAM goes with the data
    if (out.body() != Outgoing::Body::kNone) return false;
    out.submit_body();
    nghttp2_submit_data(session->http2(), NGHTTP2_FLAG_END_STREAM, stream_id, session->body_of(this));
    return false;
  }
  has_trailers_ = true;
  HeaderList& list = session->scratch_headers();
  add_status(&list);
  if (ending_ != nullptr) {
    for (const auto& [name, value] : ending_->trailers) {
      plugin::Header header{{name.data(), name.size()}, {value.data(), value.size()}};
      list.add_metadata({&header, 1});
    }
  }
  nghttp2_submit_trailer(session->http2(), stream_id, list.data(), list.size());
  return true;
}

// An answer to a request that core never sees.
void ServerCall::answer_at_once(uint32_t http_status, uint32_t code, std::string_view why,
                                bool name_encodings) {
  state.end();
  in.discard();
  out.start_without_body();
  out.finish();
  has_trailers_ = true;
  HeaderList& list = session->scratch_headers();
  const std::string status = std::to_string(http_status);
  list.add(":status", status);
  add_content_type(&list);
  code_ = code;
  set_text(why);
  add_status(&list);
  if (name_encodings) list.add_static("grpc-accept-encoding", "identity,gzip");
  nghttp2_submit_response(session->http2(), stream_id, list.data(), list.size(), nullptr);
  session->want_flush();
}

void ServerCall::reset() {
  reset_call();
  is_http_ = has_trailers_ = is_truncated_ = false;
  code_ = 0;
  content_type_.reset();
  ending_.reset();
  long_left_ = 0;
}

void RequestHead::reset() {
  fields.clear();
  plain_fields.clear();
  encoding.clear();
  bad_content_type.clear();
  method.clear();
  error = {};
  hosts = 0;
  is_grpc = is_post = has_timeout = false;
  timeout_ns = 0;
}

// ---- Spare --------------------

Spare::~Spare() {
  for (ServerCall* call : calls_) call->release_call();
}

ServerCall* Spare::take_call() {
  if (calls_.empty()) return new ServerCall;
  ServerCall* call = calls_.back();
  calls_.pop_back();
  if (!calls_.empty()) plugin::prefetch(calls_.back(), sizeof *call);
  return call;
}

bool Spare::keep(ServerCall* call) {
  if (calls_.size() >= kMaxSpare) return false;
  call->reset();
  calls_.push_back(call);
  return true;
}

std::unique_ptr<RequestHead> Spare::take_head() {
  return head_ != nullptr ? std::move(head_) : std::make_unique<RequestHead>();
}

void Spare::keep(std::unique_ptr<RequestHead> head) {
  head->reset();
  head_ = std::move(head);
}

// ---- ServerSession --------------------

Status ServerSession::make(plugin::Connection* connection, const Options& options,
                           plugin::CallHandler* handler, plugin::HttpHandler* http, const Common& common,
                           plugin::Session** out) {
  auto session = plugin::Ref<ServerSession>::adopt(new ServerSession(connection, options, handler, common));
  session->http_ = http;
  Status status = session->start();
  if (status.ok()) *out = session.detach();
  return status;
}

ServerSession::ServerSession(plugin::Connection* connection, const Options& options,
                             plugin::CallHandler* handler, const Common& common)
    : SessionOf(connection, options, true),
      handler_(handler),
      is_gated_(connection->info().role != plugin::ListenerRole::kPeer),
      may_wait_(more_waiting(limits_, options_)),
      share_(common.unread),
      waiting_(common.unread.waiting),
      gate_(NGHTTP2_CLIENT_MAGIC_LEN),
      spare_(common.spare),
      intake_(common.unread.intake) {
  intake_->size_for(connection);
}

void ServerSession::prefetch_own() const {
  const auto* const begin = reinterpret_cast<const char*>(this);
  const auto* const behind = reinterpret_cast<const char*>(&memory_ + 1);
  plugin::prefetch(begin, static_cast<size_t>(reinterpret_cast<const char*>(&memory_) - begin));
  plugin::prefetch(behind, static_cast<size_t>(begin + sizeof *this - behind));
}

void ServerSession::prefetch() const {
  static thread_local const ServerSession* latest = nullptr;
  if (std::exchange(latest, this) == this) return;
  prefetch_own();
  memory_.prefetch();
}

Status ServerSession::data(plugin::ByteView bytes) {
  prefetch();
  if (!begin_reading()) return {};
  heard(bytes.size);
  gate_.add(bytes);
  CallShare* const share = is_gated_ ? &share_ : nullptr;
  for (auto run = gate_.pass(share); !run.empty() && !closing(); run = gate_.pass(share)) {
    Status status = read(run);
    if (!status.ok()) return status;
  }
  const FrameGate::Ignored ignored = gate_.take_ignored();
  count_ignored(ignored.resets, ignored.others);
  if (!is_gated_) return end_reading();
  return gate_.memory() > kMostWaiting ? let_in(nullptr) : passed();
}

// What may be read now has been.
Status ServerSession::passed() {
  ledger_.set_raw(gate_.memory());
  waiting_.set(gate_.memory());
  limit_waiting();
  limit_unfinished();
  if (gate_.dropped() >= options_.connection_window / 4) {
    nghttp2_submit_window_update(http2_, NGHTTP2_FLAG_NONE, 0, static_cast<int32_t>(gate_.take_dropped()));
    want_flush();
  }
  if (!gate_.holds()) {
    waits_since_ = 0;
  } else {
    if (waits_since_ == 0) waits_since_ = now_;
    want_flush();  // then it turns out when more may begin
  }
  return end_reading();
}

// Core answers hundreds of connections before any of them is flushed: nghttp2's state is fetched once where
// it is not touched until then. Nothing else is submitted for a call that has bytes queued, but for a reset.
void ServerSession::put_off_head(ServerCall* call) {
  if (ServerCall* earlier = std::exchange(head_is_due_, call)) earlier->submit_head({});
}

Status ServerSession::flush() {
  prefetch();
  if (!parked_.empty()) decompress_parked();
  put_off_head(nullptr);
  if (open_calls() > most_calls_ / 2) allow_more_calls();
  Status status = SessionCore::flush();
  if (has_truncated_ && status.ok()) end_truncated();
  if (!is_gated_ || !status.ok() || closing()) return status;
  limit_unfinished();
  is_unread_ = output_waits();
  share_.set(is_unread_ ? counts_.asked() : counts_.in_work(), counts_.silent());
  limit_waiting();
  if (gate_.can_release()) wake_for_calls(now_ + (share_.has_room() ? 0 : kShareAgain));
  return status;
}

// Decompressed messages count against the same budgets as messages that arrive uncompressed.
void ServerSession::decompress_parked() {
  constexpr uint64_t kMaxPerIteration = 2u << 20;  // bytes; other connections get the loop in between
  if (http2_ == nullptr) return;
  now_ = connection_->now_ns();
  for (uint64_t done = 0; !closing();) {
    const uint64_t size = next_parked_size();
    if (size == 0) return;
    if (done >= kMaxPerIteration) return wake_for_calls(now_);
    if (is_gated_) limit_unfinished();
    if (!is_in_turn_) return;
    if (next_parked_size() != 0) deliver_parked();
    done += size;
  }
}

// The limit is never taken back: calls may be on their way (RFC 9113 5.1.2).
void ServerSession::allow_more_calls() {
  const plugin::Room* const room = room_of(connection_.get());
  if (room == nullptr || room->most_calls() <= most_calls_ || http2_ == nullptr || closing()) return;
  most_calls_ = static_cast<uint32_t>(room->most_calls());
  const nghttp2_settings_entry setting{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, most_calls_};
  nghttp2_submit_settings(http2_, NGHTTP2_FLAG_NONE, &setting, 1);
}

// Of a crowd that asks for more and more, who has too much that waits is read on when that has begun. But
// where answers are not read that may be never, and what would change it (WINDOW_UPDATE) comes behind the
// requests.
void ServerSession::limit_waiting() {
  bool is_over = !waiting_.has_room() && gate_.memory() > may_wait_ && gate_.can_release();
  if (is_over && is_unread_) {
    turn_away();
    is_over = false;
  }
  is_over_ = is_over;
  pause_or_resume();
}

void ServerSession::limit_unfinished() {
  constexpr uint64_t kLittle = plugin::Intake::kLittle;
  // Who has announced more than a little may as well wait before it has come: of a crowd that is megabytes.
  const bool sends_much = current_ != nullptr && !current_->in.is_discarding() &&
                          current_->in.knows_length() && current_->in.announced() > kLittle;
  const uint64_t bytes =
      std::max(unfinished() + unfinished_headers() + counts_.request_bytes() + next_parked_size(),
               sends_much ? kLittle + 1 : 0);
  is_in_turn_ = intake_->holds(this, bytes, is_proven_, now_);
  pause_or_resume();
  if (!is_in_turn_) wake_for_calls(now_ + plugin::Intake::kPause);
}

void ServerSession::pause_or_resume() {
  const bool paused = is_over_ || !is_in_turn_;
  if (std::exchange(is_paused_, paused) == paused || !connection_) return;
  paused ? connection_->pause_read() : connection_->resume_read();
}

void ServerSession::read_on() {
  is_in_turn_ = true;
  pause_or_resume();
  if (!parked_.empty()) want_flush();
}

// Not those whose next bytes wait for us.
static bool awaits_bytes(const Call& call) {
  return !call.in.is_discarding() && !call.window_slot.is_waiting() && call.in.inside_message();
}

bool ServerSession::is_uploading() const {
  for (const Call* call = calls_; call != nullptr; call = call->next) {
    if (awaits_bytes(*call)) return true;
  }
  return unfinished_headers() != 0;
}

void ServerSession::drop_unfinished() {
  if (http2_ == nullptr || closing() || is_over_) return;
  now_ = connection_->now_ns();
  if (unfinished_headers() > plugin::Intake::kLittle) {
    goaway(NGHTTP2_ENHANCE_YOUR_CALM, "header_block_stalled");
    return intake_->leave(this);
  }
  std::vector<Call*> stalled;
  for (Call* call = calls_; call != nullptr; call = call->next) {
    if (awaits_bytes(*call)) stalled.push_back(call);
  }
  for (Call* call : stalled) {
    leave_room(call);
    refuse_message(call, kGrpcUnavailable, "grpc: the request stalled while other clients were waiting");
    call->in.reset();
    account(call);
  }
  want_flush();
  limit_unfinished();
}

// GOAWAY says which calls have begun, so that a client makes the others anew on another connection (RFC 9113
// 6.8); those that have begun are served.
void ServerSession::turn_away() {
  log_goaway(NGHTTP2_NO_ERROR, "the client sends calls and does not read the responses");
  gate_.refuse();
  ledger_.set_raw(0);
  waiting_.set(0);
  draining_ = drain_final_ = true;
  nghttp2_submit_goaway(http2_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(http2_),
                        NGHTTP2_NO_ERROR, nullptr, 0);
  want_flush();
}

Status ServerSession::next_calls() {
  if (!is_in_turn_) intake_->look(now_);
  if (!parked_.empty()) want_flush();
  if (!is_gated_) return {};
  return let_in(&share_);
}

Status ServerSession::let_in(CallShare* share) {
  if (waits_since_ != 0) came_ = waits_since_;
  Status status = read(gate_.release(share));
  gate_.forget_released();
  return status.ok() ? passed() : status;
}

Call* ServerSession::begin_call(int32_t stream_id) {
  ServerCall* call = spare_->take_call();
  call->stream_id = stream_id;
  return call;
}

bool ServerSession::recycle(Call* call) {
  if (head_is_due_ == call) head_is_due_ = nullptr;
  return call->only_reference() && spare_->keep(static_cast<ServerCall*>(call));
}

void ServerSession::begin_fields(Call* call) {
  if (head_ != nullptr) spare_->keep(std::move(head_));
  if (!call->in.has_headers() && !call->in.is_discarding()) head_ = spare_->take_head();
}

void ServerSession::field(Call* base, std::string_view name, std::string_view value) {
  RequestHead& head = *head_;
  const bool may_be_plain = http_ != nullptr && (!head.is_grpc || handler_ == nullptr);
  if (may_be_plain && name[0] != ':') head.plain_fields.add(name, value);
  switch (name.size()) {
    case 2:
      if (name == "te") return;  // grpc-go does not look at it
      break;
    case 4:
      if (name == "host") {
        ++head.hosts;
        return head.fields.keep(HeaderBlock::kHost, value);
      }
      break;
    case 5:
      if (name == ":path") return head.fields.keep(HeaderBlock::kPath, value);
      break;
    case 7:
      if (name == ":method") {
        head.is_post = value == "POST";
        if (!head.is_post) head.method = value.substr(0, 64);
        return;
      }
      if (name == ":scheme") return;
      break;
    case 10:
      if (name == ":authority") return head.fields.keep(HeaderBlock::kAuthority, value);
      break;
    case 12:
      if (name == "content-type") {
        std::string answer;
        if (read_content_type(value, &answer)) {
          auto* call = static_cast<ServerCall*>(base);
          call->content_type_ = answer.empty() ? nullptr : std::make_unique<std::string>(std::move(answer));
          head.is_grpc = true;
          head.fields.add(name, value);
        } else {
          head.bad_content_type = value.substr(0, 256);
        }
        return;
      }
      if (name == "grpc-timeout") {
        std::string why;
        head.has_timeout = true;
        if (!parse_timeout(value, &head.timeout_ns, &why)) {
          head.error = {true, 400, kGrpcInternal, "malformed grpc-timeout: " + why};
        }
        return;
      }
      break;
    case 13:
      if (name == "grpc-encoding") {
        head.encoding = value == "identity" ? std::string_view() : value.substr(0, 256);
        return;
      }
      break;
    default:
      break;
  }
  metadata_field(name, value);
}

void ServerSession::metadata_field(std::string_view name, std::string_view value) {
  RequestHead& head = *head_;
  if (is_reserved_header(name) && name != "user-agent") return;
  if (!is_binary_header(name)) {
    head.fields.add(name, value);
    return;
  }
  uint8_t* into = head.fields.add_room(name, plugin::max_decoded_size(value));
  const std::optional<size_t> size = plugin::decode_base64(value, reinterpret_cast<char*>(into));
  head.fields.shrink_last(size.value_or(0));
  if (size) return;
  head.error = {true, 400, kGrpcInternal,
                "malformed binary metadata " + quoted(value.substr(0, 256)) + " in header " +
                    quoted(name.substr(0, 256)) + ": illegal base64 data"};
}

// The order and the texts are grpc-go's.
bool ServerSession::refused(ServerCall* call, const RequestHead& head) {
  if (head.hosts > 1) {
    const char* authorities = head.fields.has(HeaderBlock::kAuthority) ? "1" : "0";
    call->answer_at_once(400, kGrpcInternal,
                         std::string("num values of :authority: ") + authorities + ", num values of host: " +
                             std::to_string(head.hosts) + ", both must only have 1 value as per HTTP/2 spec");
    return true;
  }
  if (!head.is_grpc) {
    call->answer_at_once(415, kGrpcInvalidArgument,
                         "invalid gRPC request content-type " + quoted(head.bad_content_type));
    return true;
  }
  if (head.error.set) {
    call->answer_at_once(head.error.http_status, head.error.code, head.error.text);
    return true;
  }
  if (!head.is_post) {
    call->answer_at_once(
        405, kGrpcInternal,
        "Received a HEADERS frame with :method " + quoted(head.method) + " which should be POST");
    return true;
  }
  if (head.has_timeout && head.timeout_ns == 0) {
    call->answer_at_once(200, kGrpcDeadlineExceeded, "context deadline exceeded");
    return true;
  }
  std::string_view path = head.fields.text(HeaderBlock::kPath);
  if (path.empty() || path[0] != '/' || path.find('/', 1) == std::string_view::npos) {
    call->answer_at_once(200, kGrpcUnimplemented, "malformed method name: " + quoted(path.substr(0, 256)));
    return true;
  }
  if (head.encoding == "gzip") {
    call->in.accept_compressed();
  } else if (!head.encoding.empty()) {
    call->answer_at_once(200, kGrpcUnimplemented,
                         "grpc: Decompressor is not installed for grpc-encoding " + quoted(head.encoding),
                         true);
    return true;
  }
  return false;
}

void ServerSession::headers_complete(Call* base, bool end_stream) {
  auto* call = static_cast<ServerCall*>(base);
  if (call->in.has_headers()) {
    if (end_stream) tell_half_close(call);
    return;
  }
  call->in.on_headers();
  std::unique_ptr<RequestHead> head = std::move(head_);
  if (http_ != nullptr && (!head->is_grpc || handler_ == nullptr)) {
    hand_over_http(call, head.get());
  } else if (!refused(call, *head)) {
    hand_over(call, head.get());
  }
  spare_->keep(std::move(head));
  if (end_stream && !call->in.is_discarding()) tell_half_close(call);
}

void ServerSession::hand_over(ServerCall* call, RequestHead* head) {
  auto bytes = [](std::string_view s) { return plugin::ByteView(s.data(), s.size()); };
  const HeaderBlock& fields = head->fields;
  plugin::CallInfo info;
  info.method = bytes(fields.text(HeaderBlock::kPath));
  info.authority =
      bytes(fields.text(fields.has(HeaderBlock::kAuthority) ? HeaderBlock::kAuthority : HeaderBlock::kHost));
  info.metadata = head->fields.view();
  if (head->has_timeout) {
    info.deadline_ns = head->timeout_ns > UINT64_MAX - now_ ? UINT64_MAX : now_ + head->timeout_ns;
  }
  info.connection = connection_.get();
  plugin::StreamReader* reader = nullptr;
  handler_->on_call(info, call, &reader);
  call->reader = reader;
  if (reader == nullptr) {
    call->state.end();
    call->in.discard();
    if (!call->out.is_finishing()) call->answer_at_once(200, kGrpcInternal, "no handler accepted the call");
  }
}

void ServerSession::refuse_message(Call* base, uint32_t code, std::string_view why) {
  auto* call = static_cast<ServerCall*>(base);
  if (call->is_http_) {
    call->refuse_http(code == kGrpcResourceExhausted ? 413 : 503, why);
  } else {
    call->finish(code, {why.data(), why.size()}, {});
  }
  end(call, EndCause::kProtocolError, code, why);
}

// With Unavailable, which clients retry. No HTTP/2 error maps to it but REFUSED_STREAM, and that one promises
// that the request was not processed.
void ServerSession::abandon(Call* base) {
  auto* call = static_cast<ServerCall*>(base);
  if (!call->in.has_headers()) return reset_stream(call, NGHTTP2_REFUSED_STREAM);
  if (call->is_http_) return call->refuse_http(503, kOverBudget);
  if (call->has_trailers_) return reset_stream(call, NGHTTP2_INTERNAL_ERROR);
  put_off_head(nullptr);
  call->out.finish();
  call->code_ = kGrpcUnavailable;
  call->ending_.reset();
  call->set_text(kOverBudget);
  call->end_response({});
  want_flush();
}

void ServerSession::stream_over(Call* base, uint32_t error, bool peer_reset) {
  auto* call = static_cast<ServerCall*>(base);
  // Core may have it until the turn is over: it counts until the next flush.
  if (peer_reset) want_flush();
  if (!call->state.has_ended()) {
    // Its trailers have left when nothing is queued and the stream did not end by an error.
    bool finished = call->out.is_finishing() && call->out.bytes() == 0 && error == NGHTTP2_NO_ERROR;
    if (finished) {
      is_proven_ = true;
      std::string why = call->ending_ == nullptr ? std::string() : percent_decode(call->ending_->text);
      end(call, EndCause::kFinished, call->code_, why);
    } else if (peer_reset) {
      end(call, EndCause::kCancelled, kGrpcCancelled, "context canceled");
    } else {
      end(call, EndCause::kProtocolError, code_of_http2_error(error),
          std::string("the stream was reset: ") + nghttp2_http2_strerror(error));
    }
  }
  detach(call);
}

// A client retries such a call only if it loses the connection, so the trailers are held back.
void ServerSession::truncate(ServerCall* call) {
  call->is_truncated_ = has_truncated_ = true;
  want_flush();
}

// No other call is cut for the sake of truncated ones. At a stop the others end soon. Otherwise they may be
// watches that never end, and the trailers are better than a wait.
void ServerSession::end_truncated() {
  if (http2_ == nullptr || closing()) return;
  std::vector<ServerCall*> truncated;
  for (Call* base = calls_; base != nullptr; base = base->next) {
    auto* call = static_cast<ServerCall*>(base);
    if (call->is_truncated_ && !call->out.is_finishing()) truncated.push_back(call);
  }
  has_truncated_ = !truncated.empty();
  if (!has_truncated_) return;
  if (is_gated_ && truncated.size() == open_calls())
    return goaway(NGHTTP2_NO_ERROR, percent_decode(truncated.front()->ending().text));
  if (is_stopping_) return;
  for (ServerCall* call : truncated) {
    call->out.finish();
    if (call->out.bytes() == 0) call->end_response({});
    resume(call);
  }
}

// Two steps, so that a call that is already on its way when the client learns of it is still served: GOAWAY
// with the highest id and a ping; when the ping comes back (or not, in time), GOAWAY with the last id that we
// serve.
void ServerSession::drain() noexcept {
  is_stopping_ = true;
  if (http2_ == nullptr || draining_ || closing()) return;
  draining_ = true;
  nghttp2_submit_shutdown_notice(http2_);
  nghttp2_submit_ping(http2_, NGHTTP2_FLAG_NONE, kDrainPing);
  deadlines_.set(Deadline::kDrain, connection_->now_ns() + kDrainWait);
  reschedule();
  want_flush();
}

void ServerSession::drain_step() {
  if (drain_final_) return;
  drain_final_ = true;
  nghttp2_submit_goaway(http2_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(http2_),
                        NGHTTP2_NO_ERROR, nullptr, 0);
  want_flush();
}

}  // namespace quorate::grpc
